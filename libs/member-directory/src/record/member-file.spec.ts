import type { Identity } from "@quorate/lifecycle";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { StoredMemberError } from "../errors";
import { readMemberIdentity, writeMemberIdentity } from "./member-file";

const MEMBER: Identity = {
  name: "a",
  memberId: 0xffff_ffff_ffff_fff0n,
  clusterId: 1n,
  cluster: "c1",
  origin: "founder",
  hasRun: true,
  peers: ["http://b:1"],
};

describe("member.json", () => {
  let dataDir: string;

  beforeEach(() => {
    dataDir = mkdtempSync(join(tmpdir(), "quorate-member-"));
  });
  afterEach(() => rmSync(dataDir, { recursive: true }));

  it("returns the stored identity, and none before the first start", async () => {
    expect(readMemberIdentity(dataDir)).toBeUndefined();
    await writeMemberIdentity(dataDir, MEMBER);
    expect(readMemberIdentity(dataDir)).toEqual(MEMBER);
  });

  it.each([
    ["half of it", (text: string) => text.slice(0, text.length / 2)],
    ["another id", (text: string) => text.replace("fffffffffffffff0", "somebody")],
    ["nothing", () => ""],
  ])("with %s is reported as corrupt, not as missing", async (_what, corrupt) => {
    await writeMemberIdentity(dataDir, MEMBER);
    const path = join(dataDir, "member.json");
    writeFileSync(path, corrupt(readFileSync(path, "utf8")));
    expect(() => readMemberIdentity(dataDir)).toThrow(StoredMemberError);
  });
});
