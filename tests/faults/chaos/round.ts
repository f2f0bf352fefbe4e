import { seededPrng } from "@quorate/base";

import { checkRun } from "../../consistency/checkers/check-run";
import { checkEffort } from "../../consistency/checkers/effort";
import { isOk } from "../../consistency/checkers/history";
import type { RecordedRun } from "../../consistency/checkers/recorded-run";
import { NotCheckedError } from "../../consistency/checkers/violation";
import { LinkedCluster } from "../../harness/linked-cluster";
import type { AddressedCluster } from "../../harness/quorate-cluster";
import { ClusterHistory } from "../../consistency/workloads/cluster-history";
import { exitViolations } from "./exit-violations";
import { saveFailureEvidence } from "./failure-directory";
import type { NemesisContext } from "./nemesis";
import { type Fault, NODE_FLAGS, nodeEnvironment } from "./nemeses";
import { CALL_TIMEOUT_MS, RoundLoads, type Workload } from "./round-loads";
import { runSchedule } from "./schedule";

export interface Topology {
  readonly members: number;
  readonly brokers: number;
}

export interface CommonRoundOptions {
  readonly seed: number;
  readonly seconds: number;
  readonly workloads: readonly Workload[];
  /** The command line that repeats this round. */
  readonly command: string;
}

export interface RoundOptions extends CommonRoundOptions {
  readonly faults: readonly Fault[];
  readonly topology: Topology;
  readonly faultMsMax: number;
  readonly isSequential?: boolean;
}

/** What a round's faults can use while they run. */
export interface RoundContext {
  readonly history: ClusterHistory;
  readonly loads: RoundLoads;
  readonly onProgress: (line: string) => void;
}

/** A cluster and its faults, which have names of the type `Name`. */
export interface FaultyCluster<Name> {
  readonly cluster: AddressedCluster & AsyncDisposable & { readonly dataDir: string };
  /** Waits until the cluster serves. Default: it does already. */
  readonly ready?: () => Promise<void>;
  readonly callEveryMs?: number;
  /**
   * Runs the faults, and resolves when the cluster is healthy again.
   *
   * @returns How often each fault was injected.
   */
  readonly runFaults: (play: RoundContext) => Promise<ReadonlyMap<Name, number>>;
  readonly exitViolations: (faultCounts: ReadonlyMap<Name, number>) => string[];
}

export interface RoundReport {
  readonly kind: "kept" | "broken" | "not checked";
  /** One line, or the violations. */
  readonly text: string;
  readonly operations: number;
  readonly unknown: number;
  readonly faults: number;
}

/** `checkRun` leaves out a checker for which the records have no data. These have data in every round. */
const CHECKERS = ["revisions", "linearizability", "watches", "durability"];
const GATEWAYS = 3;
const FANOUTS = 2;
/**
 * The successful calls of each load before the first fault, and after the last one. It is a count and not a
 * time, because a busy machine needs longer.
 */
const FAULT_FREE_OPERATIONS = 20;
const FAULT_FREE_WITHIN_MS = 60_000;

/**
 * Runs one round: a new cluster, loads and faults. Then all checkers read the records.
 *
 * @param onProgress Called with a line of text for each step.
 */
export function runRound(options: RoundOptions, onProgress: (line: string) => void): Promise<RoundReport> {
  const { seed, faults, faultMsMax, isSequential = false } = options;
  return runAndCheckRound<Fault>(options, onProgress, async () => {
    const cluster = await LinkedCluster.start({
      ...{ ...options.topology, gateways: GATEWAYS, fanouts: FANOUTS },
      direct: seed % 2 === 0,
      nodeFlags: NODE_FLAGS,
      environmentOf: (membersDir, name) => nodeEnvironment(faults, membersDir, name),
    });
    return {
      cluster,
      runFaults: ({ history, loads, onProgress: record }) => {
        const context: NemesisContext = { cluster, prng: seededPrng(seed), compact: () => history.compact() };
        const schedule = { faults, durationMs: options.seconds * 1000, faultMsMax, isSequential };
        return runSchedule(schedule, context, { onProgress: record, onHealthy: () => loads.renew() });
      },
      exitViolations: (faultCounts) => exitViolations(cluster, faultCounts),
    };
  });
}

/** Starts a cluster, runs its faults under the loads, and gives the records to all checkers. */
export async function runAndCheckRound<Name>(
  options: CommonRoundOptions,
  onProgress: (line: string) => void,
  start: () => Promise<FaultyCluster<Name>>,
): Promise<RoundReport> {
  const journal: string[] = [];
  const from = performance.now();
  const record = (line: string): void => {
    journal.push(`${((performance.now() - from) / 1000).toFixed(1)} s ${line}`);
    onProgress(journal.at(-1)!);
  };
  const subject = await start();
  await using cluster = subject.cluster;
  await subject.ready?.().catch((cause: unknown) => {
    const problems = [describeError(cause)];
    const evidenceDirectory = saveFailureEvidence({
      cluster,
      run: undefined,
      journal,
      problems,
      command: options.command,
    });
    throw new Error(`The cluster did not become ready. Everything is kept in ${evidenceDirectory}`, {
      cause,
    });
  });
  record("the cluster runs");
  const title = `chaos ${options.workloads.join(" ")}`;
  const { seed } = options;
  await using history = await ClusterHistory.start({ title, seed, timeoutMs: CALL_TIMEOUT_MS }, cluster);
  const loads = await RoundLoads.start(options.workloads, {
    cluster,
    history,
    prng: seededPrng(seed + 1),
    callEveryMs: subject.callEveryMs,
  });
  record("the loads run");
  const problems: string[] = [];
  let run: RecordedRun | undefined;
  let faultCounts: ReadonlyMap<Name, number> = new Map();
  let whyNotChecked: string | undefined;
  try {
    await loads.waitForSuccesses(FAULT_FREE_OPERATIONS, FAULT_FREE_WITHIN_MS);
    faultCounts = await subject.runFaults({ history, loads, onProgress: record });
    await loads.waitForSuccesses(FAULT_FREE_OPERATIONS, FAULT_FREE_WITHIN_MS);
    record("everything is whole: comes to rest");
    await loads.stop();
    run = await history.collectRun();
    record("everything is collected");
    problems.push(...loads.violations(run), ...subject.exitViolations(faultCounts));
    const verdicts = checkRun(run);
    for (const { checker, kind, text } of verdicts)
      if (kind === "broken") problems.push(`${checker}: ${text}`);
    const needed = [
      ...CHECKERS,
      ...(cluster.members.length > 1 ? ["logs agree", "hashes"] : []),
      ...options.workloads.filter((name) => name === "list-append"),
    ];
    const skippedCheckers = needed.filter((name) => !verdicts.some(({ checker }) => checker === name));
    if (skippedCheckers.length > 0)
      throw new NotCheckedError(`the records had nothing for ${skippedCheckers.join(", ")}`);
    const unchecked = verdicts.find(({ kind }) => kind === "not checked");
    if (unchecked !== undefined) throw new NotCheckedError(`${unchecked.checker}: ${unchecked.text}`);
    const effort = checkRoundEffort(options, run, {
      ...loads.counts(run),
      faults: { seen: sumOf(faultCounts), min: 1 },
      "watch events": { seen: history.watchEvents, min: 50 },
      "watches that were broken": { seen: history.watchesBroken, min: 0 },
    });
    if (problems.length === 0) return { kind: "kept", text: effort, ...roundStatistics(run, faultCounts) };
  } catch (error) {
    if (error instanceof NotCheckedError) whyNotChecked = error.message;
    else problems.push(describeError(error));
    await loads.abandon();
  }
  const kind = problems.length > 0 ? "broken" : "not checked";
  if (whyNotChecked !== undefined) problems.push(whyNotChecked);
  const evidenceDirectory = saveFailureEvidence({
    cluster,
    run,
    journal,
    problems,
    command: options.command,
  });
  const text = [...problems, `Everything is kept in ${evidenceDirectory}`, `Again: ${options.command}`].join(
    "\n",
  );
  return { kind, text, ...roundStatistics(run, faultCounts) };
}

function checkRoundEffort(
  options: CommonRoundOptions,
  run: RecordedRun,
  counts: Readonly<Record<string, { readonly seen: number; readonly min: number }>>,
): string {
  const times = run.operations.filter(isOk).map(({ returnedAt }) => returnedAt);
  const from = times.reduce((low, time) => Math.min(low, time), Infinity);
  const to = times.reduce((high, time) => Math.max(high, time), -Infinity);
  const after = Math.max(from, to - 4000);
  const isRecorded = options.workloads.some((name) => ["register", "txn", "list-append"].includes(name));
  return checkEffort({
    operations: run.operations,
    phases: isRecorded
      ? [
          { name: "altogether", from, to, operationsPerSecondMin: 2 },
          { name: "in the end", from: after, to: to + 1, operationsPerSecondMin: 1 },
        ]
      : [],
    durationMsMin: Math.min(8000, options.seconds * 500),
    counts,
  });
}

function roundStatistics(
  run: RecordedRun | undefined,
  faultCounts: ReadonlyMap<unknown, number>,
): Omit<RoundReport, "kind" | "text"> {
  const operations = run?.operations ?? [];
  const unknown = operations.filter(({ outcome }) => outcome.kind === "unknown").length;
  return { operations: operations.length, unknown, faults: sumOf(faultCounts) };
}

function sumOf(counts: ReadonlyMap<unknown, number>): number {
  return [...counts.values()].reduce((sum, count) => sum + count, 0);
}

function describeError(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const cause = error.cause === undefined ? "" : ` (${describeError(error.cause)})`;
  return `${error.name}: ${error.message}${cause}`;
}
