import { setMaxListeners } from "node:events";
import { backOffMs, maxOf } from "@quorate/base";
import { cancelledError } from "../errors";
import { untilAborted } from "../calls/abort";
import { OutageWarning } from "../calls/outage-warning";
import { isExhausted } from "../calls/refusals";
import { delay, isTemporary } from "../calls/retry-with-backoff";
import { operation } from "../kv/transaction";
import { retryDelayMs, stepOptions } from "../policy/retries";
import { between, exactly } from "../values/key-range";
import type { TransactionResult } from "../values/results";
import { countAbandoned, requeueAbandonedJobs } from "./abandoned-jobs";
import { DELAYED_PAGE_JOBS, wakeDueJobs } from "./delayed-jobs";
import type { Job } from "./job";
import { OfferedJobs } from "./offered-jobs";
import { waitForResume } from "./pause-watch";
import type { QueueContext } from "./queue-context";
import {
  rangeCount,
  CRASH_SUSPECT,
  toReadResult,
  keysRead,
  rangeOperation,
  type ReadyJob,
} from "./queue-keys";
import { ReadyWatch, type ReadyJobs } from "./ready-watch";
import { StarvationGuard } from "./starvation-guard";
import { TakeBatchSize } from "./take-batch-size";
import { takeJob } from "./take-job";
import { WorkerLease } from "./worker-lease";

/** A read fetches this many more jobs than a round needs, so that a few more don't look like a backlog. */
const SPARE_JOBS = 8;
/**
 * After losing a job to another worker, a worker requests offers for this many rounds, even if it knows the
 * ready jobs.
 */
const CONTENDED_ROUNDS = 16;
/** The pause while all ready jobs are offered to others. */
const ALL_OFFERED_PAUSE_MS = 20;
/**
 * A suspect is a job that may have crashed its worker. `work` begins no second suspect until the handler of
 * the first has run so long. The wait must end, because a handler may need the result of another job.
 */
const SUSPECT_ISOLATION_MS = 60_000;
/**
 * The grace period after an outage, in which other workers can give their attempts back before their jobs
 * count as abandoned.
 */
const OUTAGE_GRACE_MS = 5000;

/** The delays of a job whose predecessor with the same id has not ended yet. */
const SUCCESSOR_BACK_OFF = { firstMs: 100, maxMs: 10_000 };

/**
 * The kind of call that waits for a job. "work" waits like "take", and also reports when its handler is done.
 */
export type TakeKind = "take" | "tryTake" | "work";

interface TakeRequest extends PromiseWithResolvers<Job | undefined> {
  readonly kind: TakeKind;
  readonly mayWait: boolean;
}

/**
 * Dispatches jobs to the calls of one queue object that wait for one. They share reads, a watch and a lease,
 * and are served in order.
 *
 * Each round takes jobs that the leader has offered to this worker alone. A worker that has just read or
 * watched the ready jobs skips that request, as long as no other worker competes with it.
 */
export class JobDispatcher {
  readonly #requests = new Set<TakeRequest>();
  readonly #watch: ReadyWatch;
  #lease: WorkerLease | undefined;
  /** Interrupts the present round. `undefined` while nobody wants a job. */
  #round: AbortController | undefined;
  #isIdle = false;
  /** Whether the last wait ended because a job was ready. */
  #expectsJob = false;
  /** The crash suspects that handlers of `work` are running, with their start times. */
  readonly #suspects = new Map<Job, number>();
  /** How many crash suspects the last read found. They precede the other ready jobs. */
  #readySuspectCount = 0;
  #waitsForSuspect = false;
  readonly #offers: OfferedJobs;
  readonly #batchSize = new TakeBatchSize();
  #contendedRoundsLeft = 0;
  readonly #starvationGuard = new StarvationGuard();
  /** When the cluster was last out of reach. */
  #outageAt = -Infinity;
  /** The end of the grace period after an outage, during which abandoned jobs are not requeued. */
  #graceUntil: number | undefined;

  constructor(private readonly context: QueueContext) {
    const random = (): number => Number(context.randomId() & 0xffffn) / 0x10000;
    this.#watch = new ReadyWatch(context, random, this.#recordOutage);
    this.#offers = new OfferedJobs(context);
  }

  /**
   * Waits for the next job.
   *
   * @returns `undefined` if no job is ready and the caller may not wait.
   */
  async take(kind: TakeKind, signal: AbortSignal | undefined): Promise<Job | undefined> {
    for (;;) {
      const job = await this.#next(kind, signal);
      if (job?.predecessor === undefined || !(await this.#requeueIfPredecessorExists(job, signal)))
        return job;
      this.onJobHandled(job);
    }
  }

  /**
   * Requeues a job whose predecessor with the same id still exists, because the two must neither run at once
   * nor overtake each other. Returns false if the job may start.
   *
   * @returns False if the job may begin.
   */
  async #requeueIfPredecessorExists(job: Job, signal: AbortSignal | undefined): Promise<boolean> {
    const { client, clock, keys, spans } = this.context;
    const { id, waits } = job.predecessor!;
    const read = spans.inBackground(() =>
      client.range(exactly(keys.of("jobs", id)), { countOnly: true, signal }),
    );
    if ((await read.catch(() => undefined))?.count === 0) return false;
    const delayMs = backOffMs(SUCCESSOR_BACK_OFF, waits + 1);
    if (await job.excuse(delayMs)) return true;
    // A quota leaves no space to store the delay, so the worker holds the job for that time.
    void delay(clock, delayMs, job.lost).then(
      () => job.excuse(0),
      () => undefined,
    );
    return true;
  }

  async #next(kind: TakeKind, signal: AbortSignal | undefined): Promise<Job | undefined> {
    if (signal?.aborted === true) {
      if (this.#requests.size === 0) this.#watch.close();
      throw cancelledError(signal);
    }
    // Watch events lag a little. A caller must see the jobs that were ready before its call, so force a read.
    // The loops of `work` need no such guarantee.
    if (kind !== "work" && !(this.#isIdle && kind === "take")) this.#watch.invalidate();
    const mayWait = kind !== "tryTake";
    const request = { ...Promise.withResolvers<Job | undefined>(), kind, mayWait };
    const abort = (): void => {
      this.#requests.delete(request);
      request.reject(cancelledError(signal!));
      if (this.#requests.size > 0) return;
      this.#round?.abort();
      this.#watch.close();
    };
    signal?.addEventListener("abort", abort, { once: true });
    this.#requests.add(request);
    if (this.#round === undefined) void this.context.spans.inBackground(() => this.#serve());
    else if ((this.#isIdle && !mayWait) || (this.#waitsForSuspect && kind !== "work")) this.#round.abort();
    try {
      return await request.promise;
    } finally {
      signal?.removeEventListener("abort", abort);
    }
  }

  /** Called when `work` is done with a job. */
  onJobHandled(job: Job): void {
    if (!job.isFinished) this.#watch.invalidate(); // it may be the oldest again
    if (job.releasedId !== undefined) this.#starvationGuard.released(job.releasedId);
    if (this.#suspects.delete(job) && this.#waitsForSuspect) this.#round?.abort();
  }

  readonly #recordOutage = (): void => void (this.#outageAt = this.context.clock.now());

  async #serve(): Promise<void> {
    const outage = new OutageWarning(`The queue ${this.context.keys.name}`, this.context.clock);
    for (let failures = 0; this.#requests.size > 0;) {
      this.#round = new AbortController();
      const { signal } = this.#round;
      setMaxListeners(0, signal); // each job that is requeued or woken adds a listener
      try {
        // The `await` also lets the calls of one event loop turn share the first read.
        await (failures === 0 ? undefined : delay(this.context.clock, retryDelayMs(failures), signal));
        await this.#takeOrWait(signal);
        failures = 0;
        outage.succeeded();
      } catch (error) {
        this.#watch.invalidate();
        this.#offers.withdraw();
        if (signal.aborted) continue;
        failures += 1;
        outage.failed(error);
        if (isTemporary(error)) this.#recordOutage();
        for (const request of this.#requests) {
          if (request.mayWait && (isTemporary(error) || isExhausted(error))) continue;
          this.#requests.delete(request);
          request.reject(error);
        }
      }
    }
    this.#round = undefined;
    this.#offers.withdraw();
    this.#watch.markIdle();
  }

  async #takeOrWait(signal: AbortSignal): Promise<void> {
    // A later call must not be told that the queue is empty by this read.
    const requests = [...this.#requests];
    const takeCount = Math.min(this.#batchSize.jobsMax, requests.length);
    const view = this.#watch.cachedJobs() ?? (await this.#readReady(2 * takeCount + SPARE_JOBS, signal));
    if (view !== "backlog" && "pausedAt" in view)
      return this.#waitWhilePaused(view.pausedAt, requests, signal);
    const msUntilNextSuspect = this.#msUntilNextSuspect();
    const ready = view === "backlog" ? [] : view.ready;
    const reordered =
      view === "backlog" || ready.length > 0
        ? await this.#reorderAgainstStarvation(ready, takeCount + SPARE_JOBS, signal)
        : undefined;
    let allowed = this.#filterTakeable(reordered ?? ready, msUntilNextSuspect > 0);
    if (reordered === undefined && this.#needsOffers(view, allowed.length)) {
      await this.#ensureLease(signal); // get the lease first, because offers expire quickly
      const needsOldest = view !== "backlog" || this.#readySuspectCount > 0;
      const query = {
        count: takeCount,
        needsOldest,
        takesSuspects: this.#hasDirectTake || msUntilNextSuspect <= 0,
      };
      const offered = await this.#offers.requestOffers(query, signal);
      if (offered === "all offered") return this.#backOffForOthers(signal);
      const offeredAllowed = this.#filterTakeable(offered, msUntilNextSuspect > 0);
      if (offeredAllowed.length > 0) allowed = offeredAllowed;
    }
    if (allowed.length > 0) return this.#takeAmong(allowed, signal);
    if (view === "backlog") return this.#watch.invalidate();
    const { dueInMs } = view;
    this.#offers.withdraw();
    if (this.#expectsJob) this.#watch.recordLostRace();
    this.#expectsJob = false;
    if (!this.#resolveTryTakes(requests)) return;
    this.#isIdle = true;
    this.#waitsForSuspect = ready.length > 0;
    const waitMs = this.#waitsForSuspect ? Math.min(dueInMs, msUntilNextSuspect) : dueInMs;
    // The next job shouldn't wait for a lease. If none is granted now, its take tells why.
    this.context.markers.keepReady();
    using _leaseUse = (await this.#ensureLease(signal).catch(() => undefined))?.use();
    this.#expectsJob = await this.#watch
      .wait({ ...view, dueInMs: waitMs }, signal)
      .finally(() => (this.#isIdle = this.#waitsForSuspect = false));
  }

  /**
   * Tells the callers of `tryTake` that there is no job.
   *
   * @returns Whether callers are left, and all of them may wait.
   */
  #resolveTryTakes(requests: readonly TakeRequest[]): boolean {
    for (const request of requests)
      if (!request.mayWait && this.#requests.delete(request)) request.resolve(undefined);
    return this.#requests.size > 0 && this.#requests.values().every(({ mayWait }) => mayWait);
  }

  /**
   * Waits until the queue is resumed. Jobs that are added meanwhile cost this worker nothing, because it
   * watches only the pause key.
   */
  async #waitWhilePaused(
    pausedAt: number,
    requests: readonly TakeRequest[],
    signal: AbortSignal,
  ): Promise<void> {
    this.#watch.close();
    this.#watch.invalidate();
    this.#offers.withdraw();
    this.#expectsJob = false;
    if (!this.#resolveTryTakes(requests)) return;
    this.#isIdle = true;
    await waitForResume(pausedAt, this.context, signal).finally(() => (this.#isIdle = false));
  }

  #needsOffers(view: ReadyJobs | "backlog", jobs: number): boolean {
    if (view === "backlog") return true;
    // With a backlog, other workers may alternate with this one without it ever losing a race.
    if (!view.isComplete && !this.#hasDirectTake) return jobs > 0;
    return this.#contendedRoundsLeft > 0 && jobs > 1;
  }

  #backOffForOthers(signal: AbortSignal): Promise<void> {
    this.#contendedRoundsLeft = CONTENDED_ROUNDS;
    this.#expectsJob = false;
    this.#watch.recordLostRace();
    return delay(this.context.clock, ALL_OFFERED_PAUSE_MS, signal);
  }

  /**
   * Reads the oldest ready jobs, after it has made the abandoned ones ready, and the delayed ones whose time
   * has come.
   */
  async #readReady(limit: number, signal: AbortSignal): Promise<ReadyJobs | { readonly pausedAt: number }> {
    const { clock, keys, wallClock } = this.context;
    let response = await this.#read(limit, signal);
    if (rangeCount(response.results[5]) > 0) return { pausedAt: response.revision };
    try {
      if (await wakeDueJobs(keysRead(response.results[3]), this.context, signal))
        response = await this.#read(limit, signal);
      // Another worker may die meanwhile, and the watch begins only after the last read.
      const nestedCount = (): number => keys.nestedCountOf(toReadResult(response.results[4]));
      while (this.#shouldRequeueAbandoned(countAbandoned(response.results) - nestedCount())) {
        await requeueAbandonedJobs(nestedCount() > 0, this.context, signal);
        response = await this.#read(limit, signal);
      }
    } catch (error) {
      // A quota may leave no space for the key in `ready`. Finishing the other jobs frees space.
      if (!isExhausted(error) || keysRead(response.results[1]).length === 0) throw error;
    }
    const [next] = keysRead(response.results[3]);
    const dueInMs = Math.min(
      next === undefined ? Infinity : keys.delayOf(next).untilMs - wallClock(),
      (this.#graceUntil ?? Infinity) - clock.now(),
    );
    const ready = keysRead(response.results[1]).map((key) => keys.readyJobOf(key));
    const read = {
      ready,
      isComplete: ready.length === rangeCount(response.results[1]),
      revision: response.revision,
      dueInMs,
    };
    this.#watch.update(read);
    return read;
  }

  /**
   * Puts the jobs that the starvation guard prefers in front of `ready`. Returns `undefined` if the oldest
   * jobs are next.
   *
   * @returns `undefined` if it is the turn of the oldest ones.
   */
  async #reorderAgainstStarvation(
    ready: readonly ReadyJob[],
    limit: number,
    signal: AbortSignal,
  ): Promise<readonly ReadyJob[] | undefined> {
    const { client, keys } = this.context;
    for (let after; (after = this.#starvationGuard.nextCursor()) !== undefined;) {
      const rangeAfterCursor = between(keys.of("ready", `${after}\0`), keys.all("ready").end!);
      const { keyValues } = await client.range(rangeAfterCursor, { limit, signal });
      if (keyValues.length === 0) continue;
      const preferred = keyValues.map((key) => keys.readyJobOf(key));
      const ids = new Set(preferred.map(({ id }) => id));
      this.#watch.close(); // the watch may learn of these jobs only after they are taken
      return [...preferred, ...ready.filter(({ id }) => !ids.has(id))];
    }
    return undefined;
  }

  /**
   * Reads the state of the queue. While it finds only crash suspects it reads more, so that they hide no
   * other job.
   */
  async #read(limit: number, signal: AbortSignal): Promise<TransactionResult> {
    const { client, clock, keys, ttlSeconds } = this.context;
    const delayed = operation.range(keys.delays, { limit: DELAYED_PAGE_JOBS });
    for (;;) {
      const jobsMax = limit + 2 * this.#readySuspectCount;
      const first = operation.range(keys.all("ready"), { limit: jobsMax });
      const sentAt = clock.now();
      const response = await client
        .txn()
        .then(
          keys.count("jobs"),
          first,
          keys.count("taken"),
          delayed,
          rangeOperation(keys.nested),
          keys.readPause,
        )
        .commit({ signal });
      if (clock.now() - sentAt > (ttlSeconds * 1000) / 2) this.#recordOutage();
      this.#readySuspectCount = keysRead(response.results[1]).filter(
        ({ text }) => text === CRASH_SUSPECT,
      ).length;
      if (this.#readySuspectCount < jobsMax) return response;
    }
  }

  /**
   * Returns whether abandoned jobs should be requeued now. An outage that this worker has seen has probably
   * cost the other workers their leases too, so they get a grace period, and their jobs don't become crash
   * suspects.
   */
  #shouldRequeueAbandoned(abandoned: number): boolean {
    const now = this.context.clock.now();
    if (now - this.#outageAt < OUTAGE_GRACE_MS) this.#graceUntil ??= now + OUTAGE_GRACE_MS;
    if (abandoned > 0 && now < (this.#graceUntil ?? now)) return false;
    this.#graceUntil = undefined;
    return abandoned > 0;
  }

  /**
   * Returns the jobs that may be taken. If two suspects ran side by side, one could use up all attempts of
   * the other. Callers of `take` may hold jobs while they wait for more, so only `work` keeps suspects apart.
   */
  #filterTakeable(ready: readonly ReadyJob[], hasSuspect: boolean): ReadyJob[] {
    const hasDirectTake = this.#hasDirectTake;
    const nextSuspect = hasSuspect ? undefined : ready.find(isSuspect);
    return ready.filter((job) => hasDirectTake || !isSuspect(job) || job === nextSuspect);
  }

  /** True if a caller of `take` or `tryTake` waits. */
  get #hasDirectTake(): boolean {
    return this.#requests.values().some(({ kind }) => kind !== "work");
  }

  /** Returns the time until `work` may begin another suspect. */
  #msUntilNextSuspect(): number {
    return maxOf([-Infinity, ...this.#suspects.values()]) + SUSPECT_ISOLATION_MS - this.context.clock.now();
  }

  async #ensureLease(signal: AbortSignal): Promise<WorkerLease> {
    if (this.#lease?.isAlive === true) return this.#lease;
    // It is safe to repeat: a lease whose response was lost has no keys and expires.
    const granted = await this.context.client.lease(this.context.ttlSeconds, { signal, ...stepOptions() });
    granted.lost.addEventListener("abort", this.#recordOutage);
    return (this.#lease = new WorkerLease(granted, this.context));
  }

  async #takeAmong(ready: readonly ReadyJob[], signal: AbortSignal): Promise<void> {
    const lease = await this.#ensureLease(signal);
    await untilAborted(
      this.context.looseEnds.add(() => this.#takeWith(lease, ready)),
      lease.over,
    ).catch((error: unknown) => {
      if (!lease.over.aborted) throw error;
    });
  }

  async #takeWith(lease: WorkerLease, ready: readonly ReadyJob[]): Promise<void> {
    if (this.#requests.size === 0) return;
    using _use = lease.use();
    const jobs = this.#batchSize.selectFitting(
      ready.slice(0, Math.min(this.#batchSize.jobsMax, this.#requests.size)),
    );
    const outcomes = await Promise.all(jobs.map((job) => takeJob(job, lease, this.context)));
    const isPaused = outcomes.some((outcome) => outcome.isPaused);
    const noLongerReady = jobs.filter((_, index) => outcomes[index]!.isNoLongerReady);
    const takenJobs = outcomes.flatMap(({ job }) => job ?? []);
    this.#watch.forget(noLongerReady);
    this.#offers.forget(noLongerReady);
    this.#batchSize.recordSizes(takenJobs.map(({ value }) => value.length));
    this.#contendedRoundsLeft =
      takenJobs.length < noLongerReady.length ? CONTENDED_ROUNDS : Math.max(0, this.#contendedRoundsLeft - 1);
    if (isPaused || outcomes.some(({ wasResponseLost: wasLost }) => wasLost)) this.#watch.invalidate();
    for (const job of takenJobs) this.#handOut(job);
    this.#expectsJob = false;
    if (takenJobs.length > 0) return this.#watch.recordWonRace();
    for (const outcome of outcomes) if ("error" in outcome) throw outcome.error;
    if (!isPaused) this.#watch.recordLostRace();
  }

  #handOut(job: Job): void {
    const [request] = this.#requests;
    if (request === undefined || !job.isHeld) return void job.excuse(0);
    this.#requests.delete(request);
    if (request.kind === "work" && job.isSuspect) this.#suspects.set(job, this.context.clock.now());
    job.handOut();
    request.resolve(job);
  }
}

function isSuspect({ mark }: ReadyJob): boolean {
  return mark === CRASH_SUSPECT;
}
