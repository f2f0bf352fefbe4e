import { fullestFirst, livingReason, lossLines, type Copy, type Survey } from "./copies";

const copy = (name: string, term: number | undefined, index: number, more: Partial<Copy> = {}): Copy => ({
  ...{ name, where: "", clusterId: 1n, revision: index, last: { term, index } },
  ...more,
});
const members = ["m1", "m2", "m3", "learner"].map((name, at) => ({
  ...{ id: BigInt(at), name, peerUrls: [], clientUrls: [], learner: name === "learner" },
}));
const left: Survey = { members, copies: [], gaps: [], running: ["m1"], led: undefined };

describe("the copies of a cluster", () => {
  it.each<[string, Copy, Copy]>([
    ["a later term before a longer log", copy("a", 3, 10), copy("b", 2, 20)],
    ["a longer log in the same term", copy("a", 2, 11), copy("b", 2, 10, { folder: "b" })],
    ["a longer log of an unknown term", copy("a", undefined, 11), copy("b", 5, 10)],
    ["a folder before an equal copy elsewhere", copy("a", 2, 10, { folder: "a" }), copy("b", 2, 10)],
    ["a backup before a member that lags", copy("a", 2, 11, { madeAt: 0 }), copy("b", 2, 10)],
    [
      "a member before a backup of another cluster",
      copy("a", 1, 1),
      copy("b", 9, 99, { madeAt: 0, clusterId: 2n }),
    ],
  ])("puts %s", (_rule, fuller, other) => {
    expect([fullestFirst([other, fuller])[0], fullestFirst([fuller, other])[0]]).toEqual([fuller, fuller]);
  });

  it.each<[Partial<Survey>, string | undefined]>([
    [{}, undefined],
    [{ running: ["m1", "learner"], gaps: [{ name: "m2", why: "down" }] }, undefined],
    [{ gaps: [{ name: "m2", why: "unknown CA", mayRun: true }] }, "a majority runs: m1, m2"],
    [{ led: "m1" }, "m1 has a leader"],
  ])("tell whether the cluster lives: %j", (found, reason) => {
    expect(livingReason({ ...left, ...found })).toBe(reason);
  });

  it("name what is lost, what may be, and a way that loses nothing", () => {
    const copies = [copy("m1", 2, 10), copy("m2", 2, 12)];
    expect(lossLines(copies[0]!, { ...left, copies, gaps: [{ name: "m3", why: "down" }] })).toEqual([
      expect.stringMatching(/^LOST: what m2 has .* revision 12/),
      expect.stringMatching(/after revision 10 that only m3/),
      expect.stringMatching(/m1, m2 are a majority/),
    ]);
  });
});
