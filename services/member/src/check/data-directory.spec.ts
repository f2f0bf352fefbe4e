import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { writeFence, writeMemberIdentity } from "@quorate/member-directory";
import type { PlannedData } from "./check-plan";
import { checkDataDirectory } from "./data-directory";

describe("checkDataDirectory", () => {
  let directory: string;
  let data: PlannedData;

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "quorate-check-"));
    const dir = join(directory, "m1");
    data = { dir, nodeDir: join(dir, "member"), quotaBytes: 1, member: { name: "m1", cluster: "c" } };
  });

  afterEach(() => rmSync(directory, { recursive: true }));

  function errors(): string {
    return checkDataDirectory(data)
      .filter(({ state }) => state === "error")
      .map(({ text }) => text)
      .join();
  }

  function isOf(name: string, cluster: string): Promise<void> {
    return writeMemberIdentity(data.dir, {
      name,
      cluster,
      memberId: 1n,
      clusterId: 2n,
      origin: "founder",
      hasRun: true,
      peers: [],
    });
  }

  it("accepts a new directory, and the member's own", async () => {
    expect(checkDataDirectory(data)[0]?.text).toContain("will be made");
    await isOf("m1", "c");
    expect(checkDataDirectory(data)[0]?.text).toContain("is that of m1, which has run");
  });

  it("refuses the directory of another member, and warns of another token", async () => {
    await isOf("m2", "c");
    expect(errors()).toContain("belongs to the member m2");
    await isOf("m1", "other");
    expect(checkDataDirectory(data)[0]).toMatchObject({
      state: "warning",
      text: expect.stringContaining("belongs to a member of the cluster other") as string,
    });
  });

  it("refuses a fenced member, and a corrupt identity", () => {
    mkdirSync(data.nodeDir, { recursive: true });
    writeFileSync(join(data.dir, "member.json"), "{");
    expect(errors()).toContain("is corrupt");
    writeFence(data.nodeDir, {
      part: "state",
      why: "a row is wrong",
      at: "then",
      memberName: "m1",
      memberId: "1",
      isOnlyCopy: false,
    });
    expect(errors()).toContain("a row is wrong");
  });

  it("refuses a file", () => {
    writeFileSync(data.dir, "");
    chmodSync(data.dir, 0o700);
    expect(errors()).toContain("is not a directory");
  });

  it.each([
    ["no directory is closed", undefined, ["raft", "state.damaged-1"]],
    ["the data directory is closed", "", []],
    ["member/ is closed", "member", []],
    ["one database is closed", "member/raft", ["state.damaged-1"]],
  ])("names the databases that other users can read if %s", (_when, closed, readable) => {
    for (const name of ["", "member", "member/raft", "member/state.damaged-1", "member/snap"]) {
      mkdirSync(join(data.dir, name));
      chmodSync(join(data.dir, name), name === closed ? 0o700 : 0o755);
    }
    const remedies = checkDataDirectory(data).flatMap(
      (finding) => JSON.stringify(finding).match(/chmod[^"]*/) ?? [],
    );
    expect(remedies).toEqual(readable.map((name) => `chmod 700 ${join(data.nodeDir, name)}`));
  });

  it("warns of too little free space", () => {
    expect(checkDataDirectory({ ...data, quotaBytes: 2 ** 60 })).toContainEqual(
      expect.objectContaining({ subject: "free space", state: "warning" }),
    );
  });
});
