import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { explainFence, FENCE_FILE, readFence, writeFence, type FenceMarker } from "./fence-marker";
import { recoverMember, RecoveryRefusedError } from "./recover-member";

const MARK: FenceMarker = {
  part: "state",
  why: "a block does not match its checksum",
  at: "2026-01-02T03:04:05.000Z",
  memberName: "n2",
  memberId: "a2",
  isOnlyCopy: false,
};

describe("the fence of a member", () => {
  let dataDir: string;

  beforeEach(() => {
    dataDir = mkdtempSync(join(tmpdir(), "quorate-fence-"));
    for (const database of ["raft", "state"]) {
      mkdirSync(join(dataDir, database));
      writeFileSync(join(dataDir, database, "CURRENT"), database);
    }
  });

  afterEach(() => rmSync(dataDir, { recursive: true, force: true }));

  it("is missing until it is written, and then holds the first corruption", () => {
    expect(readFence(dataDir)).toBeUndefined();
    writeFence(dataDir, MARK);
    writeFence(dataDir, { ...MARK, why: "something that followed from it" });
    expect(readFence(dataDir)).toEqual(MARK);
  });

  it.each([
    '{"format":1,"part":"sta',
    '{"format":1}',
    JSON.stringify({ format: 1, ...MARK, part: "states" }),
    "null",
  ])("stays if its file is unreadable, and can't be lifted: %s", (text) => {
    writeFileSync(join(dataDir, FENCE_FILE), text);
    expect(readFence(dataDir)).toMatchObject({ part: "log" });
    expect(() => recoverMember(dataDir)).toThrow(RecoveryRefusedError);
  });

  it.each<[string, Partial<FenceMarker>, RegExp]>([
    ["how to recover a state", {}, /quorate member recover --data-dir \//],
    [
      "how to replace a member with a damaged log",
      { part: "log" },
      /member remove a2.*member add n2 --learner/,
    ],
    ["the backup if there are no other members", { isOnlyCopy: true }, /restore a backup/],
  ])("explains %s", (_what, fields, remedy) => {
    expect(explainFence(dataDir, { ...MARK, ...fields })).toMatch(remedy);
  });

  it("is lifted when the state is moved aside, and all other files stay", () => {
    writeFence(dataDir, MARK);
    expect(recoverMember(dataDir)).toBe(join(dataDir, "state.damaged-1"));
    expect(readdirSync(dataDir).sort()).toEqual(["raft", "state.damaged-1"]);
    expect(readFileSync(join(dataDir, "state.damaged-1", "CURRENT"), "utf8")).toBe("state");
  });

  it("can be lifted several times, and every state that was moved aside is kept", () => {
    for (const times of [1, 2]) {
      mkdirSync(join(dataDir, "state"), { recursive: true });
      writeFence(dataDir, MARK);
      expect(recoverMember(dataDir)).toBe(join(dataDir, `state.damaged-${times}`));
    }
    writeFence(dataDir, MARK);
    expect(recoverMember(dataDir)).toBeUndefined(); // as after a crash in between
    expect(readFence(dataDir)).toBeUndefined();
  });

  it.each<[string, Partial<FenceMarker> | undefined]>([
    ["there is no fence", undefined],
    ["the log is damaged", { part: "log" }],
    ["no other member has the state", { isOnlyCopy: true }],
  ])("stays, and so do all files, if %s", (_when, fields) => {
    if (fields !== undefined) writeFence(dataDir, { ...MARK, ...fields });
    const before = readdirSync(dataDir);
    expect(() => recoverMember(dataDir)).toThrow(RecoveryRefusedError);
    expect(readdirSync(dataDir)).toEqual(before);
    expect(existsSync(join(dataDir, "state", "CURRENT"))).toBe(true);
  });
});
