import { resolve } from "node:path";
import { commandsForOthers } from "./other-members";

const members = ["m1", "m2"].map((name, at) => ({ name, id: BigInt(at + 1), peerUrls: [] }));
const flags = { from: "/backups", layout: "member", name: "m1", sameMembers: true, initialClusterToken: "t" };

describe("the commands for the other members of a restored cluster", () => {
  it("repeat the restore point, and leave out what was derived", () => {
    const dataDir = resolve("m1.quorate");
    expect(
      commandsForOthers({ ...flags, dataDir, backup: "id", initialCluster: "derived" }, { members }),
    ).toEqual([
      expect.stringMatching(
        /quorate restore --from \/backups --same-members --initial-cluster-token t --backup id --name m2$/,
      ),
    ]);
    const [command] = commandsForOthers({ ...flags, dataDir: "/data", toRevision: "7" }, { members });
    expect(command).toMatch(/ --to-revision 7 --name m2 --data-dir \/data$/);
  });
});
