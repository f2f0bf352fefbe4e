import { deferred, type Deferred } from "../calls/deferred";
import { OutageWarning } from "../calls/outage-warning";
import { retryDelayMs } from "../calls/pending-call";
import { cancelled, delay, isTemporary } from "../calls/repeat";
import { operation } from "../kv/transaction";
import type { KeyValue } from "../values/key-value";
import { abandonedCount, returnAbandoned } from "./abandoned-jobs";
import { DELAYED_PAGE_JOBS, wakeDueJobs } from "./delayed-jobs";
import { IdleWait } from "./idle-wait";
import type { Job } from "./job";
import type { QueueContext } from "./queue-context";
import { CRASH_SUSPECT, isExhausted, keysRead } from "./queue-keys";
import { takeJob } from "./take-job";
import { WorkerLease } from "./worker-lease";

/** The jobs of which one transaction takes the first that is ready. */
const CANDIDATES = 8;
/** The jobs that are taken after one read. */
const TAKES_MAX = 32;
const ANSWER_MS = 2000;
/** A worker that waits to be alone with a job looks this often whether another worker has taken it. */
const LOOK_MS = 1000;
/** A suspect, which is a job that may have crashed its worker, and other jobs wait for each other only until a handler has run so long. */
const ALONE_MS = 5000;
/** The same for two suspects. A handler may need the result of another job, so this wait must end too. */
const SUSPECTS_APART_MS = 60_000;

/** The call that wants a job. "work" waits like "take", and tells when its handler is done. */
export type TakerKind = "take" | "tryTake" | "work";

interface Taker extends Deferred<Job | undefined> {
  readonly kind: TakerKind;
  readonly mayWait: boolean;
}

interface ReadyJobs {
  /** The oldest ones. */
  readonly ready: readonly KeyValue[];
  readonly revision: number;
  readonly dueInMs: number | undefined;
}

/** The calls of one queue object that want a job. They share reads, a watch and a lease, and are served in order. */
export class Takers {
  readonly #takers = new Set<Taker>();
  readonly #idle: IdleWait;
  #lease: WorkerLease | undefined;
  /** Interrupts the present round. `undefined` while nobody wants a job. */
  #round: AbortController | undefined;
  #isIdle = false;
  /** Whether the last wait ended because a job was ready. */
  #expectsJob = false;
  /** The jobs that handlers of `work` have. */
  readonly #working = new Map<Job, { readonly isSuspect: boolean; readonly since: number }>();
  #waitsForHandlers = false;

  constructor(private readonly context: QueueContext) {
    this.#idle = new IdleWait(context);
  }

  /** @returns `undefined` if no job is ready and the caller may not wait. */
  async take(kind: TakerKind, signal: AbortSignal | undefined): Promise<Job | undefined> {
    if (signal?.aborted === true) throw cancelled(signal);
    const mayWait = kind !== "tryTake";
    const taker = { ...deferred<Job | undefined>(), kind, mayWait };
    const abort = (): void => {
      this.#takers.delete(taker);
      taker.reject(cancelled(signal!));
      if (this.#takers.size === 0) this.#round?.abort();
    };
    signal?.addEventListener("abort", abort, { once: true });
    this.#takers.add(taker);
    if (this.#round === undefined) void this.#serve();
    else if ((this.#isIdle && !mayWait) || (this.#waitsForHandlers && kind !== "work")) this.#round.abort();
    try {
      return await taker.promise;
    } finally {
      signal?.removeEventListener("abort", abort);
    }
  }

  /** Called when `work` is done with a job. */
  workedOn(job: Job): void {
    this.#working.delete(job);
    if (this.#waitsForHandlers) this.#round?.abort();
  }

  async #serve(): Promise<void> {
    const outage = new OutageWarning(`The queue ${this.context.keys.name}`, this.context.clock);
    for (let failures = 0; this.#takers.size > 0;) {
      this.#round = new AbortController();
      const { signal } = this.#round;
      try {
        // The wait also lets the calls of one turn share the first read.
        await (failures === 0 ? undefined : delay(this.context.clock, retryDelayMs(failures), signal));
        await this.#takeOrWait(signal);
        failures = 0;
        outage.succeeded();
      } catch (error) {
        if (signal.aborted) continue;
        failures += 1;
        outage.failed(error);
        for (const taker of this.#takers) {
          if (taker.mayWait && (isTemporary(error) || isExhausted(error))) continue;
          this.#takers.delete(taker);
          taker.reject(error);
        }
      }
    }
    this.#round = undefined;
  }

  async #takeOrWait(signal: AbortSignal): Promise<void> {
    // A later call must not be told that the queue is empty by this read.
    const askers = [...this.#takers];
    const takes = Math.min(TAKES_MAX, askers.length);
    const { ready, revision, dueInMs } = await this.#readReady(takes * CANDIDATES, signal);
    if (ready.length > 0) return this.#takeReady(ready, signal);
    if (this.#expectsJob) this.#idle.lost();
    this.#expectsJob = false;
    for (const asker of askers) if (!asker.mayWait && this.#takers.delete(asker)) asker.resolve(undefined);
    if (this.#takers.size === 0 || [...this.#takers].some(({ mayWait }) => !mayWait)) return;
    this.#isIdle = true;
    this.#expectsJob = await this.#idle
      .after(revision, dueInMs, signal)
      .finally(() => (this.#isIdle = false));
  }

  /** Reads the oldest ready jobs, after it has made the abandoned ones ready, and the delayed ones whose time has come. */
  async #readReady(limit: number, signal: AbortSignal): Promise<ReadyJobs> {
    const { client, keys, wallClock } = this.context;
    const first = operation.range(keys.all("ready"), { limit });
    const delayed = operation.range(keys.all("delayed"), { limit: DELAYED_PAGE_JOBS });
    const read = client.txn().then(keys.count("jobs"), first, keys.count("taken"), delayed);
    let answer = await read.commit({ signal });
    try {
      if (await wakeDueJobs(keysRead(answer.results[3]), this.context, signal))
        answer = await read.commit({ signal });
      // Another worker may die meanwhile, and the watch begins only after the last read.
      while (abandonedCount(answer.results) > 0) {
        await returnAbandoned(this.context, signal);
        answer = await read.commit({ signal });
      }
    } catch (error) {
      // A quota may leave no room for the key. The other jobs make room.
      if (!isExhausted(error) || keysRead(answer.results[1]).length === 0) throw error;
    }
    const [next] = keysRead(answer.results[3]);
    const dueInMs = next && keys.delayOf(next).untilMs - wallClock();
    return { ready: keysRead(answer.results[1]), revision: answer.revision, dueInMs };
  }

  /**
   * A job that may have crashed its worker is worked on alone, so that it can't use up the attempts of others. Callers of `take` may hold
   * jobs while they wait for more, so this holds only for `work`.
   */
  async #takeReady(ready: readonly KeyValue[], signal: AbortSignal): Promise<void> {
    const ids = ready.map((key) => this.context.keys.idOf("ready", key)!);
    if ([...this.#takers].some(({ kind }) => kind !== "work")) return this.#takeAmong(ids, false, signal);
    const suspects = new Set(ids.filter((_, at) => ready[at]!.text === CRASH_SUSPECT));
    const allowed = this.#hasBegun("suspect", SUSPECTS_APART_MS)
      ? ids.filter((id) => !suspects.has(id))
      : ids;
    const suspectAt = allowed.findIndex((id) => suspects.has(id));
    if (allowed.length > 0 && !this.#hasBegun(suspectAt === 0 ? "job" : "suspect", ALONE_MS)) {
      const next = suspectAt < 0 ? allowed : allowed.slice(0, Math.max(1, suspectAt));
      return this.#takeAmong(next, suspectAt === 0, signal);
    }
    this.#waitsForHandlers = true;
    await delay(this.context.clock, LOOK_MS, signal).finally(() => (this.#waitsForHandlers = false));
  }

  /** Whether a running handler has begun with such a job less than `withinMs` ago. */
  #hasBegun(kind: "job" | "suspect", withinMs: number): boolean {
    const after = this.context.clock.now() - withinMs;
    return [...this.#working.values()].some(
      ({ isSuspect, since }) => since > after && (isSuspect || kind === "job"),
    );
  }

  async #takeAmong(ids: readonly string[], isSuspect: boolean, signal: AbortSignal): Promise<void> {
    const { client, ttlSeconds } = this.context;
    if (this.#lease?.isAlive !== true) {
      // It is safe to repeat: a lease whose answer was lost has no keys and expires.
      const granted = await client.lease(ttlSeconds, { signal, timeoutMs: ANSWER_MS });
      this.#lease = new WorkerLease(granted, this.context);
    }
    const lease = this.#lease;
    const takes = Math.min(TAKES_MAX, this.#takers.size, ids.length);
    // Each take has candidates of its own.
    const outcomes = await Promise.allSettled(
      ids.slice(0, takes).map((id, take) => {
        const others = ids.filter((_, at) => at > take && at % takes === take).slice(0, CANDIDATES - 1);
        return takeJob([id, ...others], lease, this.context);
      }),
    );
    const jobs = outcomes.flatMap((outcome) => (outcome.status === "fulfilled" ? (outcome.value ?? []) : []));
    for (const job of jobs) this.#handOut(job, isSuspect);
    this.#expectsJob = false;
    if (jobs.length > 0) return this.#idle.won();
    for (const outcome of outcomes) if (outcome.status === "rejected") throw outcome.reason;
    this.#idle.lost();
  }

  #handOut(job: Job, isSuspect: boolean): void {
    const [taker] = this.#takers;
    // Nobody has worked on it, so it is never moved to the dead jobs.
    if (taker === undefined || !job.isHeld) return void job.release();
    this.#takers.delete(taker);
    if (taker.kind === "work") this.#working.set(job, { isSuspect, since: this.context.clock.now() });
    taker.resolve(job);
  }
}
