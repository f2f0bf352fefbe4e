import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { NO_RECORD, type MemberRecord } from "@quorate/lifecycle";
import type { LogIndex, MemberId, Term } from "@quorate/raft";
import { SlottedAnchor } from "@quorate/storage";
import { AnchorFile } from "./node/anchor-file";
import { ensureDirectoryId, readRecord, writeRecord } from "./record/record-file";
import { readNodeDirectory } from "./node-directory";

const UNUSED: MemberRecord = { ...NO_RECORD, directoryId: "d1" };
const BEGUN: MemberRecord = {
  ...UNUSED,
  membership: { state: "active", admittedId: 0xa1n },
  agreement: { clusterId: 0xc1n, directories: new Map([[0xa1n, "d1"]]) },
  lineage: { clusterId: 0xc1n, mark: 7, ancestors: [] },
  retirement: { state: "diverged", clusterId: 0xc1n, extraWrites: { fromRevision: 3, toRevision: 5 } },
};

let dataDir: string;
beforeEach(() => void (dataDir = mkdtempSync(join(tmpdir(), "node-folder-"))));
afterEach(() => rmSync(dataDir, { recursive: true }));

function put(name: string, text = ""): void {
  mkdirSync(dirname(join(dataDir, name)), { recursive: true });
  writeFileSync(join(dataDir, name), text);
}

describe("a raft-node's directory", () => {
  it.each<[string, MemberRecord | undefined, string[], string]>([
    ["nothing", undefined, [], "empty"],
    ["a first file that a kill has cut", undefined, ["lifecycle.json.new"], "empty"],
    ["a letter", undefined, ["letter.txt"], "other-files"],
    ["a log without a record", undefined, ["raft/CURRENT"], "member"],
    ["a state without a record", undefined, ["state/CURRENT"], "log-lost"],
    ["half a restore", undefined, ["restoring", "raft/CURRENT"], "half-restored"],
    ["only a record", UNUSED, [], "empty"],
    ["the first files of a log", UNUSED, ["raft/MANIFEST-000001"], "unused-log"],
    ["a state before its log", UNUSED, ["state/CURRENT", "raft/MANIFEST-000001"], "half-taken-over"],
    ["a member that has begun", BEGUN, ["raft/CURRENT"], "member"],
    ["only the record of such a member", BEGUN, [], "log-lost"],
  ])("with %s is known as such", (_what, record, files, contents) => {
    if (record !== undefined) writeRecord(dataDir, record);
    for (const name of files) put(name);
    expect(readNodeDirectory(dataDir).contents).toBe(contents);
  });

  it("keeps the id that the other initial members know", () => {
    expect(ensureDirectoryId(join(dataDir, "new"))).toBe(ensureDirectoryId(join(dataDir, "new")));
  });
});

describe("a member's record", () => {
  it("comes back from its file", () => {
    writeRecord(dataDir, BEGUN);
    expect(readRecord(dataDir)).toEqual(BEGUN);
  });

  it.each(["{", '{"format":2}'])("keeps the id of its data if the file is corrupt: %s", (text) => {
    put("raft/CURRENT");
    put("lifecycle.json", text);
    const last = { term: 2 as Term, index: 10 as LogIndex };
    using anchor = SlottedAnchor.open(new AnchorFile(join(dataDir, "anchor")));
    anchor.write({
      ...{ clusterId: 0xc1n, memberId: 0xa1n as MemberId, incarnation: 1 },
      ...{ term: last.term, vote: undefined, last, chain: 1 },
    });
    expect(readRecord(dataDir).membership).toEqual(BEGUN.membership);
  });

  it("is refused if a newer build has written it", () => {
    put("lifecycle.json", '{"format":3}');
    expect(() => readRecord(dataDir)).toThrow("has format 3, and this build reads 2");
  });
});
