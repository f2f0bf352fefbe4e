import type { MemberId } from "@quorate/raft";
import { EMPTY_MEMBERSHIP, type Membership } from "@quorate/state-machine";
import { membershipEvents } from "./membership-events";

const [west, east] = [1n, 2n] as MemberId[] as [MemberId, MemberId];

function votingAt(voter: MemberId, standby: MemberId): Membership {
  return {
    ...{ ...EMPTY_MEMBERSHIP, isBootstrapped: true },
    members: [west, east].map((id) => ({ id, name: `m${id}`, peerUrls: [], clientUrls: [] })),
    configuration: { incoming: [voter], outgoing: [], learners: [standby] },
  };
}

describe("the events of a switch of sites", () => {
  it("say who has become a standby, and differ from those of the switch back", () => {
    const there = membershipEvents(votingAt(west, east), votingAt(east, west), 0, 2);
    const back = membershipEvents(votingAt(east, west), votingAt(west, east), 0, 3);
    expect(there.map(({ text }) => text)).toEqual([
      expect.stringMatching(/^m1 .* has become a standby$/),
      expect.stringMatching(/^m2 .* was promoted to a voter$/),
    ]);
    expect(new Set([...there, ...back].map(({ id }) => id)).size).toBe(4);
  });
});
