import { roleOfLearnerFlag } from "@quorate/quorum";
import { ancestorsOf, fullestFirst, livingReason, lossLines, type FoundData, type Survey } from "./recovery";

const members = ["m1", "m2", "m3", "m3"].map((name, at) => ({
  ...{ id: BigInt(at + 1), name, peerUrls: [], clientUrls: [], role: roleOfLearnerFlag(at === 3) },
}));
const copy = (name: string, term: number, index: number, more: Partial<FoundData> = {}): FoundData => ({
  ...{ name, memberId: members.find((member) => member.name === name)?.id, where: "" },
  ...{ lineage: { clusterId: 1n, ancestors: [] }, revision: index, last: { term, index } },
  ...more,
});
const left: Survey = { members, copies: [], gaps: [], running: [1n], led: undefined };

describe("the copies of a cluster", () => {
  it.each<[string, FoundData, FoundData]>([
    ["a later term before a longer log", copy("a", 3, 10), copy("b", 2, 20)],
    ["a longer log in the same term", copy("a", 2, 11), copy("b", 2, 10, { folder: "b" })],
    ["a folder before an equal copy elsewhere", copy("a", 2, 10, { folder: "a" }), copy("b", 2, 10)],
    ["a backup before a member that lags", copy("a", 2, 11, { madeAt: 0 }), copy("b", 2, 10)],
    [
      "a member before a backup of another cluster",
      copy("a", 1, 1),
      copy("b", 9, 99, { madeAt: 0, lineage: { clusterId: 2n, ancestors: [] } }),
    ],
  ])("puts %s", (_rule, fuller, other) => {
    expect([fullestFirst([other, fuller])[0], fullestFirst([fuller, other])[0]]).toEqual([fuller, fuller]);
  });

  it.each<[string, Partial<Survey>, string | undefined]>([
    ["one voter runs", {}, undefined],
    ["a learner runs under the name of a voter", { running: [1n, 4n] }, undefined],
    [
      "a voter may run",
      { gaps: [{ name: "m2", memberId: 2n, why: "", mayRun: true }] },
      "a majority runs: m1, m2",
    ],
    [
      "only the voters after a replacement have a majority",
      { running: [1n, 2n], joint: { incoming: [1n, 2n], outgoing: [1n, 3n] } },
      undefined,
    ],
    ["there is a leader", { led: "m1" }, "m1 has a leader"],
  ])("tell whether the cluster lives if %s", (_scene, found, reason) => {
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

  it("name the members' writes if a backup of an earlier cluster is chosen", () => {
    const backup = copy("backup", 9, 99, { madeAt: 0, lineage: { clusterId: 2n, ancestors: [] } });
    expect(lossLines(backup, { ...left, copies: [backup, copy("m1", 2, 10)] })[0]).toMatch(
      /^LOST: what m1 has/,
    );
  });

  it("name the committed entries of an older term that the fullest copy lacks", () => {
    const copies = [copy("m1", 3, 10), copy("m2", 2, 12, { committed: { index: 12 } })];
    expect(lossLines(copies[0]!, { ...left, copies })[0]).toMatch(/^LOST: what m2 has/);
  });
});

it("a recovered cluster replaces its source at the fork, and the ancestors of the source", () => {
  const fork = { term: 2, index: 9, revision: 4 };
  const source = { clusterId: 2n, mark: 7, ancestors: [{ clusterId: 1n, fork: { ...fork, index: 3 } }] };
  expect(ancestorsOf(source, fork, [source])).toEqual([
    { clusterId: 2n, mark: 7, fork },
    ...source.ancestors,
  ]);
});
