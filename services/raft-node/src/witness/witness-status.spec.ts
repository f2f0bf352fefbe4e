import type { MemberId } from "@quorate/raft";
import { computeWitnessStatus } from "./witness-status";

const voters = [1n, 2n] as MemberId[];
const configuration = {
  incoming: voters,
  outgoing: voters,
  learners: [],
  incomingObject: "new",
  outgoingObject: "old",
};

describe("a voter in a change of the object", () => {
  it.each<[Record<string, bigint[]>, object]>([
    [{}, { state: "changing", object: "new" }],
    [{ old: [1n] }, { state: "claimed", object: "old" }],
    [
      { old: [1n], new: [2n] },
      { state: "claimed", object: "new" },
    ],
  ])("reports the claims %p as %j", (claims, expected) => {
    const facts = computeWitnessStatus({
      ...{
        address: "s3://b",
        configuration,
        hasLeader: true,
        leaderWitnessStatus: undefined,
        changeFailure: undefined,
      },
      observationOf: (object) => ({
        object: claims[object] ? { kind: "claimed", half: claims[object] } : { kind: "open", version: "" },
      }),
    });
    expect(facts).toMatchObject(expected);
  });
});
