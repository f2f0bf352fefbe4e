import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ACTIVE_RECORD, NO_RECORD, type Identity } from "@quorate/lifecycle";
import { randomClusterId } from "./ids/cluster-id";
import { writeMemberIdentity } from "./record/member-file";
import { readMemberRecord, writeMemberRecord } from "./member-record";

const identityIn = (clusterId: bigint): Identity => ({
  ...{ name: "m1", memberId: 1n, clusterId, cluster: "c", origin: "founder", hasRun: true, peers: [] },
});

describe("the record of a recovered member", () => {
  let directory: string;
  const path = (): string => join(directory, "recovered.json");
  beforeEach(() => void (directory = mkdtempSync(join(tmpdir(), "recovery-file-"))));
  afterEach(() => rmSync(directory, { recursive: true }));

  it("holds the forks, and repeats the ids where they outlast a quarantine", async () => {
    const lineage = {
      clusterId: 2n,
      ancestors: [{ clusterId: 0xa1n, fork: { term: 2, index: 9, revision: 4 } }],
    };
    await writeMemberRecord(directory, { ...ACTIVE_RECORD, identity: identityIn(2n), lineage });
    expect(JSON.parse(readFileSync(path(), "utf8"))).toEqual({ format: 1, formerIds: ["a1"] });
    expect(readMemberRecord(directory).lineage).toEqual(lineage);
  });

  it("creates the directory of a reinstalled machine", async () => {
    await writeMemberRecord(join(directory, "new"), {
      ...NO_RECORD,
      addresses: { rejoin: ["http://m1:2380"] },
    });
    expect(readMemberRecord(join(directory, "new")).addresses.rejoin).toEqual(["http://m1:2380"]);
  });

  it("is read from the files that have outlasted a quarantine", async () => {
    const clusterId = randomClusterId(true);
    await writeMemberIdentity(directory, identityIn(clusterId));
    writeFileSync(path(), '{"format":1,"formerIds":["a1"]}');
    expect(readMemberRecord(directory).lineage).toEqual({ clusterId, ancestors: [{ clusterId: 0xa1n }] });
  });

  it("doesn't count for data that were restored later", async () => {
    await writeMemberIdentity(directory, identityIn(0xa1n));
    writeFileSync(path(), '{"format":1,"formerIds":["a1"]}');
    const record = readMemberRecord(directory);
    expect(record.lineage).toBeUndefined();
    await writeMemberRecord(directory, record);
    expect(existsSync(path())).toBe(false);
  });

  it.each([
    ['{"format":2}', "has format 2, and this build reads 1"],
    ['{"form', "is corrupt"],
    ["null", "is corrupt (Invalid input: expected object"],
  ])("is refused by name if it is %s", (text, reason) => {
    writeFileSync(path(), text);
    expect(() => readMemberRecord(directory)).toThrow(reason);
    expect(() => readMemberRecord(directory)).toThrow(path());
  });
});
