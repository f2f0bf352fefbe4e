import type { Lineage } from "@quorate/lineage";
import { ACTIVE_RECORD, type MemberRecord } from "../record";
import type { SurveyedCopy, Survey } from "../recovery";
import type { RecoveryResponses, RecoveryOptions } from "./input";
import { planRecovery } from "./plan-recovery";
import type { NewClusterPlan, RecoveryDirectory } from "./plans";
import type { WitnessReading } from "./witness-reading";

const CLUSTER: Lineage = { clusterId: 7n, ancestors: [] };

function copy(id: bigint, index: number, more: Partial<SurveyedCopy> = {}): SurveyedCopy {
  const last = { term: 2, index };
  return { name: `m${id}`, memberId: id, where: "", lineage: CLUSTER, revision: index, last, ...more };
}

const HERE = copy(1n, 20, { directory: "/data" });
const BACKUP = copy(0n, 30, { name: "backup", memberId: undefined, backupCreatedAt: 0 });

function survey(more: Partial<Survey> = {}, ids = [1n, 2n, 3n]): Survey {
  const members = ids.map((id) => ({
    id,
    name: `m${id}`,
    peerUrls: [],
    clientUrls: [],
    role: "voter" as const,
  }));
  return { members, copies: [HERE], gaps: [], running: [], memberWithLeader: undefined, ...more };
}

/** What the planner finds when it looks. */
interface Scene extends RecoveryResponses {
  readonly directory?: Partial<RecoveryDirectory>;
}

/**
 * Runs the planner to its end. The operator says yes, and `later` is what has changed while the prompt was
 * open.
 */
function run(first: Scene, options: RecoveryOptions = {}, later: Scene = {}) {
  let scene = first;
  let known = { responses: {}, confirmedPlan: undefined as NewClusterPlan | undefined };
  const asked: string[] = [];
  for (;;) {
    const directory = {
      ...{ path: "/data", record: ACTIVE_RECORD, ids: { clusterId: 7n, memberId: 1n } },
      ...{ isSeparateNode: false, isRunning: false, hasUnfinishedRecovery: false, hasEtcdData: false },
      ...scene.directory,
    };
    const revisionAfter = (newest: number) => newest + 1000;
    const step = planRecovery({ ...known, options, directories: [directory], revisionAfter });
    if (step.kind === "ask") {
      const { about } = step.query;
      const usual =
        "survey" in step.query ? (scene.witness ?? { objects: [], notes: [] }) : (scene.survey ?? survey());
      known = { ...known, responses: { ...known.responses, [about]: scene[about] ?? usual } };
      asked.push(about);
    } else if (step.kind === "confirm") {
      known = { responses: {}, confirmedPlan: step.plan as NewClusterPlan };
      scene = { ...first, ...later };
      asked.push("confirm");
    } else {
      const end = step.kind === "refuse" ? step.refusal.kind : step.kind;
      return { end, asked, step, plan: step.plan as NewClusterPlan };
    }
  }
}

function splitBrain(state: "serving" | "fenced"): MemberRecord {
  return {
    ...ACTIVE_RECORD,
    splitBrain: { state, clusterId: 7n, otherSide: { clusterId: 9n, orderedAt: 5 } },
  };
}

function witness(object: WitnessReading["objects"][number], ...writtenAt: number[]): WitnessReading {
  const note = { member: 2n, clusterId: 7n, committed: { term: 2, index: 20 }, isStopped: false };
  return { objects: [object], notes: writtenAt.map((at) => ({ ...note, writtenAt: at })) };
}

const OPEN = { kind: "open" } as const;

describe("planRecovery", () => {
  it("looks, asks the operator, looks again, and orders a recovery from the copy that is here", () => {
    const { end, asked, plan } = run({});
    expect([...asked, end]).toEqual(["survey", "witness", "confirm", "survey", "witness", "order"]);
    expect(plan).toMatchObject({
      chosen: HERE,
      isInPlace: true,
      member: { id: 1n, name: "m1" },
      revision: 1020,
    });
  });

  it("looks once with --yes, and again only after it has watched the witness", () => {
    expect(run({}, { yes: true }).asked).toEqual(["survey", "witness"]);
    const watched = run(
      { witness: witness(OPEN, 1) },
      { yes: true },
      { survey: survey({ memberWithLeader: "m2", running: [1n, 2n] }) },
    );
    expect([...watched.asked, watched.end]).toEqual([
      "survey",
      "witness",
      "laterWitness",
      "confirm",
      "survey",
      "cluster-lives",
    ]);
  });

  it("orders nothing in a dry run, even with --yes", () => {
    expect(run({}, { dryRun: true, yes: true }).end).toBe("end-dry-run");
  });

  it("finishes a recovery that was confirmed earlier, and plans no other", () => {
    expect(run({ directory: { hasUnfinishedRecovery: true } })).toMatchObject({ end: "finish", asked: [] });
  });

  it("waits for a leader without a majority to step down", () => {
    const led = survey({ memberWithLeader: "m1", running: [1n] });
    expect(run({ survey: led, laterSurvey: survey({ running: [1n] }) }).end).toBe("order");
    expect(run({ survey: led }).end).toBe("cluster-lives");
  });

  it("goes on above the revisions of all copies", () => {
    const scene = { survey: survey({ copies: [HERE, BACKUP] }) };
    expect(run(scene, { use: "m1", bumpRevision: 5 }).plan.revision).toBe(35);
  });

  // Cluster 8 has replaced 7, and 9 has replaced 8. But 7 has outlived 9.
  const cycle = [
    { ...HERE, lineage: { ...CLUSTER, outlived: [{ clusterId: 9n, orderedAt: 20 }] } },
    copy(2n, 21, { lineage: { clusterId: 8n, ancestors: [{ clusterId: 7n, replacedAt: 10 }] } }),
    copy(3n, 22, { lineage: { clusterId: 9n, ancestors: [{ clusterId: 8n, replacedAt: 20 }] } }),
  ];

  it.each<[string, Scene]>([
    ["copy-elsewhere", { survey: survey({ copies: [HERE, copy(2n, 21)] }) }],
    [
      "members-not-asked",
      { survey: survey({ gaps: [{ name: "m2", memberId: 2n, why: "", mayRun: true }] }) },
    ],
    [
      "unreadable-copies",
      { survey: survey({ gaps: [{ name: "backup", why: "", howToRead: "Mount it." }] }) },
    ],
    ["unreadable-witness", { witness: witness("no access") }],
    ["no-newest-cluster", { survey: survey({ copies: cycle }) }],
  ])("refuses with %s, unless the operator names the copy", (refusal, scene) => {
    expect(run(scene, { yes: true }).end).toBe(refusal);
    expect(run(scene, { use: "m1" }).end).toBe("order");
  });

  it("needs no unreadable backups that are known to end before the chosen copy", () => {
    const reaching = (reach: number) => ({
      survey: survey({ gaps: [{ name: "backup", why: "", howToRead: "Mount it.", highestRevision: reach }] }),
    });
    expect([run(reaching(20)).end, run(reaching(21)).end]).toEqual(["order", "unreadable-copies"]);
  });

  const otherCluster = copy(2n, 5, { directory: "/other", lineage: { clusterId: 8n, ancestors: [] } });

  it.each<[string, Scene]>([
    ["cluster-lives", { survey: survey({ running: [1n, 2n] }) }],
    ["different-clusters", { survey: survey({ copies: [HERE, otherCluster] }) }],
    ["split-brain", { directory: { record: splitBrain("fenced") } }],
    ["witness-note", { witness: witness(OPEN, 1), laterWitness: witness(OPEN, 2) }],
    ["etcd-data", { directory: { hasEtcdData: true } }],
    ["unknown-member", { directory: { ids: undefined } }],
    ["no-such-copy", { survey: survey({ copies: [BACKUP] }) }],
  ])("refuses with %s, whichever copy is named", (refusal, scene) => {
    expect(run(scene, { use: "m1", yes: true }).end).toBe(refusal);
  });

  it("doesn't even ask the operator while a voter writes to the witness", () => {
    const { end, asked } = run({ witness: witness(OPEN, 1), laterWitness: witness(OPEN, 2) });
    expect([...asked, end]).toEqual(["survey", "witness", "laterWitness", "witness-note"]);
  });

  it("chooses the backup of a recovered cluster over a disk of the cluster that it has replaced", () => {
    const lineage = { clusterId: 9n, ancestors: [{ clusterId: 7n, replacedAt: 5 }] };
    const recoveredBackup = { ...BACKUP, lineage };
    expect(run({ survey: survey({ copies: [HERE, recoveredBackup] }) })).toMatchObject({
      end: "order",
      plan: { chosen: recoveredBackup },
    });
  });

  it("restores no backup under a raft-node that runs", () => {
    const found = survey({ copies: [HERE, BACKUP] });
    const directory = { isSeparateNode: true, isRunning: true };
    expect(run({ survey: found, directory }).end).toBe("restore-while-running");
    expect(run({ survey: found, directory }, {}, { directory: { isSeparateNode: true } })).toMatchObject({
      end: "order",
      plan: { chosen: BACKUP, isInPlace: false },
    });
  });

  it.each<[string, string, Scene]>([
    ["a majority has returned", "cluster-lives", { survey: survey({ running: [1n, 2n] }) }],
    [
      "a backup has appeared",
      "fuller-copy",
      { survey: survey({ copies: [HERE, { ...BACKUP, last: HERE.last, lineage: cycle[1]!.lineage }] }) },
    ],
    [
      "the chosen log has grown",
      "fuller-copy",
      { survey: survey({ copies: [copy(1n, 21, { directory: "/data" })] }) },
    ],
    ["a voter has written to the witness", "witness-note", { witness: witness(OPEN, 1) }],
    [
      "the other half has claimed the witness",
      "witness-claimed",
      { witness: witness({ kind: "claimed", half: [2n] }) },
    ],
    [
      "another operator has confirmed a recovery",
      "directory-changed",
      { directory: { hasUnfinishedRecovery: true } },
    ],
    [
      "another recovery has finished",
      "directory-changed",
      { directory: { ids: { clusterId: 9n, memberId: 1n } } },
    ],
    ["a split brain has begun", "directory-changed", { directory: { record: splitBrain("fenced") } }],
  ])("refuses if %s while the prompt was open", (_, refusal, later) => {
    expect(run({ witness: witness(OPEN) }, {}, later).end).toBe(refusal);
  });

  it("goes on after the prompt with a claim whose loss it has shown", () => {
    const { end, plan } = run({ witness: witness({ kind: "claimed", half: [2n] }) });
    expect([end, plan.finding?.kind]).toEqual(["order", "claimed-by-other-half"]);
  });

  describe("with data that may be a clone", () => {
    const record = { ...ACTIVE_RECORD, addresses: { vacated: [{ memberId: 1n, url: "http://old" }] } };

    it("leaves the witness to the original", () => {
      const { end, plan } = run({ directory: { record }, witness: witness(OPEN) });
      expect([end, plan.mayBeClone]).toEqual(["order", true]);
    });

    it("refuses too if a voter writes to the witness", () => {
      const scene = { directory: { record }, witness: witness(OPEN, 1), laterWitness: witness(OPEN, 2) };
      expect(run(scene).end).toBe("witness-note");
    });
  });

  describe("--keep", () => {
    it("needs no survey at the side that serves, and takes no other copy there", () => {
      const scene = { directory: { record: splitBrain("serving") } };
      expect(run(scene, { keep: true })).toMatchObject({
        end: "order",
        asked: ["confirm"],
        plan: { kind: "keep-side" },
      });
      expect(run(scene, { keep: true, use: "m1" }).end).toBe("use-on-serving-side");
    });

    it("recovers the fenced side although its majority runs, and although the other side has more", () => {
      const found = survey({ running: [1n, 3n], copies: [HERE, cycle[1]!] });
      const { plan } = run({ directory: { record: splitBrain("fenced") }, survey: found }, { keep: true });
      expect(plan).toMatchObject({ chosen: HERE, otherSide: { clusterId: 9n, replacedAt: 5 } });
    });

    it("needs a log that can go on", () => {
      const found = survey({ copies: [{ ...HERE, isLogShort: true }] });
      const scene = { directory: { record: splitBrain("fenced") }, survey: found };
      expect(run(scene, { keep: true }).end).toBe("keep-needs-intact-data");
    });
  });
});
