import type { MemberId } from "@quorate/raft";
import type { NodeMember } from "@quorate/wire";
import { voteCheck } from "./ready-checks";

const SELF = 2n as MemberId;

function faultOf(...members: readonly Pick<NodeMember, "id" | "role">[]): string | undefined {
  const named = members.map((member) => ({ ...member, name: "", peerUrls: [], clientUrls: [] }));
  let fault: string | undefined = "no verdict";
  voteCheck(() => ({ memberId: SELF, members: named })).run((verdict) => (fault = verdict));
  return fault;
}

describe("a member that joins", () => {
  it("is ready only once it knows that it is a voter", () => {
    const other = { id: 1n as MemberId, role: "voter" as const };
    expect(faultOf()).toMatch(/does not know the members/);
    expect(faultOf(other)).toMatch(/does not know the members/);
    expect(faultOf(other, { id: SELF, role: "learner" })).toBe("the member is a learner");
    expect(faultOf(other, { id: SELF, role: "voter" })).toBeUndefined();
  });
});
