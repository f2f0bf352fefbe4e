import { cpSync, mkdtempSync, rmSync, writeFileSync, writeSync, openSync, closeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseReader, InputFile, writeRestoredDatabase } from "@quorate/etcd-data";
import type { EtcdDirectory } from "./etcd-directory";
import { readEtcdDirectory } from "./left-by-etcd";
import { KEEP_REVISIONS_FILE, needsRevisionBump } from "./restored-directory";

describe("the revision of a directory of etcd", () => {
  let directory: string;
  beforeEach(() => void (directory = mkdtempSync(join(tmpdir(), "quorate-restored-"))));
  afterEach(() => rmSync(directory, { recursive: true }));

  function directoryWith(data: "restored" | "ran"): EtcdDirectory {
    cpSync(join(__dirname, "testdata", data), join(directory, "member"), { recursive: true });
    return readEtcdDirectory({ directory });
  }

  function bumped(): EtcdDirectory {
    const { databasePath, clusterId, memberId, members } = directoryWith("restored");
    using source = new InputFile(join(__dirname, "testdata", "restored", "snap", "db"));
    const file = openSync(databasePath, "w");
    const request = { clusterId, memberId, members: members.all, revisionBump: 1000 };
    writeRestoredDatabase(new DatabaseReader(source), request, {
      write: (offset, bytes) => void writeSync(file, bytes, 0, bytes.length, offset),
    });
    closeSync(file);
    return readEtcdDirectory({ directory });
  }

  it("jumps after a restore, unless that had --keep-revisions", () => {
    const restored = directoryWith("restored");
    expect(needsRevisionBump(restored)).toBe(true);
    writeFileSync(join(directory, "member", KEEP_REVISIONS_FILE), "");
    expect(needsRevisionBump(restored)).toBe(false);
  });

  it("stays once etcd has served from it", () => {
    expect(needsRevisionBump(directoryWith("ran"))).toBe(false);
  });

  it("stays after --bump-revision, but not if the snapshot is of a cluster that was bumped earlier", () => {
    const restored = bumped();
    expect(needsRevisionBump(restored)).toBe(false);
    const withStore = restored.withStore.bind(restored);
    restored.withStore = (use) =>
      withStore((store) => use(Object.assign(store, { finishedCompaction: store.revision })));
    expect(needsRevisionBump(restored)).toBe(true);
  });
});
