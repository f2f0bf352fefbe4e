import { setTimeout as pause } from "node:timers/promises";

import { seededPrng } from "@quorate/base";

import { checkRun } from "../../consistency/checkers/check-run";
import { checkEffort } from "../../consistency/checkers/effort";
import { isOk, type Operation } from "../../consistency/checkers/history";
import type { RecordedRun } from "../../consistency/checkers/recorded-run";
import { CALL_TIMEOUT_MS, RoundLoads, type Workload } from "../chaos/round-loads";
import { eventually } from "../../harness/eventually";
import { settledMemberStates } from "../../harness/member-states";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";
import { ClusterHistory } from "../../consistency/workloads/cluster-history";
import type { ContainerCluster } from "./container-cluster";
import type { Fault } from "./faults";
import { InsideClients } from "./inside-clients";
import { orKeepEvidence } from "./evidence";

export interface TrialOptions {
  readonly title: string;
  readonly seed: number;
  readonly workloads: readonly Workload[];
}

/** The shortest time for a fault. */
const FAULT_MS = 4000;
/** Calls to wait for after each step, and during faults that must not stop the cluster. */
const RESPONDED_AFTER_EACH = 15;
const WITHIN_MS = 45_000;
const SETTLED_WITHIN_MS = 60_000;
const INSIDE = {
  mix: "register",
  prefix: "inside/",
  keys: 6,
  clients: 3,
  firstClient: 700_000,
  everyMs: 150,
} as const;

/**
 * A cluster that goes through one fault after another, with clients outside and inside. At the end all
 * checkers read their recorded calls.
 */
export class Trial implements AsyncDisposable {
  readonly #journal: string[] = [];
  #failed: string | undefined;
  #run: RecordedRun | undefined;
  #undergone = 0;

  private constructor(
    private readonly options: TrialOptions,
    readonly cluster: ContainerCluster,
    private readonly directory: TemporaryDirectory,
    private readonly history: ClusterHistory,
    private readonly loads: RoundLoads,
    private readonly inside: InsideClients,
  ) {}

  /** @param cluster A new one. */
  static async start(options: TrialOptions, cluster: ContainerCluster): Promise<Trial> {
    const { title, seed, workloads } = options;
    const directory = await temporaryDirectory("containers");
    const history = await ClusterHistory.start({ title, seed, timeoutMs: CALL_TIMEOUT_MS }, cluster);
    history.adopt(INSIDE.prefix);
    const load = { ...INSIDE, seed: seed + 2, timeoutMs: CALL_TIMEOUT_MS };
    const inside = await InsideClients.start(cluster, load, directory.path);
    const loads = await RoundLoads.start(workloads, { cluster, history, prng: seededPrng(seed + 1) });
    return new Trial(options, cluster, directory, history, loads, inside);
  }

  /** Plays a fault. Clients must be served during it, or not, as the fault says, and again after it. */
  endure(fault: Fault): Promise<void> {
    return this.#step(async () => {
      const term = await this.cluster.term();
      const { what, unseats } = await fault.begin();
      const began = performance.now();
      let dropped = 0;
      try {
        if (fault.meanwhile === "served") await this.#untilResponded(what, began);
        await pause(Math.max(0, began + FAULT_MS - performance.now()));
        if (fault.meanwhile === "stalled") this.#expectNoneSince(what, began);
      } finally {
        dropped = await fault.end();
      }
      if (fault.drops) expect(dropped).toBeGreaterThan(0);
      if (unseats) await this.#untilTermAfter(term);
      return fault.drops ? `${what} (${dropped} packets dropped)` : what;
    });
  }

  /** Runs an operation during which clients must still be served. */
  undergo(what: string, act: () => Promise<void>): Promise<void> {
    return this.#step(async () => {
      const began = performance.now();
      await act();
      await this.#untilResponded(what, began);
      return what;
    });
  }

  /**
   * Ends the clients and checks all recorded calls.
   *
   * @returns Figures, for people.
   */
  async conclude(faultsMin: number): Promise<string> {
    return await this.#guarded(async () => {
      await this.loads.stop();
      const inside = await this.inside.collected();
      const collected = await this.history.collectRun();
      const run = { ...collected, operations: [...collected.operations, ...inside] };
      this.#run = run;
      const states = await settledMemberStates(this.cluster, SETTLED_WITHIN_MS);
      expect(new Set(states.map(({ effectHash }) => effectHash)).size).toBe(1);
      expect(this.loads.violations(run)).toEqual([]);
      const verdicts = checkRun(run);
      expect(verdicts.filter(({ kind }) => kind !== "kept")).toEqual([]);
      const effort = checkEffort({
        operations: run.operations,
        phases: [],
        durationMsMin: faultsMin * FAULT_MS,
        counts: {
          ...this.loads.counts(run),
          faults: { seen: this.#undergone, min: faultsMin },
          answered: { seen: run.operations.filter(isOk).length, min: faultsMin * 100 },
          "answered inside": { seen: inside.filter(isOk).length, min: faultsMin * 10 },
          "of unknown outcome": { seen: run.operations.filter(isUnknown).length, min: 1 },
          "watches broken": { seen: this.history.watchesBroken, min: 1 },
          "watch events": { seen: this.history.watchEvents, min: faultsMin * 50 },
          members: { seen: states.length, min: this.cluster.members.length },
          "checks passed": { seen: verdicts.length, min: 6 },
        },
      });
      return `${this.options.title}, seed ${this.options.seed}: ${effort}`;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.loads.abandon();
    await this.history[Symbol.asyncDispose]();
    await this.directory[Symbol.asyncDispose]();
  }

  /** Messages from before the end of the fault may still name the former leader for a moment. */
  async #untilTermAfter(term: number): Promise<void> {
    await eventually(`a term after ${term}`, { withinMs: WITHIN_MS, everyMs: 100 }, async () => {
      return (await this.cluster.term()) > term;
    });
  }

  /** Runs one step, ends all faults, and notes the effect on clients. */
  #step(act: () => Promise<string>): Promise<void> {
    return this.#guarded(async () => {
      const from = performance.now();
      const what = await act();
      const mended = performance.now();
      await this.cluster.untilWhole();
      const whole = performance.now();
      await this.#untilResponded(`everything is whole after: ${what}`, whole);
      await this.loads.renew();
      this.#undergone += 1;
      const during = this.#operations.filter(({ calledAt }) => calledAt >= from);
      const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
      this.#note(
        `${what}: ${during.filter(isOk).length} answered, ${during.filter(isUnknown).length} unknown, longest gap ` +
          `${seconds(longestGapMs(during, from, whole))}, whole after ${seconds(whole - mended)}, took ${seconds(performance.now() - from)}`,
      );
    });
  }

  /** Keeps the evidence of a failed step. Later steps don't start. */
  async #guarded<T>(act: () => Promise<T>): Promise<T> {
    if (this.#failed !== undefined) throw new Error(`Not begun, since this has failed: ${this.#failed}`);
    try {
      return await orKeepEvidence(this.cluster, act, () => {
        const run = this.#run ?? { operations: this.#operations };
        return { run: { ...run, title: this.options.title }, journal: this.#journal };
      });
    } catch (error) {
      this.#failed = expect.getState().currentTestName ?? "";
      throw error;
    }
  }

  #untilResponded(while_: string, since: number): Promise<unknown> {
    return eventually(`answers while ${while_}`, { withinMs: WITHIN_MS }, () => {
      const responded = this.#operations.filter((one) => isOk(one) && one.calledAt >= since);
      return responded.length >= RESPONDED_AFTER_EACH;
    });
  }

  #expectNoneSince(what: string, since: number): void {
    const responded = this.#operations.filter((one) => isOk(one) && one.calledAt >= since);
    if (responded.length > 0)
      throw new Error(
        `${responded.length} calls were answered while ${what}: ${JSON.stringify(responded[0])}`,
      );
  }

  get #operations(): readonly Operation[] {
    return this.history.recorder.operations;
  }

  #note(line: string): void {
    this.#journal.push(line);
    process.stderr.write(`${this.options.title}: ${line}\n`);
  }
}

function isUnknown({ outcome }: Operation): boolean {
  return outcome.kind === "unknown";
}

/** The longest time between `from` and `to` without a response. */
function longestGapMs(operations: readonly Operation[], from: number, to: number): number {
  const times = operations.filter(isOk).map(({ returnedAt }) => returnedAt);
  const marks = [from, ...times.filter((time) => time < to), to].sort((a, b) => a - b);
  return marks.slice(1).reduce((longest, mark, at) => Math.max(longest, mark - marks[at]!), 0);
}
