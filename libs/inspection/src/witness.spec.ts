import { sampleState } from "../testing/sample-machine";
import type { MemberOverview, WitnessFacts } from "./overview";
import { findProblems } from "./problems";
import { assessQuorum } from "./quorum-status";
import { groupBySite } from "./sites";
import { witnessProblem } from "./witness";

type WitnessView = Partial<WitnessFacts> | "down";

/** m1 leads if it is up. The first half is in the west. */
function voters(...all: WitnessView[]): MemberOverview[] {
  return all.map((facts, at) => ({
    ...{
      id: `${at + 1}`,
      name: `m${at + 1}`,
      clientUrls: [],
      peerUrls: [],
      site: at < all.length / 2 ? "west" : "east",
    },
    role: at === 0 && facts !== "down" ? "leader" : "follower",
    state:
      facts === "down"
        ? undefined
        : sampleState({
            witness: { address: "s3://b", object: "new", state: "open", ...facts },
          }),
  }));
}

const CLAIMED: WitnessView = { state: "claimed", half: ["1"] };

describe("the reserve of a cluster with a witness", () => {
  it.each<[WitnessView[], number, RegExp | undefined]>([
    [[{}, {}], 1, undefined],
    [[{}, {}, {}, {}], 2, undefined],
    [[{ state: "idle" }, { state: "idle" }, { state: "idle" }], 1, undefined],
    [[CLAIMED, "down"], 0, /^degraded mode: m1 serves alone, so new writes may be on one disk$/],
    [[{}, CLAIMED], 0, /^degraded mode: m1 serves alone/],
    [[{ state: "claimed", half: ["1", "2"] }, "down", {}, {}], 0, /^degraded mode: m1 and m2 serve alone/],
    [["down", CLAIMED], -1, /^m1 has claimed it/],
    [[{}, { state: "unknown", failure: "refused" }], 0, /loses quorum \(m2: refused\)/],
    [[{}, { state: "missing" }], 0, /m2: its object is missing/],
    [[{ state: "changing" }, {}], 0, /until then losing half of the voters loses quorum/],
    [[{}, { object: "old" }], 0, /until then losing half of the voters loses quorum/],
  ])("is for %j the loss of %i", (facts, spare, text) => {
    const members = voters(...facts);
    expect(assessQuorum(members).margin).toBe(spare);
    expect(witnessProblem(members)?.text).toEqual(text && expect.stringMatching(text));
  });

  it("is not to be mended by a move while no member leads", () => {
    expect(witnessProblem(voters({}, { state: "missing" }))?.remedy).toContain("witness set");
    expect(witnessProblem(voters("down", { state: "missing" }))?.remedy).toContain("start the other voters");
  });

  it("is the first problem of a half that waits for the other one", () => {
    const claimed: WitnessView = { state: "claimed", half: ["1", "2"] };
    const [first] = findProblems({ time: 0, alarms: [], members: voters("down", "down", claimed, claimed) });
    expect(first!.text).toMatch(/^m1 and m2 have claimed it/);
  });

  it("covers either site of two, and after a claim only the other one", () => {
    const survived = (...facts: WitnessView[]): string[] =>
      groupBySite(voters(...facts)).flatMap(({ name, isLossSurvived }) => (isLossSurvived ? name : []));
    expect(survived({}, {}, {}, {})).toEqual(["east", "west"]);
    expect(survived({ state: "changing" }, {}, {}, {})).toEqual([]);
    expect(survived({ state: "claimed", half: ["1", "2"] }, {}, {}, {})).toEqual(["east"]);
  });
});
