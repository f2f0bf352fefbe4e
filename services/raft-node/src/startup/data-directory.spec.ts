import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { foundation, hasBegun, isNewMember } from "./data-directory";
import { readFoundingRecord, writeFoundingRecord } from "./founding/founding-record";
import { parseNodeOptions, type NodeOptions } from "../options";

describe("the data directory of a member", () => {
  let folder: string;
  let dataDir: string;

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "quorate-directory-"));
    dataDir = join(folder, "n1");
  });

  afterEach(() => rmSync(folder, { recursive: true }));

  function options(state: NodeOptions["initialClusterState"] = "new"): NodeOptions {
    const flags = { name: "n1", "member-id": "a1", cluster: "c", "cluster-id": "c1", "data-dir": dataDir };
    const founders = state === "join" ? {} : { "initial-cluster": "n1=a1,n2=a2" };
    const all = { ...flags, ...founders, "initial-cluster-state": state };
    return parseNodeOptions(
      Object.entries(all).map(([flag, value]) => `--${flag}=${value}`),
      {},
    );
  }

  /** Creates the files that remain if the process ends at this point of its first start. */
  function endedWith(file: "MANIFEST-000001" | "CURRENT"): void {
    isNewMember(options());
    mkdirSync(join(dataDir, "raft"));
    writeFileSync(join(dataDir, "raft", file), "");
  }

  it("is created once, and keeps the id that the other founders know", () => {
    expect(isNewMember(options())).toBe(true);
    const { directoryId } = foundation(options()).identity;
    expect(isNewMember(options())).toBe(true);
    expect(foundation(options()).identity.directoryId).toBe(directoryId);
    expect(readFoundingRecord(dataDir)).toEqual({ directoryId, agreement: undefined, hasBegun: false });
  });

  it("is created again if the first start ended before the member had begun, even if the cluster serves by now", () => {
    endedWith("MANIFEST-000001");
    expect(isNewMember(options("existing"))).toBe(true);
    expect(readdirSync(dataDir)).toEqual(["founding.json"]);
    endedWith("CURRENT");
    expect(isNewMember(options())).toBe(true);
    expect(readdirSync(join(dataDir, "raft"))).toEqual(["CURRENT"]);
    expect(hasBegun(dataDir)).toBe(false);
  });

  it("is kept from then on, and is not created again if its log is missing", () => {
    endedWith("CURRENT");
    writeFoundingRecord(dataDir, { ...readFoundingRecord(dataDir)!, hasBegun: true });
    expect(isNewMember(options())).toBe(false);
    expect(hasBegun(dataDir)).toBe(true);
    rmSync(join(dataDir, "raft"), { recursive: true });
    expect(() => isNewMember(options())).toThrow(/its log in raft\/ is gone. Keep what is left.*only copy/);
  });

  it.each(["new", "existing", "join"] as const)("is refused with half a takeover in it, as %s", (state) => {
    endedWith("MANIFEST-000001");
    mkdirSync(join(dataDir, "state"));
    expect(() => isNewMember(options(state))).toThrow(/a takeover into .* did not finish/);
  });

  it("may have no record if an earlier build created it", () => {
    mkdirSync(join(dataDir, "raft"), { recursive: true });
    expect(isNewMember(options())).toBe(false);
    expect(hasBegun(dataDir)).toBe(true);
  });

  it("is refused if it is empty and must not be, or holds something else", () => {
    expect(() => isNewMember(options("existing"))).toThrow(/is empty/);
    mkdirSync(dataDir);
    writeFileSync(join(dataDir, "letter.txt"), "");
    expect(() => isNewMember(options())).toThrow(/holds other files/);
  });

  it("is new after a kill while its first file was written", () => {
    mkdirSync(dataDir);
    writeFileSync(join(dataDir, "founding.json.new"), "{");
    expect(isNewMember(options("join"))).toBe(true);
    expect(readdirSync(dataDir)).toEqual(["founding.json"]);
  });
});
