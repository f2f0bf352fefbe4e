import { leaderlessCopyProblem } from "./advice";
import type { MachineFacts, MemberOverview, MemberState } from "./overview";

function listedAtOld(machine: Partial<MachineFacts>): MemberOverview[] {
  const state = { machine } as MemberState;
  return [{ id: "1", name: "m1", role: "follower", clientUrls: [], peerUrls: ["http://old:2380"], state }];
}

describe("a member without a leader", () => {
  it("is warned against recover if its data have run at another address", () => {
    const members = listedAtOld({ peerUrls: ["http://new:2380"], vacated: ["http://old:2380"] });
    expect(leaderlessCopyProblem(members)?.remedy).toMatch(
      /^Never run `quorate recover`.*--force-new-cluster/,
    );
  });

  it("gets no such warning at the address in the list", () => {
    const members = listedAtOld({ peerUrls: ["http://old:2380"], vacated: ["http://other:2380"] });
    expect(leaderlessCopyProblem(members)).toBeUndefined();
  });
});
