import { roleOfLearnerFlag } from "@quorate/quorum";
import { lossLines } from "./losses";
import { ancestorsOf, fullestFirst, livingReason, type FoundData, type Survey } from "./recovery";

const members = ["m1", "m2", "m3", "m3"].map((name, at) => ({
  ...{ id: BigInt(at + 1), name, peerUrls: [], clientUrls: [], role: roleOfLearnerFlag(at === 3) },
}));
const copy = (name: string, term: number, index: number, more: Partial<FoundData> = {}): FoundData => ({
  ...{ name, memberId: members.find((member) => member.name === name)?.id, where: "" },
  ...{ lineage: { clusterId: 1n, ancestors: [] }, revision: index, last: { term, index } },
  ...more,
});
const setAside = { directory: "former-1", name: "m2", cluster: "prod" };
const recovered = {
  clusterId: 2n,
  ancestors: [{ clusterId: 1n, fork: { term: 2, index: 10, revision: 10 } }],
};
/** A stopped folder, with one letter for the changes of each revision from 2 on. All of them are committed, unless `more` says otherwise. */
const folder = (name: string, term: number, changes: string, more: Partial<FoundData> = {}): FoundData =>
  copy(name, term, changes.length + 1, {
    changes: { fromRevision: 2, hashes: Array.from(changes, (letter) => letter.charCodeAt(0)) },
    committed: { index: changes.length + 1, revision: changes.length + 1 },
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
    [
      "a recovered cluster before the one that it replaced",
      copy("a", 1, 1, { lineage: recovered, madeAt: 0 }),
      copy("b", 9, 99),
    ],
    [
      "data that were set aside before a backup that they contain",
      copy("a", 2, 11, { setAside }),
      copy("b", 2, 10, { madeAt: 0 }),
    ],
    [
      "a member before data that its restore may have set aside",
      copy("a", 2, 10, { lineage: { clusterId: 1n, mark: 5, ancestors: [] } }),
      copy("b", 7, 99, { setAside }),
    ],
    [
      "a backup with a raised revision before data of its cluster id that were set aside",
      copy("a", 2, 10, { madeAt: 0, revision: 1e9 }),
      copy("b", 7, 99, { setAside }),
    ],
    [
      "a member before diverged data that were set aside",
      folder("a", 2, "abc"),
      folder("b", 3, "axyz", { setAside }),
    ],
    [
      "a backup before data of another cluster that were set aside",
      copy("a", 1, 1, { madeAt: 0, lineage: { clusterId: 2n, ancestors: [] } }),
      copy("b", 9, 99, { setAside }),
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

  it("name what is lost, what may be, a better choice, and a way that loses nothing", () => {
    const copies = [copy("m1", 2, 10), copy("m2", 2, 12)];
    expect(
      lossLines(copies[0]!, { ...left, copies, gaps: [{ name: "m3", memberId: 3n, why: "down" }] }),
    ).toEqual([
      "LOST: what m2 has beyond this copy: revisions 11 to 12.",
      expect.stringMatching(/after revision 10 that only m3/),
      "With --use m2, no copy above has more.",
      expect.stringMatching(/m1, m2 are a majority/),
    ]);
  });

  it("name the loss of each choice, and advise no restart, if both sides have acknowledged writes", () => {
    const copies = [folder("m3", 5, "abcdef"), folder("m1", 3, "abxy")];
    expect(lossLines(copies[0]!, { ...left, copies })).toEqual([
      "LOST: what m1 has beyond this copy: revisions 4 to 5.",
      "With --use m1 instead:",
      "  LOST: what m3 has beyond this copy: revisions 4 to 7.",
    ]);
  });

  it.each<[string, FoundData, FoundData, RegExp]>([
    [
      "equal ends with other writes",
      folder("m1", 2, "abc"),
      folder("m2", 2, "abx"),
      /^LOST: .* revision 4\.$/,
    ],
    [
      "the tail of a deposed leader",
      folder("m1", 3, "abc"),
      folder("m2", 2, "axy", { committed: { index: 2, revision: 2 } }),
      /^Dropped: revisions 3 to 4 of m2/,
    ],
    [
      "the same tail of a member that has retired for it",
      folder("m1", 3, "abc"),
      folder("m2", 2, "axy", { committed: { index: 2, revision: 2 }, hasOwnWrites: true }),
      /^LOST: .* revisions 3 to 4\. Those after 2 may never/,
    ],
    [
      "copies that part before a compaction",
      folder("m1", 3, "abc", { changes: { fromRevision: 4, hashes: [0] } }),
      folder("m2", 2, "axy"),
      /^LOST: .* up to 4\. It can't be known where/,
    ],
    [
      "a newer backup of another cluster",
      folder("m1", 2, ""),
      copy("backup", 2, 1e9, { madeAt: 0, lineage: { clusterId: 2n, ancestors: [] } }),
      /^LOST: what backup has, up to revision 1000000000\. It is of another cluster/,
    ],
    [
      "a recovered cluster",
      copy("m1", 2, 10),
      copy("m2", 1, 20, { lineage: recovered }),
      /^LOST: .* since its cluster replaced/,
    ],
    [
      "a restore that may have come after the chosen data",
      copy("a", 7, 99, { setAside, lineage: { clusterId: 1n, mark: 5, ancestors: [] } }),
      copy("b", 2, 10, { madeAt: 0 }),
      /^LOST: what b has/,
    ],
    [
      "a recovered cluster of which nothing is left",
      copy("a", 2, 10, { setAside, retiredAs: "replaced" }),
      copy("b", 2, 10, { setAside }),
      /^May be lost: all writes since an earlier/,
    ],
  ])("account for %s", (_scene, chosen, other, line) => {
    expect(lossLines(chosen, { ...left, copies: [chosen, other] })[0]).toMatch(line);
  });

  it("count no retired member for a majority", () => {
    const copies = [copy("m1", 2, 10), copy("m2", 2, 10, { retiredAs: "rolled-back" })];
    expect(lossLines(copies[0]!, { ...left, copies })).toEqual([]);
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
