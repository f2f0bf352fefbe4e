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

/**
 * A read of the ready jobs fetches this many more jobs than the worker wants to take. A read that doesn't get
 * all ready jobs counts as a backlog, and a few surplus jobs should not cause that.
 */
const SPARE_JOBS = 8;
/**
 * After another worker has taken a job first, this worker asks the leader to offer it jobs that no other
 * worker is about to take. It does so for this many rounds of taking jobs, even if it already knows which
 * jobs are ready.
 */
const CONTENDED_ROUNDS = 16;
/** How long a worker pauses when the leader has offered all ready jobs to other workers. */
const ALL_OFFERED_PAUSE_MS = 20;
/**
 * A crash suspect is a job that may have crashed its previous worker. `work` doesn't start a second suspect
 * until the handler of the first has run for this long. The wait is limited, because a handler may need the
 * result of another job.
 */
const SUSPECT_ISOLATION_MS = 60_000;
/**
 * For this long after an outage, jobs whose leases have expired don't count as abandoned. Their workers may
 * be alive, and get time to release the jobs without losing an attempt.
 */
const OUTAGE_GRACE_MS = 5000;

/** The backoff for a job that must wait because an earlier job with the same id has not ended yet. */
const SAME_ID_BACK_OFF = { firstMs: 100, maxMs: 10_000 };

/**
 * The `Queue` method that asks for a job. "work" waits for a job like "take", and later tells the dispatcher
 * when its handler is done.
 */
export type TakeKind = "take" | "tryTake" | "work";

interface TakeRequest extends PromiseWithResolvers<Job | undefined> {
  readonly kind: TakeKind;
  readonly mayWait: boolean;
}

/**
 * Dispatches jobs to the waiting `take`, `tryTake` and `work` calls of one `Queue` object. These calls share
 * reads, a watch and a lease, and are served in order.
 *
 * The dispatcher takes jobs in rounds. To avoid races with other workers, a round normally asks the leader
 * for offers: ready jobs that are offered to this worker alone. It skips that request if it has just read or
 * watched the ready jobs, and no other worker competes for them.
 */
export class JobDispatcher {
  readonly #takeRequests = new Set<TakeRequest>();
  readonly #readyWatch: ReadyWatch;
  #lease: WorkerLease | undefined;
  /** Interrupts the current round of taking or waiting for jobs. `undefined` while no caller wants a job. */
  #roundController: AbortController | undefined;
  #isWaitingForJobs = false;
  /** Whether the last wait ended because a job was ready. */
  #expectsJob = false;
  /**
   * The crash suspects (jobs that may have crashed an earlier worker) that handlers of `work` are running,
   * with their start times.
   */
  readonly #runningSuspects = new Map<Job, number>();
  /**
   * How many of the ready jobs in the last read may have crashed an earlier worker. These jobs precede the
   * other ready jobs.
   */
  #readySuspectCount = 0;
  /**
   * True while the only ready jobs are crash suspects, which must wait because another suspect is running.
   */
  #waitsForSuspect = false;
  readonly #offers: OfferedJobs;
  readonly #batchSize = new TakeBatchSize();
  /**
   * The number of further rounds in which this worker asks the leader for offers, because it has lost a race
   * for a job.
   */
  #contendedRoundsLeft = 0;
  readonly #starvationGuard = new StarvationGuard();
  /** When the cluster was last out of reach. */
  #lastOutageAt = -Infinity;
  /** The end of the grace period after an outage, during which abandoned jobs are not requeued. */
  #graceUntil: number | undefined;

  constructor(private readonly context: QueueContext) {
    const random = (): number => Number(context.randomId() & 0xffffn) / 0x10000;
    this.#readyWatch = new ReadyWatch(context, random, this.#recordOutage);
    this.#offers = new OfferedJobs(context);
  }

  /**
   * Waits for the next job.
   *
   * @returns `undefined` if no job is ready and the caller may not wait.
   */
  async take(kind: TakeKind, signal: AbortSignal | undefined): Promise<Job | undefined> {
    for (;;) {
      const job = await this.#waitForNextJob(kind, signal);
      if (job?.predecessor === undefined || !(await this.#requeueIfPredecessorExists(job, signal)))
        return job;
      this.onJobHandled(job);
    }
  }

  /**
   * Requeues a job if an earlier job with the same id still exists, because the two jobs must neither run at
   * once nor overtake each other.
   *
   * @returns False if the job may start.
   */
  async #requeueIfPredecessorExists(job: Job, signal: AbortSignal | undefined): Promise<boolean> {
    const { client, clock, keys, spans } = this.context;
    const { id, waits: requeueCount } = job.predecessor!;
    const predecessorRead = spans.inBackground(() =>
      client.range(exactly(keys.of("jobs", id)), { countOnly: true, signal }),
    );
    if ((await predecessorRead.catch(() => undefined))?.count === 0) return false;
    const delayMs = backOffMs(SAME_ID_BACK_OFF, requeueCount + 1);
    if (await job.excuse(delayMs)) return true;
    // A quota leaves no space to store the delay, so the worker holds the job for that time.
    void delay(clock, delayMs, job.lost).then(
      () => job.excuse(0),
      () => undefined,
    );
    return true;
  }

  async #waitForNextJob(kind: TakeKind, signal: AbortSignal | undefined): Promise<Job | undefined> {
    if (signal?.aborted === true) {
      if (this.#takeRequests.size === 0) this.#readyWatch.close();
      throw cancelledError(signal);
    }
    // Watch events lag a little. A caller must see the jobs that were ready before its call, so force a read.
    // The loops of `work` need no such guarantee.
    if (kind !== "work" && !(this.#isWaitingForJobs && kind === "take")) this.#readyWatch.invalidate();
    const mayWait = kind !== "tryTake";
    const request = { ...Promise.withResolvers<Job | undefined>(), kind, mayWait };
    const abort = (): void => {
      this.#takeRequests.delete(request);
      request.reject(cancelledError(signal!));
      if (this.#takeRequests.size > 0) return;
      this.#roundController?.abort();
      this.#readyWatch.close();
    };
    signal?.addEventListener("abort", abort, { once: true });
    this.#takeRequests.add(request);
    if (this.#roundController === undefined)
      void this.context.spans.inBackground(() => this.#serveTakeRequests());
    else if ((this.#isWaitingForJobs && !mayWait) || (this.#waitsForSuspect && kind !== "work"))
      this.#roundController.abort();
    try {
      return await request.promise;
    } finally {
      signal?.removeEventListener("abort", abort);
    }
  }

  /**
   * Called when the worker loop (`Queue.work`) has stopped handling a job, whether the job was finished or
   * went back into the queue. Updates the state that decides which job is taken next.
   */
  onJobHandled(job: Job): void {
    if (!job.isFinished) this.#readyWatch.invalidate(); // the requeued job may be the oldest ready job again
    if (job.releasedId !== undefined) this.#starvationGuard.released(job.releasedId);
    if (this.#runningSuspects.delete(job) && this.#waitsForSuspect) this.#roundController?.abort();
  }

  readonly #recordOutage = (): void => void (this.#lastOutageAt = this.context.clock.now());

  async #serveTakeRequests(): Promise<void> {
    const outageWarning = new OutageWarning(`The queue ${this.context.keys.name}`, this.context.clock);
    for (let failureCount = 0; this.#takeRequests.size > 0;) {
      this.#roundController = new AbortController();
      const { signal } = this.#roundController;
      setMaxListeners(0, signal); // each job that is requeued or woken adds a listener
      try {
        // This `await` runs even without a delay. It lets all calls of one event loop turn arrive, so that
        // they share the first read.
        await (failureCount === 0
          ? undefined
          : delay(this.context.clock, retryDelayMs(failureCount), signal));
        await this.#takeOrWait(signal);
        failureCount = 0;
        outageWarning.succeeded();
      } catch (error) {
        this.#readyWatch.invalidate();
        this.#offers.withdraw();
        if (signal.aborted) continue;
        failureCount += 1;
        outageWarning.failed(error);
        if (isTemporary(error)) this.#recordOutage();
        for (const request of this.#takeRequests) {
          if (request.mayWait && (isTemporary(error) || isExhausted(error))) continue;
          this.#takeRequests.delete(request);
          request.reject(error);
        }
      }
    }
    this.#roundController = undefined;
    this.#offers.withdraw();
    this.#readyWatch.markIdle();
  }

  async #takeOrWait(signal: AbortSignal): Promise<void> {
    // Copy the list of waiting calls. Only these may be told that the queue is empty, because the read below
    // may be older than a call that arrives later.
    const requests = [...this.#takeRequests];
    const takeCount = Math.min(this.#batchSize.jobsMax, requests.length);
    const readyJobsView =
      this.#readyWatch.cachedJobs() ?? (await this.#readReady(2 * takeCount + SPARE_JOBS, signal));
    if (readyJobsView !== "backlog" && "pausedAt" in readyJobsView)
      return this.#waitWhilePaused(readyJobsView.pausedAt, requests, signal);
    const msUntilNextSuspect = this.#msUntilNextSuspect();
    const ready = readyJobsView === "backlog" ? [] : readyJobsView.ready;
    const reorderedJobs =
      readyJobsView === "backlog" || ready.length > 0
        ? await this.#reorderAgainstStarvation(ready, takeCount + SPARE_JOBS, signal)
        : undefined;
    let takeableJobs = this.#filterTakeable(reorderedJobs ?? ready, msUntilNextSuspect > 0);
    if (reorderedJobs === undefined && this.#needsOffers(readyJobsView, takeableJobs.length)) {
      await this.#ensureLease(signal); // get the lease first, because offers expire quickly
      const needsOldest = readyJobsView !== "backlog" || this.#readySuspectCount > 0;
      const query = {
        count: takeCount,
        needsOldest,
        takesSuspects: this.#hasTakeCaller || msUntilNextSuspect <= 0,
      };
      const offeredJobs = await this.#offers.requestOffers(query, signal);
      if (offeredJobs === "all offered") return this.#backOffForOthers(signal);
      const takeableOfferedJobs = this.#filterTakeable(offeredJobs, msUntilNextSuspect > 0);
      if (takeableOfferedJobs.length > 0) takeableJobs = takeableOfferedJobs;
    }
    if (takeableJobs.length > 0) return this.#takeAmong(takeableJobs, signal);
    if (readyJobsView === "backlog") return this.#readyWatch.invalidate();
    const { dueInMs } = readyJobsView;
    this.#offers.withdraw();
    if (this.#expectsJob) this.#readyWatch.recordLostRace();
    this.#expectsJob = false;
    if (!this.#resolveTryTakes(requests)) return;
    this.#isWaitingForJobs = true;
    this.#waitsForSuspect = ready.length > 0;
    const waitMs = this.#waitsForSuspect ? Math.min(dueInMs, msUntilNextSuspect) : dueInMs;
    // Get the lease now, so that the next job doesn't have to wait for it. A failure is ignored here, because
    // taking the next job will report it.
    this.context.markers.keepReady();
    using _leaseUse = (await this.#ensureLease(signal).catch(() => undefined))?.use();
    this.#expectsJob = await this.#readyWatch
      .wait({ ...readyJobsView, dueInMs: waitMs }, signal)
      .finally(() => (this.#isWaitingForJobs = this.#waitsForSuspect = false));
  }

  /**
   * Tells the callers of `tryTake` that there is no job.
   *
   * @returns Whether callers are left, and all of them may wait.
   */
  #resolveTryTakes(requests: readonly TakeRequest[]): boolean {
    for (const request of requests)
      if (!request.mayWait && this.#takeRequests.delete(request)) request.resolve(undefined);
    return this.#takeRequests.size > 0 && this.#takeRequests.values().every(({ mayWait }) => mayWait);
  }

  /**
   * Waits until the queue is resumed. Jobs that are added meanwhile cause no load on this worker, because it
   * watches only the key that marks the queue as paused.
   */
  async #waitWhilePaused(
    pausedRevision: number,
    requests: readonly TakeRequest[],
    signal: AbortSignal,
  ): Promise<void> {
    this.#readyWatch.close();
    this.#readyWatch.invalidate();
    this.#offers.withdraw();
    this.#expectsJob = false;
    if (!this.#resolveTryTakes(requests)) return;
    this.#isWaitingForJobs = true;
    await waitForResume(pausedRevision, this.context, signal).finally(() => (this.#isWaitingForJobs = false));
  }

  #needsOffers(readyJobsView: ReadyJobs | "backlog", takeableCount: number): boolean {
    if (readyJobsView === "backlog") return true;
    // With a backlog, several workers may get in each other's way although this one has lost no race. So
    // request offers anyway.
    if (!readyJobsView.isComplete && !this.#hasTakeCaller) return takeableCount > 0;
    return this.#contendedRoundsLeft > 0 && takeableCount > 1;
  }

  #backOffForOthers(signal: AbortSignal): Promise<void> {
    this.#contendedRoundsLeft = CONTENDED_ROUNDS;
    this.#expectsJob = false;
    this.#readyWatch.recordLostRace();
    return delay(this.context.clock, ALL_OFFERED_PAUSE_MS, signal);
  }

  /**
   * Reads the oldest ready jobs. Before that, it requeues the abandoned jobs and the delayed jobs that are
   * due.
   */
  async #readReady(limit: number, signal: AbortSignal): Promise<ReadyJobs | { readonly pausedAt: number }> {
    const { clock, keys, wallClock } = this.context;
    let response = await this.#readQueueState(limit, signal);
    if (rangeCount(response.results[5]) > 0) return { pausedAt: response.revision };
    try {
      if (await wakeDueJobs(keysRead(response.results[3]), this.context, signal))
        response = await this.#readQueueState(limit, signal);
      // Repeat until no job is abandoned: another worker may die meanwhile, and the watch begins only after
      // the last read.
      const nestedCount = (): number => keys.nestedCountOf(toReadResult(response.results[4]));
      while (this.#shouldRequeueAbandoned(countAbandoned(response.results) - nestedCount())) {
        await requeueAbandonedJobs(nestedCount() > 0, this.context, signal);
        response = await this.#readQueueState(limit, signal);
      }
    } catch (error) {
      // A full quota may prevent the requeueing of a job. If other jobs are ready, ignore the error:
      // finishing them frees space.
      if (!isExhausted(error) || keysRead(response.results[1]).length === 0) throw error;
    }
    const [firstDelayedKey] = keysRead(response.results[3]);
    const dueInMs = Math.min(
      firstDelayedKey === undefined ? Infinity : keys.delayOf(firstDelayedKey).untilMs - wallClock(),
      (this.#graceUntil ?? Infinity) - clock.now(),
    );
    const ready = keysRead(response.results[1]).map((key) => keys.readyJobOf(key));
    const readyJobs = {
      ready,
      isComplete: ready.length === rangeCount(response.results[1]),
      revision: response.revision,
      dueInMs,
    };
    this.#readyWatch.update(readyJobs);
    return readyJobs;
  }

  /**
   * Prevents starvation. Jobs are taken oldest first, and a released job returns to its old position. So a
   * job that is released again and again would block all newer jobs. In that case this method reads jobs from
   * further back in the queue, where `StarvationGuard` points, and puts them in front of `ready`.
   *
   * @returns The jobs in their new order, or `undefined` if the oldest jobs stay first.
   */
  async #reorderAgainstStarvation(
    ready: readonly ReadyJob[],
    limit: number,
    signal: AbortSignal,
  ): Promise<readonly ReadyJob[] | undefined> {
    const { client, keys } = this.context;
    for (let cursorId; (cursorId = this.#starvationGuard.nextCursor()) !== undefined;) {
      const rangeAfterCursor = between(keys.of("ready", `${cursorId}\0`), keys.all("ready").end!);
      const { keyValues } = await client.range(rangeAfterCursor, { limit, signal });
      if (keyValues.length === 0) continue;
      const preferredJobs = keyValues.map((key) => keys.readyJobOf(key));
      const ids = new Set(preferredJobs.map(({ id }) => id));
      // Close the watch, because its cache may lag: it could report these jobs as ready after they have been
      // taken.
      this.#readyWatch.close();
      return [...preferredJobs, ...ready.filter(({ id }) => !ids.has(id))];
    }
    return undefined;
  }

  /**
   * Reads the state of the queue. Crash suspects (jobs that may have crashed an earlier worker) may have to
   * wait. So if the read returns only such jobs, it is repeated with a higher limit, to find the ready jobs
   * behind them.
   */
  async #readQueueState(limit: number, signal: AbortSignal): Promise<TransactionResult> {
    const { client, clock, keys, ttlSeconds } = this.context;
    const readDelayed = operation.range(keys.delays, { limit: DELAYED_PAGE_JOBS });
    for (;;) {
      const jobsMax = limit + 2 * this.#readySuspectCount;
      const readReady = operation.range(keys.all("ready"), { limit: jobsMax });
      const sentAt = clock.now();
      const response = await client
        .txn()
        .then(
          keys.count("jobs"),
          readReady,
          keys.count("taken"),
          readDelayed,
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
   * Returns whether abandoned jobs should be requeued now. If this worker has seen an outage, the other
   * workers have probably lost their leases too. They get a grace period to release their jobs, so that those
   * jobs aren't suspected of having crashed a worker.
   */
  #shouldRequeueAbandoned(abandonedCount: number): boolean {
    const now = this.context.clock.now();
    if (now - this.#lastOutageAt < OUTAGE_GRACE_MS) this.#graceUntil ??= now + OUTAGE_GRACE_MS;
    if (abandonedCount > 0 && now < (this.#graceUntil ?? now)) return false;
    this.#graceUntil = undefined;
    return abandonedCount > 0;
  }

  /**
   * Returns the jobs that may be taken. Crash suspects (jobs that may have crashed a worker) run one at a
   * time. Otherwise one suspect's crashes would also use up the attempts of another. Only `work` follows this
   * rule, because callers of `take` may hold jobs while they wait for more.
   */
  #filterTakeable(ready: readonly ReadyJob[], isSuspectRunning: boolean): ReadyJob[] {
    const hasTakeCaller = this.#hasTakeCaller;
    const nextSuspect = isSuspectRunning ? undefined : ready.find(isSuspect);
    return ready.filter((job) => hasTakeCaller || !isSuspect(job) || job === nextSuspect);
  }

  /** True if a caller of `take` or `tryTake` waits. */
  get #hasTakeCaller(): boolean {
    return this.#takeRequests.values().some(({ kind }) => kind !== "work");
  }

  /** Returns the time until `work` may start another job that is suspected of crashing workers. */
  #msUntilNextSuspect(): number {
    return (
      maxOf([-Infinity, ...this.#runningSuspects.values()]) + SUSPECT_ISOLATION_MS - this.context.clock.now()
    );
  }

  async #ensureLease(signal: AbortSignal): Promise<WorkerLease> {
    if (this.#lease?.isAlive === true) return this.#lease;
    // The grant is safe to repeat: a lease whose response was lost has no keys and expires.
    const grantedLease = await this.context.client.lease(this.context.ttlSeconds, {
      signal,
      ...stepOptions(),
    });
    grantedLease.lost.addEventListener("abort", this.#recordOutage);
    return (this.#lease = new WorkerLease(grantedLease, this.context));
  }

  async #takeAmong(ready: readonly ReadyJob[], signal: AbortSignal): Promise<void> {
    const lease = await this.#ensureLease(signal);
    await untilAborted(
      this.context.looseEnds.add(() => this.#takeWithLease(lease, ready)),
      lease.over,
    ).catch((error: unknown) => {
      if (!lease.over.aborted) throw error;
    });
  }

  async #takeWithLease(lease: WorkerLease, ready: readonly ReadyJob[]): Promise<void> {
    if (this.#takeRequests.size === 0) return;
    using _leaseUse = lease.use();
    const jobs = this.#batchSize.selectFitting(
      ready.slice(0, Math.min(this.#batchSize.jobsMax, this.#takeRequests.size)),
    );
    const outcomes = await Promise.all(jobs.map((job) => takeJob(job, lease, this.context)));
    const isPaused = outcomes.some((outcome) => outcome.isPaused);
    const noLongerReady = jobs.filter((_, index) => outcomes[index]!.isNoLongerReady);
    const takenJobs = outcomes.flatMap(({ job }) => job ?? []);
    this.#readyWatch.forget(noLongerReady);
    this.#offers.forget(noLongerReady);
    this.#batchSize.recordSizes(takenJobs.map(({ value }) => value.length));
    this.#contendedRoundsLeft =
      takenJobs.length < noLongerReady.length ? CONTENDED_ROUNDS : Math.max(0, this.#contendedRoundsLeft - 1);
    if (isPaused || outcomes.some(({ wasResponseLost }) => wasResponseLost)) this.#readyWatch.invalidate();
    for (const job of takenJobs) this.#handOut(job);
    this.#expectsJob = false;
    if (takenJobs.length > 0) return this.#readyWatch.recordWonRace();
    for (const outcome of outcomes) if ("error" in outcome) throw outcome.error;
    if (!isPaused) this.#readyWatch.recordLostRace();
  }

  #handOut(job: Job): void {
    const [request] = this.#takeRequests;
    if (request === undefined || !job.isHeld) return void job.excuse(0);
    this.#takeRequests.delete(request);
    if (request.kind === "work" && job.isSuspect) this.#runningSuspects.set(job, this.context.clock.now());
    job.handOut();
    request.resolve(job);
  }
}

function isSuspect({ mark }: ReadyJob): boolean {
  return mark === CRASH_SUSPECT;
}
