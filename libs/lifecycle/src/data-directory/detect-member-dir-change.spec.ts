import { randomPick, seededPrng } from "@quorate/base";
import { DIRECTORY_CHANGE_TEXTS, directoryProblemText } from "../advice/directory-texts";
import type { EtcdFiles, DataDirectoryState, TakeoverDirectory } from "./data-directory-state";
import { detectMemberDirChange, type DirectoryFlags } from "./detect-member-dir-change";

interface Scene extends Partial<Omit<DataDirectoryState, "etcd" | "takeoverDir"> & DirectoryFlags> {
  readonly etcd?: Partial<EtcdFiles>;
  readonly own?: Partial<TakeoverDirectory>;
}

const STORED = { memberId: 1n, clusterId: 8n, hasRun: true };
const [RESTORED, TAKEN, LATER] = [
  { term: 1, index: 3 },
  { term: 4, index: 50 },
  { term: 5, index: 51 },
];
const logTo = (last = TAKEN, memberId = 1n) => ({ memberId, last, snapshots: [{ term: 0, index: 0 }, last] });
const [TOOK_OVER_AT, RAN_AT] = [10_000, 20_000];

/** Returns the kind of the verdict, and its words. */
function judged({ etcd, own, ...scene }: Scene): string {
  const facts = {
    ...{
      halfRestoredPath: undefined,
      isNested: false,
    },
    ...{
      contents: "quorate" as const,
      storedIdentity: STORED,
      anchorIds: undefined,
      memberDirAddedAt: 0,
      lastRanAt: RAN_AT,
      marksRestores: true,
    },
    ...{ initialClusterState: "new", forceNewCluster: false, ...scene },
    etcd: {
      log: undefined,
      end: undefined,
      hasRestoreMarker: false,
      lastRanAt: 0,
      writtenAt: 0,
      placedAt: 0,
      ...etcd,
    },
    takeoverDir: own && {
      ...{
        hasMarker: true,
        expectsMarker: true,
        hasData: true,
        memberId: 1n,
        logEndAtTakeover: TAKEN,
        takenOverAt: TOOK_OVER_AT,
      },
      ...{
        hasPromised: true,
        isLogChosen: true,
        markedLogEnds: [],
        lastRanAt: RAN_AT,
        hasOriginalTimes: true,
        ...own,
      },
    },
  };
  const verdict = detectMemberDirChange(facts, facts);
  if (verdict.kind === "outdated") return `outdated: ${DIRECTORY_CHANGE_TEXTS[verdict.change]}`;
  if (verdict.kind !== "refused") return verdict.kind;
  const text = directoryProblemText(verdict.problem, { folder: "f", member: "f/member", own: "f/quorate" });
  return `${verdict.problem.kind === "diverged" ? "diverged" : "refused"}: ${text}`;
}

const [UNCHANGED, REMOVED, REPLACED] = [/^unchanged$/, /^outdated: .*removed$/, /^outdated: .*replaced$/];
const MIXED = /^refused: Files were written into f.member over/;

describe("a directory that Quorate began", () => {
  const restore = { log: logTo(RESTORED) };
  const earlier = { marksRestores: false };

  it.each<[string, Scene, RegExp]>([
    ["as it was left", { anchorIds: STORED }, UNCHANGED],
    ["after a restore that broke off", { halfRestoredPath: "f" }, /^refused: .*half of a backup/],
    ["before the first start", { storedIdentity: undefined, contents: "etcd" }, UNCHANGED],
    ["with foreign files", { contents: "other", etcd: restore }, UNCHANGED],
    ["without the data of a member that has run", { contents: "nothing" }, REMOVED],
    [
      "without the data of a member that never ran",
      { contents: "nothing", storedIdentity: { ...STORED, hasRun: false } },
      UNCHANGED,
    ],
    ["with etcd's data in their place", { contents: "etcd" }, REPLACED],
    [
      "with the log of another member",
      { anchorIds: { ...STORED, memberId: 2n }, forceNewCluster: true },
      REPLACED,
    ],
    ["with the log of another cluster", { anchorIds: { ...STORED, clusterId: 9n } }, REPLACED],
    [
      "with a forcing that broke off",
      { anchorIds: { ...STORED, clusterId: 9n }, forceNewCluster: true },
      UNCHANGED,
    ],
    ["with the files of an etcd that ran by mistake", { etcd: { log: logTo() } }, UNCHANGED],
    ["with a restore copied over its data", { etcd: restore }, MIXED],
    ["with a restore that it has seen", { etcd: { ...restore, hasRestoreMarker: true } }, UNCHANGED],
    [
      "without marks, with a newer restore",
      { ...earlier, etcd: { ...restore, placedAt: RAN_AT + 1 } },
      MIXED,
    ],
    [
      "without marks, with an older restore",
      { ...earlier, etcd: { ...restore, placedAt: RAN_AT } },
      UNCHANGED,
    ],
    ["without marks, copied with new times", { ...earlier, lastRanAt: undefined, etcd: restore }, UNCHANGED],
  ])("%s", (_, scene, verdict) => {
    expect(judged(scene)).toMatch(verdict);
  });
});

describe("a directory that was taken over", () => {
  const taken = (scene: Scene): string =>
    judged({
      contents: "etcd",
      storedIdentity: undefined,
      ...scene,
      own: { ...scene.own },
      etcd: { log: logTo(), ...scene.etcd },
    });
  const unmarked = { hasMarker: false };
  const earlier = { hasMarker: false, expectsMarker: false };
  const unfinished = { hasData: false, hasMarker: false, expectsMarker: false };
  const [nothing, other] = [{ contents: "nothing" }, { contents: "other" }] as const;
  const GONE = /^refused: .*the data of etcd are gone/;

  it.each<[string, Scene, RegExp]>([
    ["as it was left", {}, UNCHANGED],
    ["whatever the times of etcd's files are", { etcd: { writtenAt: RAN_AT + 1 } }, UNCHANGED],
    ["with another member/", { own: unmarked }, REPLACED],
    ["with Quorate's data copied into member/", { contents: "quorate" }, MIXED],
    ["with a member/ inside member/", { ...other, isNested: true }, /^refused: .*another directory "member"/],
    ["with foreign files in place of member/", { ...other, own: unmarked }, /^refused: .*no whole data/],
    ["with foreign files beside the mark", other, UNCHANGED],
    ["with only the mark left", nothing, UNCHANGED],
    ["without member/", { ...nothing, own: { ...unmarked, markedLogEnds: [TAKEN] } }, REMOVED],
    [
      "without member/ and a note of its end",
      { ...nothing, own: { ...unmarked, logEndAtTakeover: undefined, markedLogEnds: [LATER] } },
      REMOVED,
    ],
    [
      "with member/ renamed after etcd ran again",
      { ...nothing, own: { ...unmarked, markedLogEnds: [TAKEN, LATER] } },
      UNCHANGED,
    ],
    ["before the end of etcd's data was noted", { own: { logEndAtTakeover: undefined } }, UNCHANGED],
    ["without etcd's log", { etcd: { log: undefined } }, UNCHANGED],
    ["with the log of another member", { etcd: { log: logTo(LATER, 2n) } }, REPLACED],
    ["before it has a member id", { own: { memberId: undefined } }, UNCHANGED],
    [
      "with a log that lags behind a snapshot",
      { etcd: { log: logTo(RESTORED), end: TAKEN, hasRestoreMarker: true } },
      UNCHANGED,
    ],
    [
      "with a log that lags, and data that can't be read",
      { etcd: { log: logTo({ term: 3, index: 9 }) } },
      UNCHANGED,
    ],
    ["with data that end elsewhere than the log", { etcd: { end: LATER } }, UNCHANGED],
    ["with older data of etcd", { etcd: { log: logTo(RESTORED), end: RESTORED } }, REPLACED],
    [
      "after etcd ran last",
      { etcd: { log: logTo(LATER), lastRanAt: RAN_AT + 1 } },
      /^diverged: .*of etcd are newer \(1970-01-01T00:00:20.001Z/,
    ],
    [
      "after etcd ran in between",
      { etcd: { log: logTo(LATER), lastRanAt: RAN_AT } },
      /^diverged: .*of Quorate are newer/,
    ],
  ])("%s", (_, scene, verdict) => {
    expect(taken(scene)).toMatch(verdict);
  });

  it.each<[string, Scene, RegExp]>([
    ["founds no empty cluster after the choice", { ...nothing, own: unfinished }, GONE],
    ["may join without data", { ...nothing, own: unfinished, initialClusterState: "existing" }, REMOVED],
    [
      "may start without data before the choice",
      { ...nothing, own: { ...unfinished, isLogChosen: false } },
      REMOVED,
    ],
    ["needs etcd's data beside the mark", { ...nothing, own: { hasData: false, isLogChosen: false } }, GONE],
    ["needs etcd's data among foreign files", { ...other, own: { ...unfinished, isLogChosen: false } }, GONE],
    [
      "stops if etcd ran after a promise",
      { own: { hasData: false }, etcd: { log: logTo(LATER) } },
      /^refused: etcd has run again/,
    ],
    [
      "begins again before a promise",
      { own: { hasData: false, hasPromised: false }, etcd: { log: logTo(LATER) } },
      /^outdated: etcd/,
    ],
  ])("only half %s", (_, scene, verdict) => {
    expect(taken(scene)).toMatch(verdict);
  });

  it.each<[string, Scene, RegExp]>([
    ["without member/", { ...nothing }, UNCHANGED],
    ["with foreign files", { ...other }, UNCHANGED],
    ["with a replacement that it has run beside", { contents: "quorate" }, /^ignored$/],
    ["with a replacement since its last run", { contents: "quorate", memberDirAddedAt: RAN_AT }, REPLACED],
    [
      "with a replacement, copied with new times",
      { contents: "quorate", own: { hasOriginalTimes: false } },
      REPLACED,
    ],
    ["with a restore of the whole folder", { contents: "quorate", storedIdentity: STORED }, REPLACED],
    ["with other data of etcd that it has run beside", { etcd: { log: logTo(TAKEN, 2n) } }, /^ignored$/],
  ])("without a mark %s", (_, scene, verdict) => {
    expect(taken({ ...scene, own: { ...earlier, ...scene.own } })).toMatch(verdict);
  });

  const old = { marksRestores: false };
  const newer = { writtenAt: RAN_AT + 1 };

  it.each<[string, Scene, RegExp]>([
    ["knows the database that it has seen", { etcd: { ...newer, hasRestoreMarker: true } }, UNCHANGED],
    ["notices one that was copied over it, whatever its time", {}, MIXED],
    ["notices one in its place", { own: earlier }, REPLACED],
    [
      "notices a restore of more members",
      { etcd: { log: logTo({ term: 1, index: 5 }), end: { term: 1, index: 5 } } },
      REPLACED,
    ],
    ["without a mark notices a newer database", { ...old, etcd: newer }, MIXED],
    ["without a mark ignores one that it has run beside", { ...old, etcd: { writtenAt: RAN_AT } }, UNCHANGED],
    [
      "without a mark ignores new times",
      { ...old, etcd: newer, own: { hasOriginalTimes: false } },
      UNCHANGED,
    ],
    [
      "without a mark ignores times within a second",
      { ...old, etcd: newer, own: { takenOverAt: RAN_AT - 998 } },
      UNCHANGED,
    ],
    [
      "without a mark notices times a second apart",
      { ...old, etcd: newer, own: { takenOverAt: RAN_AT - 999 } },
      MIXED,
    ],
    [
      "without a mark notices a later member/",
      { ...old, etcd: newer, own: earlier, memberDirAddedAt: RAN_AT + 1 },
      REPLACED,
    ],
    [
      "without a mark ignores an earlier member/",
      { ...old, etcd: newer, own: earlier, memberDirAddedAt: RAN_AT },
      UNCHANGED,
    ],
  ])("from a restore %s", (_, scene, verdict) => {
    expect(
      taken({
        ...scene,
        own: { logEndAtTakeover: RESTORED, ...scene.own },
        etcd: { log: logTo(RESTORED), ...scene.etcd },
      }),
    ).toMatch(verdict);
  });
});

it("judges a directory of this build alike, whatever the clocks were when its files were written", () => {
  const verdicts = new Set<string>();
  for (let seed = 1; seed <= 2000; seed += 1) {
    const prng = seededPrng(seed);
    const pick = <const T>(...values: T[]): T => randomPick(prng, values);
    const time = () => pick(0, TOOK_OVER_AT, RAN_AT, RAN_AT + 7_200_000);
    const contents = pick("nothing", "etcd", "quorate", "other");
    const etcd = {
      log: logTo(pick(RESTORED, TAKEN, LATER), pick(1n, 2n)),
      hasRestoreMarker: pick(true, false),
    };
    const own = {
      hasMarker: pick(true, false),
      hasData: pick(true, false),
      logEndAtTakeover: pick(RESTORED, TAKEN),
    };
    const isTakenOver = pick(true, false);
    const kindAtDrawnTimes = () =>
      judged({
        ...{ contents, memberDirAddedAt: time(), lastRanAt: time() },
        etcd: { ...etcd, lastRanAt: time(), writtenAt: time(), placedAt: time() },
        ...(isTakenOver && {
          own: { ...own, takenOverAt: time(), lastRanAt: time(), hasOriginalTimes: pick(true, false) },
        }),
      }).split(":")[0]!;
    const kind = kindAtDrawnTimes();
    expect([seed, kindAtDrawnTimes()]).toEqual([seed, kind]);
    verdicts.add(kind);
  }
  expect([...verdicts].sort()).toEqual(["diverged", "outdated", "refused", "unchanged"]);
});
