import { nextSteps } from "./next-steps";

const members = ["m1", "m2", "m3"].map((name, at) => ({ name, id: BigInt(at + 1), peerUrls: [] }));
const places = [{ memberId: 2n, directory: "member" }];
const layout = {
  cluster: "prod",
  clusterId: 0xc1n,
  members,
  memberDirectories: places,
  startCommand: "quorate member",
};

describe("the steps after a restore", () => {
  it.each([
    [
      { layout: "member" },
      undefined,
      "--initial-cluster-token prod --initial-cluster LIST --initial-cluster-state new",
    ],
    [
      { layout: "raft-node", clusterId: "c1" },
      undefined,
      "--cluster prod --initial-cluster LIST --initial-cluster-state new --cluster-id c1",
    ],
    [{ layout: "member" }, "quorate", "systemctl enable --now quorate backup-agent@NAME"],
  ])("start the other members empty, for %j and the unit %s", (flags, unit, last) => {
    const lines = nextSteps({ ...flags, initialCluster: "LIST" }, layout, unit).split("\n");
    expect(lines[1]).toMatch(unit === undefined ? /quorate member$/ : /backup-agent@m2$/);
    expect(lines[2]).toContain("start m1, m3 with empty data directories");
    expect(lines[3]).toBe(`  ${last}`);
  });

  it("name no other members if all were restored", () => {
    const alone = { ...layout, members: [members[1]!] };
    expect(nextSteps({ layout: "member" }, alone, undefined)).toBe("Start it:\n  quorate member\n");
  });
});
