import { roleOfLearnerFlag } from "@quorate/quorum";
import { recoveryLossLines, signOfLifeText } from "../advice/recovery-texts";
import { ACTIVE_RECORD, NONE, type Retired } from "../record";
import { reportLosses } from "./loss-report";
import { computeLoss, type Loss } from "./losses";
import { mayPrecedeRestore, mostUpToDateFirst } from "./rank-copies";
import { findSignOfLife, copyFieldsFromRecord, type SurveyedCopy, type Survey } from "./survey";

const printed = (chosen: SurveyedCopy, survey: Survey): string[] =>
  recoveryLossLines(reportLosses(chosen, survey));
const members = ["m1", "m2", "m3", "m3"].map((name, at) => ({
  ...{ id: BigInt(at + 1), name, peerUrls: [], clientUrls: [], role: roleOfLearnerFlag(at === 3) },
}));
const copy = (name: string, term: number, index: number, more: Partial<SurveyedCopy> = {}): SurveyedCopy => ({
  ...{ name, memberId: members.find((member) => member.name === name)?.id, where: "" },
  ...{ lineage: { clusterId: 1n, ancestors: [] }, revision: index, last: { term, index } },
  ...more,
});
const quarantined = { directory: "former-1", name: "m2", cluster: "prod" };
const recovered = {
  clusterId: 2n,
  ancestors: [{ clusterId: 1n, fork: { term: 2, index: 10, revision: 10 } }],
};
/**
 * A stopped directory, with one letter for the changes of each revision from 2 on. All of them are committed,
 * unless `more` says otherwise.
 */
const directory = (
  name: string,
  term: number,
  changes: string,
  more: Partial<SurveyedCopy> = {},
): SurveyedCopy =>
  copy(name, term, changes.length + 1, {
    changes: { fromRevision: 2, hashes: Array.from(changes, (letter) => letter.charCodeAt(0)) },
    committed: { index: changes.length + 1, revision: changes.length + 1 },
    ...more,
  });
const left: Survey = { members, copies: [], gaps: [], running: [1n], memberWithLeader: undefined };

describe("the copies of a cluster", () => {
  it.each<[string, SurveyedCopy, SurveyedCopy]>([
    ["a later term before a longer log", copy("a", 3, 10), copy("b", 2, 20)],
    ["a longer log in the same term", copy("a", 2, 11), copy("b", 2, 10, { directory: "b" })],
    ["a folder before an equal copy elsewhere", copy("a", 2, 10, { directory: "a" }), copy("b", 2, 10)],
    ["a backup before a member that lags", copy("a", 2, 11, { backupCreatedAt: 0 }), copy("b", 2, 10)],
    [
      "a member before a backup of another cluster",
      copy("a", 1, 1),
      copy("b", 9, 99, { backupCreatedAt: 0, lineage: { clusterId: 2n, ancestors: [] } }),
    ],
    [
      "a recovered cluster before the one that it replaced",
      copy("a", 1, 1, { lineage: recovered, backupCreatedAt: 0 }),
      copy("b", 9, 99),
    ],
    [
      "data that were set aside before a backup that they contain",
      copy("a", 2, 11, { quarantined }),
      copy("b", 2, 10, { backupCreatedAt: 0 }),
    ],
    [
      "a member before data that its restore may have set aside",
      copy("a", 2, 10, { lineage: { clusterId: 1n, mark: 5, ancestors: [] } }),
      copy("b", 7, 99, { quarantined }),
    ],
    [
      "a backup with a raised revision before data of its cluster id that were set aside",
      copy("a", 2, 10, { backupCreatedAt: 0, revision: 1e9 }),
      copy("b", 7, 99, { quarantined }),
    ],
    [
      "a member before diverged data that were set aside",
      directory("a", 2, "abc"),
      directory("b", 3, "axyz", { quarantined }),
    ],
    [
      "a backup before data of another cluster that were set aside",
      copy("a", 1, 1, { backupCreatedAt: 0, lineage: { clusterId: 2n, ancestors: [] } }),
      copy("b", 9, 99, { quarantined }),
    ],
  ])("puts %s", (_rule, fuller, other) => {
    expect([mostUpToDateFirst([other, fuller])[0], mostUpToDateFirst([fuller, other])[0]]).toEqual([
      fuller,
      fuller,
    ]);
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
    ["there is a leader", { memberWithLeader: "m1" }, "m1 has a leader"],
  ])("tell whether the cluster lives if %s", (_scene, found, reason) => {
    const sign = findSignOfLife({ ...left, ...found });
    expect(sign && signOfLifeText(sign)).toBe(reason);
  });

  it("name what is lost, what may be, a better choice, and a way that loses nothing", () => {
    const copies = [copy("m1", 2, 10), copy("m2", 2, 12)];
    expect(
      printed(copies[0]!, { ...left, copies, gaps: [{ name: "m3", memberId: 3n, why: "down" }] }),
    ).toEqual([
      "LOST: what m2 has beyond this copy: revisions 11 to 12.",
      expect.stringMatching(/after revision 10 that only m3/),
      "With --use m2, no copy above has more.",
      expect.stringMatching(/m1, m2 are a majority/),
    ]);
  });

  it("name the loss of each choice, and advise no restart, if both sides have acknowledged writes", () => {
    const copies = [directory("m3", 5, "abcdef"), directory("m1", 3, "abxy")];
    expect(printed(copies[0]!, { ...left, copies })).toEqual([
      "LOST: what m1 has beyond this copy: revisions 4 to 5.",
      "With --use m1 instead:",
      "  LOST: what m3 has beyond this copy: revisions 4 to 7.",
    ]);
  });

  it.each<[string, SurveyedCopy, SurveyedCopy, RegExp]>([
    [
      "equal ends with other writes",
      directory("m1", 2, "abc"),
      directory("m2", 2, "abx"),
      /^LOST: .* revision 4\.$/,
    ],
    [
      "the tail of a deposed leader",
      directory("m1", 3, "abc"),
      directory("m2", 2, "axy", { committed: { index: 2, revision: 2 } }),
      /^Dropped: revisions 3 to 4 of m2/,
    ],
    [
      "the same tail of a member that has retired for it",
      directory("m1", 3, "abc"),
      directory("m2", 2, "axy", { committed: { index: 2, revision: 2 }, hasOwnWrites: true }),
      /^LOST: .* revisions 3 to 4\. Those after 2 may never/,
    ],
    [
      "copies that part before a compaction",
      directory("m1", 3, "abc", { changes: { fromRevision: 4, hashes: [0] } }),
      directory("m2", 2, "axy"),
      /^LOST: .* up to 4\. It can't be known where/,
    ],
    [
      "a newer backup of another cluster",
      directory("m1", 2, ""),
      copy("backup", 2, 1e9, { backupCreatedAt: 0, lineage: { clusterId: 2n, ancestors: [] } }),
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
      copy("a", 7, 99, { quarantined, lineage: { clusterId: 1n, mark: 5, ancestors: [] } }),
      copy("b", 2, 10, { backupCreatedAt: 0 }),
      /^LOST: what b has/,
    ],
    [
      "a recovered cluster of which nothing is left",
      copy("a", 2, 10, { quarantined, retiredAs: "replaced" }),
      copy("b", 2, 10, { quarantined }),
      /^May be lost: all writes since an earlier/,
    ],
  ])("account for %s", (_scene, chosen, other, line) => {
    expect(printed(chosen, { ...left, copies: [chosen, other] })[0]).toMatch(line);
  });

  it("count no retired member for a majority", () => {
    const copies = [directory("m1", 2, "ab"), directory("m2", 2, "ab", { retiredAs: "rolled-back" })];
    expect(printed(copies[0]!, { ...left, copies })).toEqual([]);
  });

  it("name the copies of which only the end of the log is known", () => {
    const copies = [
      directory("m1", 5, "abcd"),
      copy("m2", 3, 3),
      directory("m3", 5, "ab"),
      copy("backup", 2, 2),
    ];
    expect(printed(copies[0]!, { ...left, copies })).toEqual([
      expect.stringMatching(/^Not compared: the writes of m2, backup\. /),
      expect.stringMatching(/loses nothing, unless a disk has gone back in time/),
    ]);
  });

  it("name the members' writes if a backup of an earlier cluster is chosen", () => {
    const backup = copy("backup", 9, 99, { backupCreatedAt: 0, lineage: { clusterId: 2n, ancestors: [] } });
    expect(printed(backup, { ...left, copies: [backup, copy("m1", 2, 10)] })[0]).toMatch(
      /^LOST: what m1 has/,
    );
  });

  it("name the committed entries of an older term that the most up-to-date copy lacks", () => {
    const copies = [copy("m1", 3, 10), copy("m2", 2, 12, { committed: { index: 12 } })];
    expect(printed(copies[0]!, { ...left, copies })[0]).toMatch(/^LOST: what m2 has/);
  });
});

it.each<[Partial<Retired> | undefined, object]>([
  [undefined, { hasOwnWrites: false }],
  [{ state: "diverged" }, { retiredAs: "diverged", hasOwnWrites: true }],
  [{ state: "diverged", clusterId: 9n }, { hasOwnWrites: false }],
  [{ state: "rolled-back" }, { retiredAs: "rolled-back", hasOwnWrites: false }],
  [
    { state: "rolled-back", extraWrites: {} },
    { retiredAs: "rolled-back", hasOwnWrites: true },
  ],
  [
    { state: "replaced", extraWrites: {} },
    { retiredAs: "replaced", hasOwnWrites: false },
  ],
])("a retirement tells whether the data's own cluster lacks their writes: %#", (noted, facts) => {
  const retirement = noted ? ({ clusterId: 1n, ...noted } as Retired) : NONE;
  expect(copyFieldsFromRecord({ ...ACTIVE_RECORD, retirement }, 1n)).toEqual({
    lineage: { clusterId: 1n, ancestors: [] },
    ...facts,
  });
});

describe("data that were quarantined", () => {
  const marked = { lineage: { clusterId: 1n, mark: 5, ancestors: [] } };

  it.each<[string, Partial<SurveyedCopy>, Partial<SurveyedCopy>, boolean]>([
    ["a higher revision without marks", { quarantined }, { revision: 11 }, true],
    ["the same revision without marks", { quarantined }, {}, false],
    ["a higher revision with the same mark", { quarantined, ...marked }, { revision: 11, ...marked }, false],
    ["other data that were set aside", { quarantined }, { revision: 11, quarantined }, false],
    ["another cluster", { quarantined }, { revision: 11, lineage: recovered }, false],
    ["anything while they are in use", {}, { revision: 11 }, false],
  ])("are compared for a restore with %s", (_, one, other, mayPrecede) => {
    expect(mayPrecedeRestore(copy("a", 2, 10, one), copy("b", 2, 10, other))).toBe(mayPrecede);
  });

  it("are not denied when another choice is offered", () => {
    const copies = [copy("a", 2, 12, { quarantined }), copy("b", 1, 1, { lineage: recovered })];
    expect(printed(copies[0]!, { ...left, copies })).toContain(
      "With --use b, no copy above has more, except what was given up earlier.",
    );
  });

  it("are named as lost unless an earlier recovery or restore has given them up", () => {
    const unrelated = { lineage: { clusterId: 7n, ancestors: [] } };
    const lines = (chosen: Partial<SurveyedCopy>, other: Partial<SurveyedCopy>) => {
      const copies = [copy("a", 2, 10, chosen), copy("b", 2, 12, { quarantined, ...other })];
      return printed(copies[0]!, { ...left, copies }).filter((line) => line.startsWith("LOST")).length;
    };
    expect([lines({}, unrelated), lines({ lineage: recovered }, {})]).toEqual([0, 0]);
    expect([
      lines({ backupCreatedAt: 0 }, unrelated),
      lines({ backupCreatedAt: 0, lineage: recovered }, {}),
    ]).toEqual([1, 0]);
    expect([lines({}, {}), lines({}, { lineage: recovered }), lines({ quarantined }, unrelated)]).toEqual([
      1, 1, 1,
    ]);
  });
});

describe("the loss of a choice", () => {
  const from = (fromRevision: number | undefined, isFromRevisionExact = false): Loss => ({
    kind: "acknowledged",
    fromRevision,
    isFromRevisionExact,
  });
  const successor = copy("a", 1, 1, { lineage: recovered });
  const committing = (revision: number) => ({ committed: { index: revision, revision } });
  const vague = { lineage: { clusterId: 2n, ancestors: [{ clusterId: 1n }] } };
  const restored = { lineage: { clusterId: 1n, mark: 5, ancestors: [] } };

  it.each<[string, SurveyedCopy, SurveyedCopy, Loss | undefined]>([
    ["nothing up to the fork", successor, copy("b", 2, 10), undefined],
    ["what may come after the fork", successor, copy("b", 2, 12), from(11)],
    ["anything if the fork is unknown", copy("a", 1, 1, vague), copy("b", 2, 12), from(undefined)],
    [
      "anything of a sibling",
      successor,
      copy("b", 1, 1, { lineage: { ...recovered, clusterId: 3n } }),
      from(undefined),
    ],
    [
      "anything of data with writes of their own",
      successor,
      copy("b", 2, 12, { hasOwnWrites: true }),
      from(undefined),
    ],
    [
      "anything of a restore with an equal end",
      copy("a", 2, 10, { quarantined }),
      copy("b", 2, 10, restored),
      from(undefined),
    ],
    [
      "the rest of a restore with a longer log",
      copy("a", 2, 10, { quarantined }),
      copy("b", 2, 12, restored),
      from(11, true),
    ],
    [
      "anything of an older log with more revisions",
      copy("a", 3, 12, { revision: 9 }),
      copy("b", 2, 10, committing(10)),
      from(undefined),
    ],
    [
      "nothing of an older log while the newer one is applied",
      copy("a", 3, 12, { revision: 9, unappliedEntries: 2 }),
      copy("b", 2, 10, committing(10)),
      undefined,
    ],
    ["nothing of a beginning", directory("a", 2, "abc"), directory("b", 2, "ab"), undefined],
    [
      "a single write of a deposed leader",
      directory("a", 3, "ab"),
      directory("b", 2, "ax", committing(2)),
      { kind: "unacknowledged", fromRevision: 3 },
    ],
    [
      "what follows its commit in an earlier term",
      copy("a", 2, 10, committing(8)),
      copy("b", 3, 12),
      from(9),
    ],
    [
      "what follows its commit if its log may be longer",
      copy("a", 2, 10, { ...committing(8), mayHaveLongerLog: true }),
      copy("b", 2, 12),
      from(9),
    ],
    [
      "perhaps less if it has not applied all entries",
      copy("a", 2, 10, { unappliedEntries: 1 }),
      copy("b", 2, 12),
      from(11),
    ],
    ["anything if its commit is unknown", copy("a", 2, 10), copy("b", 3, 12), from(undefined)],
    [
      "anything of a diverged copy without changes",
      copy("a", 2, 10),
      copy("b", 2, 12, { hasOwnWrites: true }),
      from(undefined),
    ],
    [
      "anything if the changes differ as far back as they are known",
      directory("a", 2, "abc", committing(2)),
      directory("b", 3, "axyz", { changes: { fromRevision: 4, hashes: [0, 0] } }),
      from(undefined),
    ],
  ])("is %s", (_, chosen, other, loss) => {
    expect(computeLoss(other, chosen)).toEqual(loss);
  });

  it.each<[string, Partial<SurveyedCopy>, RegExp]>([
    [
      "entries that a running member has not applied",
      { last: { term: 2, index: 14 }, unappliedEntries: 2 },
      /the last 2 entries of its log\./,
    ],
    [
      "a beginning that is only a bound",
      { last: { term: 3, index: 12 } },
      /revisions 9 to 12\. It can't be known which of them/,
    ],
    [
      "an old backup of another cluster as a doubt",
      { revision: 10, backupCreatedAt: 0, lineage: { clusterId: 7n, ancestors: [] } },
      /^May be lost: what b has/,
    ],
    [
      "a member that may have more",
      { last: { term: 2, index: 9 }, mayHaveLongerLog: true },
      /^May be lost: .* only b received/,
    ],
    [
      "a member that has more only once",
      { mayHaveLongerLog: true },
      /^LOST: [^|]*\|With --use b, no copy above has more\.$/,
    ],
  ])("names %s", (_, other, text) => {
    const copies = [copy("a", 2, 10, committing(8)), copy("b", 2, 12, other)];
    expect(printed(copies[0]!, { ...left, copies }).join("|")).toMatch(text);
  });

  it("counts the writes that may be lost from the last committed one, because a deposed leader's later ones may differ", () => {
    const copies = [copy("a", 2, 15, { committed: { index: 12, revision: 12 } })];
    const gaps = [{ name: "b", memberId: 2n, why: "" }];
    expect(printed(copies[0]!, { ...left, copies, gaps })).toEqual([
      "May be lost: writes after revision 12 that only b received.",
    ]);
  });

  it("names no doubt about the chosen copy itself, a missing backup, or a successor that was found", () => {
    const copies = [copy("a", 2, 10, { mayHaveLongerLog: true })];
    expect(printed(copies[0]!, { ...left, copies, gaps: [{ name: "backup", why: "" }] })).toEqual([]);
    const replaced = copy("b", 2, 10, { retiredAs: "replaced" });
    expect(printed(replaced, { ...left, copies: [replaced, successor] }).join()).not.toMatch(
      /No copy is known/,
    );
  });
});
