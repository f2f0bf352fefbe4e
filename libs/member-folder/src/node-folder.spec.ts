import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { NO_RECORD, NONE, type MemberRecord } from "@quorate/lifecycle";
import { directoryIdOf, readRecord, writeRecord } from "./record/record-file";
import { readNodeFolder } from "./node-folder";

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
    ["a log of the oldest builds", undefined, ["raft/CURRENT"], "member"],
    ["a state of the oldest builds", undefined, ["state/CURRENT"], "log-lost"],
    ["half a restore", undefined, ["restoring", "raft/CURRENT"], "half-restored"],
    ["only a record", UNUSED, [], "empty"],
    ["the first files of a log", UNUSED, ["raft/MANIFEST-000001"], "unused-log"],
    ["a state before its log", UNUSED, ["state/CURRENT", "raft/MANIFEST-000001"], "half-taken-over"],
    ["a member that has begun", BEGUN, ["raft/CURRENT"], "member"],
    ["only the record of such a member", BEGUN, [], "log-lost"],
  ])("with %s is known as such", (_what, record, files, contents) => {
    if (record !== undefined) writeRecord(dataDir, record);
    for (const name of files) put(name);
    expect(readNodeFolder(dataDir).contents).toBe(contents);
  });

  it("keeps the id that the other founders know", () => {
    expect(directoryIdOf(join(dataDir, "new"))).toBe(directoryIdOf(join(dataDir, "new")));
  });
});

describe("a member's record", () => {
  it.each(["none", "founding.json", "admission.json"])("is whole if the damaged file is %s", (name) => {
    writeRecord(dataDir, BEGUN);
    put(name, "{");
    expect(readRecord(dataDir)).toEqual(BEGUN);
  });

  it("is repeated in the files of earlier builds, which are enough to start", () => {
    writeRecord(dataDir, BEGUN);
    expect(JSON.parse(readFileSync(join(dataDir, "founding.json"), "utf8"))).toEqual({
      ...{ format: 1, directoryId: "d1", hasBegun: true, clusterId: "c1", directories: { a1: "d1" } },
    });
    rmSync(join(dataDir, "lifecycle.json"));
    expect(readRecord(dataDir)).toEqual({ ...BEGUN, lineage: undefined, retirement: NONE });
  });

  it("follows an earlier build that has begun with the directory", () => {
    writeRecord(dataDir, UNUSED);
    put("founding.json", '{"format":1,"directoryId":"d1","hasBegun":true}');
    expect(readRecord(dataDir).membership.state).toBe("active");
  });

  it("is refused if a newer build has written it", () => {
    put("lifecycle.json", '{"format":2}');
    expect(() => readRecord(dataDir)).toThrow("has format 2, and this build reads 1");
  });
});
