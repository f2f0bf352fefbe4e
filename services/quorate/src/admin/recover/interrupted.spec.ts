import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  applyRestoreIntent,
  readRestoreIntent,
  stageRecovery,
  writeRestoreIntent,
  type RestoreRecoveryIntent,
} from "@quorate/member";
import { readMemberIdentity } from "@quorate/member-directory";
import { openMemberCopy } from "@quorate/raft-node";
import { openRestorePoint } from "../restore/restore-point";

const ORDER: RestoreRecoveryIntent = {
  ...{ name: "m1", peerUrls: [], cluster: "north", memberId: "a", clusterId: "b", formerIds: [] },
  ...{ revision: 1000, aside: "former-1", isStaged: false },
};
const AGAIN = { ...ORDER, clusterId: "c", formerIds: ["b"], revision: 2000 };

describe("an interrupted recovery", () => {
  let dir: string;
  const revision = async (directory: string): Promise<number> => {
    await using copy = await openMemberCopy(join(dir, directory), join(dir, "look"));
    return copy.position.revision;
  };

  beforeEach(async () => {
    dir = mkdtempSync(join(tmpdir(), "recover-"));
    await using point = await openRestorePoint({
      from: join(__dirname, "../restore/testdata/format-1/plain"),
    });
    await stageRecovery(dir, ORDER, point.state, { clusterId: 9n, fork: { term: 1, index: 1, revision: 1 } });
    await applyRestoreIntent(dir);
  });

  afterEach(() => rmSync(dir, { recursive: true }));

  it("starts anew if the new data were half made, and keeps the former ones", async () => {
    writeRestoreIntent(dir, AGAIN);
    mkdirSync(join(dir, "recovery.new/state"), { recursive: true });
    writeFileSync(join(dir, "recovery.new/state/CURRENT"), "half");
    expect(await applyRestoreIntent(dir)).toBe("done");
    expect([await revision("member"), await revision("former-1/member")]).toEqual([2000, 1000]);
  });

  it.each(["before", "after"])("goes on from %s the new data were put in place", async (moment) => {
    if (moment === "before") renameSync(join(dir, "member"), join(dir, "recovery.new"));
    rmSync(join(dir, "member.json"));
    writeRestoreIntent(dir, { ...ORDER, revision: 5, isStaged: true });
    await applyRestoreIntent(dir);
    expect([await revision("member"), readMemberIdentity(dir)?.clusterId, readRestoreIntent(dir)]).toEqual([
      1000,
      0xbn,
      undefined,
    ]);
  });

  it("is withdrawn if the data are corrupt, and moves nothing", async () => {
    writeFileSync(join(dir, "member/state/CURRENT"), "damaged");
    writeRestoreIntent(dir, AGAIN);
    await expect(applyRestoreIntent(dir)).rejects.toThrow();
    expect([readRestoreIntent(dir), existsSync(join(dir, "former-1"))]).toEqual([undefined, false]);
  });
});
