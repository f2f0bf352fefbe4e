/**
 * Lets a worker wait until a job may be ready, and tracks which jobs are ready.
 *
 * When the worker finds nothing to take, this class opens a watch, and keeps a cache of the ready jobs up to
 * date from its events. So a worker that keeps up takes each new job without a read. With a backlog the
 * events would be useless work, so the watch is closed. The worker then asks the leader which jobs to take,
 * and reads the queue only now and then.
 *
 * All idle workers see each new job. To avoid a thundering herd, each first waits for a random jitter. If
 * another worker takes the job during that time, it keeps waiting. The jitter starts at 0, grows when the
 * worker loses a race for a job, and shrinks when it gets a job.
 */
import { systemScheduler, type Timer } from "@quorate/base";
import { WatchCompactedError, type WatchEvent } from "../watch/watch";
import type { QueueContext } from "./queue-context";
import type { ReadyJob } from "./queue-keys";

/** A worker's view of the ready jobs. */
export interface ReadyJobs {
  /** The oldest ready jobs. */
  readonly ready: readonly ReadyJob[];
  /** False if more jobs are ready than `ready` holds. */
  readonly isComplete: boolean;
  readonly revision: number;
  /**
   * The time until the queue must be read again, because a delayed job becomes due or a job will count as
   * abandoned. May be `Infinity`.
   */
  readonly dueInMs: number;
}

const JITTER_MS_MIN = 16;
const JITTER_MS_MAX = 1000;
/**
 * When a key in `taken` is deleted, another worker's lease may have expired. So this worker checks for
 * abandoned jobs within this time. It picks a random moment in the second half.
 */
const ABANDONED_CHECK_MS = 1000;
/**
 * The longest timer for a delayed job. The wall clock may jump and timers don't, so a long delay is rechecked
 * after this time.
 */
const DELAY_RECHECK_MS = 60_000;
/** More ready jobs than this count as a backlog, and close the watch. */
const BACKLOG_JOBS = 256;
/**
 * With a backlog there is no watch, so a worker polls for abandoned and newly delayed jobs at this interval.
 * The interval leaves time to requeue an abandoned job within {@link ABANDONED_CHECK_MS}.
 */
const BACKLOG_READ_MS = ABANDONED_CHECK_MS / 2;
/** How long the watch stays open while no caller wants a job. */
const IDLE_CLOSE_MS = 10_000;

export class ReadyWatch {
  #watchController: AbortController | undefined;
  #readyJobsById = new Map<string, ReadyJob>();
  /**
   * The revision that the cache of ready jobs reflects: that of the last read, or of a later watch event in
   * `ready`.
   */
  #revision = 0;
  /**
   * The revision of the last read. Watch events up to this revision are ignored, because that read includes
   * them.
   */
  #readRevision = 0;
  /** True if the queue must be read again, because the watch events may not show everything. */
  #needsRead = true;
  /** True while no fan-out serves the watch. */
  #isInterrupted = false;
  #scheduledRead: { readonly at: number; readonly timer: Timer } | undefined;
  /**
   * Until this time, a worker without a watch assumes that jobs are still ready, and doesn't read the queue.
   */
  #backlogUntil = -Infinity;
  #idleTimer: Timer | undefined;
  #waiter: Waiter | undefined;
  #jitterMs = 0;

  constructor(
    private readonly context: QueueContext,
    private readonly random: () => number,
    private readonly onInterrupted: () => void,
  ) {}

  /**
   * Returns the cached ready jobs.
   *
   * @returns `undefined` if the worker must read the ready jobs, and then call {@link update}. "backlog" if
   *   the worker only knows that jobs were ready a moment ago.
   */
  cachedJobs(): ReadyJobs | "backlog" | undefined {
    this.#idleTimer?.cancel();
    const needsRead = this.#needsRead;
    this.#needsRead = false;
    if (needsRead) return undefined;
    if (this.#watchController === undefined)
      return this.context.clock.now() < this.#backlogUntil ? "backlog" : undefined;
    if (this.#isInterrupted) return undefined;
    const ready = [...this.#readyJobsById.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
    return { ready, isComplete: true, revision: this.#revision, dueInMs: Infinity };
  }

  /** Invalidates the cache, so that the worker reads the queue before it next takes a job. */
  invalidate(): void {
    this.#needsRead = true;
  }

  /** Updates the cache with the result of a read. */
  update(readResult: ReadyJobs): void {
    if (!readResult.isComplete) this.close();
    if (this.#watchController === undefined) {
      const backlogMs = readResult.ready.length === 0 ? 0 : Math.min(BACKLOG_READ_MS, readResult.dueInMs);
      this.#backlogUntil = this.context.clock.now() + backlogMs;
      return;
    }
    this.#scheduleRead(readResult.dueInMs);
    // Watch events may overtake the response to a read, so ignore a result that is older than the cache.
    if (readResult.revision < this.#revision) return;
    this.#revision = this.#readRevision = readResult.revision;
    this.#readyJobsById = new Map(readResult.ready.map((job) => [job.id, job]));
  }

  /**
   * Removes from the cache the jobs that this worker has taken, or has found to be no longer ready. The watch
   * events for these jobs may come later.
   */
  forget(jobs: readonly ReadyJob[]): void {
    for (const { id, revision } of jobs)
      if (this.#readyJobsById.get(id)?.revision === revision) this.#readyJobsById.delete(id);
  }

  recordWonRace(): void {
    this.#jitterMs = this.#jitterMs <= JITTER_MS_MIN ? 0 : this.#jitterMs / 2;
  }

  recordLostRace(): void {
    this.#jitterMs = Math.min(JITTER_MS_MAX, Math.max(JITTER_MS_MIN, this.#jitterMs * 4));
  }

  /**
   * Waits until another job is ready, a read is due, the signal is aborted or the client is closed.
   *
   * @param view The worker's current view, which has no job that it may take.
   * @returns Whether another job has become ready.
   */
  async wait(view: ReadyJobs, signal: AbortSignal): Promise<boolean> {
    if (!view.isComplete) this.invalidate();
    if (signal.aborted || this.#needsRead) return false;
    if (this.#watchController === undefined) void this.#openWatch(view);
    this.#scheduleRead(view.dueInMs);
    const knownRevisionById = new Map(view.ready.map(({ id, revision }) => [id, revision]));
    const newJobs = [...this.#readyJobsById.values()].filter(
      ({ id, revision }) => knownRevisionById.get(id) !== revision,
    );
    const waiter: Waiter = {
      ...Promise.withResolvers<void>(),
      newJobIds: new Set(),
      readyAt: 0,
      delayMs: 0,
      timer: undefined,
    };
    const abort = (): void => waiter.resolve();
    this.#waiter = waiter;
    for (const { id } of newJobs) this.#updateWaiter(id, true);
    signal.addEventListener("abort", abort);
    try {
      await waiter.promise;
      return waiter.newJobIds.size > 0;
    } finally {
      signal.removeEventListener("abort", abort);
      waiter.timer?.cancel();
      this.#waiter = undefined;
    }
  }

  /** Called when nobody wants a job for now. */
  markIdle(): void {
    if (this.#watchController !== undefined)
      this.#idleTimer = this.context.clock.setTimer(IDLE_CLOSE_MS, () => this.close());
  }

  close(): void {
    this.#readyJobsById.clear();
    if (this.#watchController === undefined) return;
    this.#watchController.abort();
    this.#scheduledRead?.timer.cancel();
    this.#idleTimer?.cancel();
    this.#watchController = this.#scheduledRead = undefined;
    this.#wakeToRead();
  }

  async #openWatch(view: ReadyJobs): Promise<void> {
    const { client, keys } = this.context;
    const watchController = (this.#watchController = new AbortController());
    this.#revision = 0;
    this.update({ ...view, isComplete: true });
    const options = {
      fromRevision: view.revision + 1,
      signal: watchController.signal,
      onInterrupted: (): void => {
        this.#isInterrupted = true;
        this.onInterrupted();
        this.#wakeToRead();
      },
    };
    try {
      for await (const event of client.watch([keys.delays, keys.states], options))
        if (this.#watchController === watchController && event.revision > this.#readRevision)
          this.#applyEvent(event);
    } catch (error) {
      if (this.#watchController === watchController && !(error instanceof WatchCompactedError))
        this.#waiter?.reject(error);
    }
    if (this.#watchController === watchController) this.close();
  }

  #applyEvent({ type, keyValue, revision }: WatchEvent): void {
    const { keys, wallClock } = this.context;
    this.#isInterrupted = false;
    if (keys.idOf("delayed", keyValue) !== undefined) {
      if (type === "put") this.#scheduleRead(keys.delayOf(keyValue).untilMs - wallClock());
    } else if (keys.idOf("ready", keyValue) !== undefined) {
      const job = keys.readyJobOf(keyValue);
      this.#revision = revision;
      if (type === "put") this.#readyJobsById.set(job.id, job);
      else this.#readyJobsById.delete(job.id);
      this.#updateWaiter(job.id, type === "put");
      if (this.#readyJobsById.size > BACKLOG_JOBS) this.close();
    }
    // A deleted key in `taken` may mean a finished job or an expired lease. Only a read can tell.
    else if (
      type === "delete" &&
      (this.#scheduledRead?.at ?? Infinity) > this.context.clock.now() + ABANDONED_CHECK_MS
    )
      this.#scheduleRead((ABANDONED_CHECK_MS * (1 + this.random())) / 2);
  }

  #updateWaiter(id: string, isReady: boolean): void {
    const waiter = this.#waiter;
    if (waiter === undefined) return;
    const { clock, scheduler = systemScheduler } = this.context;
    const { newJobIds } = waiter;
    if (newJobIds.size === 0) {
      waiter.readyAt = clock.now();
      waiter.delayMs = this.#jitterMs * this.random();
    }
    if (isReady) newJobIds.add(id);
    else newJobIds.delete(id);
    waiter.timer?.cancel();
    if (newJobIds.size === 0) return;
    // With more new jobs, more workers can get one without a race. So the jitter is divided by their number.
    const remainingMs = waiter.readyAt + waiter.delayMs / newJobIds.size - clock.now();
    // Wake asynchronously, so that the other events of this delivery are applied first.
    const wake = (): void => void (newJobIds.size > 0 && waiter.resolve());
    if (remainingMs <= 0) scheduler.post(wake);
    else waiter.timer = clock.setTimer(remainingMs, wake);
  }

  #scheduleRead(dueInMs: number): void {
    const { clock } = this.context;
    const delayMs = Math.min(DELAY_RECHECK_MS, Math.max(1, dueInMs));
    const dueAt = clock.now() + delayMs;
    if (dueInMs === Infinity || dueAt >= (this.#scheduledRead?.at ?? Infinity)) return;
    this.#scheduledRead?.timer.cancel();
    const timer = clock.setTimer(delayMs, () => {
      this.#scheduledRead = undefined;
      this.#wakeToRead();
    });
    this.#scheduledRead = { at: dueAt, timer };
  }

  #wakeToRead(): void {
    this.#needsRead = true;
    this.#waiter?.resolve();
  }
}

interface Waiter extends PromiseWithResolvers<void> {
  /** The ids of the ready jobs that are new to the worker. */
  readonly newJobIds: Set<string>;
  /**
   * When the first new job was seen. The worker then waits for the random jitter `delayMs`, so that another
   * worker may take the job first.
   */
  readyAt: number;
  delayMs: number;
  timer: Timer | undefined;
}
