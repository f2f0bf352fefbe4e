/**
 * Lets a worker wait until a job may be ready, and tells it which jobs are.
 *
 * It opens a watch when the worker finds nothing to take, and keeps the ready jobs up to date from its events. So a worker that keeps up takes
 * each new job without a read. With a backlog the events would be useless work, so the watch ends then. The worker asks the
 * leader for jobs instead, and reads the queue only now and then.
 *
 * All idle workers see each new job. So that they don't all try to take it, each waits for a random time, and goes on waiting if
 * it sees another take the job. The time begins at 0, grows when the worker comes too late, and shrinks when it gets a job.
 */
import { systemScheduler, type Timer } from "@quorate/base";
import { WatchCompactedError, type WatchEvent } from "../watch/watch";
import type { QueueContext } from "./queue-context";
import type { ReadyJob } from "./queue-keys";

/** What a worker knows of the ready jobs. */
export interface ReadyJobs {
  /** The oldest ones. */
  readonly ready: readonly ReadyJob[];
  /** False if there are more. */
  readonly isComplete: boolean;
  readonly revision: number;
  /** The time until a job is due or counts as abandoned. May be `Infinity`. */
  readonly dueInMs: number;
}

const SPREAD_MS_MIN = 16;
const SPREAD_MS_MAX = 1000;
/** After a claim has ended, the worker looks for abandoned jobs within this time, and not before half of it. */
const ABANDONED_MS = 1000;
/** The wall clock may jump, and timers don't. So a worker looks at a long delay again after this time. */
const DELAYED_MS_MAX = 60_000;
const BACKLOG_JOBS = 256;
/** With a backlog, a worker looks for abandoned jobs and new delays this often. That leaves time to return such a job within {@link ABANDONED_MS}. */
const BACKLOG_READ_MS = ABANDONED_MS / 2;
/** For so long the watch stays open while nobody wants a job. */
const UNUSED_MS = 10_000;

export class ReadyWatch {
  #watch: AbortController | undefined;
  #ready = new Map<string, ReadyJob>();
  /** The revision of the last read, or of the last event of a ready job. */
  #revision = 0;
  /** Events up to this revision are in the last read. */
  #readRevision = 0;
  /** True if a read may find more than the events tell. */
  #needsRead = true;
  /** True while no fan-out serves the watch. */
  #isInterrupted = false;
  #due: { readonly at: number; readonly timer: Timer } | undefined;
  /** Without a watch, the worker counts on a backlog until this time. */
  #backlogUntil = -Infinity;
  #unused: Timer | undefined;
  #waiter: Waiter | undefined;
  #spreadMs = 0;

  constructor(
    private readonly context: QueueContext,
    private readonly random: () => number,
    private readonly onInterrupted: () => void,
  ) {}

  /** @returns `undefined` if the worker must read, and then call {@link follow}. "backlog" if it only knows that jobs were ready a moment ago. */
  known(): ReadyJobs | "backlog" | undefined {
    this.#unused?.cancel();
    const needsRead = this.#needsRead;
    this.#needsRead = false;
    if (needsRead) return undefined;
    if (this.#watch === undefined)
      return this.context.clock.now() < this.#backlogUntil ? "backlog" : undefined;
    if (this.#isInterrupted) return undefined;
    const ready = [...this.#ready.values()].sort((one, other) => (one.id < other.id ? -1 : 1));
    return { ready, isComplete: true, revision: this.#revision, dueInMs: Infinity };
  }

  /** Makes the next round begin with a read. */
  doubt(): void {
    this.#needsRead = true;
  }

  /** Takes the result of a read. */
  follow(read: ReadyJobs): void {
    if (!read.isComplete) this.close();
    if (this.#watch === undefined) {
      const backlogMs = read.ready.length === 0 ? 0 : Math.min(BACKLOG_READ_MS, read.dueInMs);
      this.#backlogUntil = this.context.clock.now() + backlogMs;
      return;
    }
    this.#readIn(read.dueInMs);
    // Events may overtake a response.
    if (read.revision < this.#revision) return;
    this.#revision = this.#readRevision = read.revision;
    this.#ready = new Map(read.ready.map((job) => [job.id, job]));
  }

  /** Drops jobs that a take has found gone, or has taken. Their events may come later. */
  forget(jobs: readonly ReadyJob[]): void {
    for (const { id, revision } of jobs)
      if (this.#ready.get(id)?.revision === revision) this.#ready.delete(id);
  }

  won(): void {
    this.#spreadMs = this.#spreadMs <= SPREAD_MS_MIN ? 0 : this.#spreadMs / 2;
  }

  lost(): void {
    this.#spreadMs = Math.min(SPREAD_MS_MAX, Math.max(SPREAD_MS_MIN, this.#spreadMs * 4));
  }

  /**
   * @param seen Has no job that the worker may take.
   * @returns Whether it has seen another ready job. It also returns when a read is due, the signal is aborted or the client is closed.
   */
  async wait(seen: ReadyJobs, signal: AbortSignal): Promise<boolean> {
    if (!seen.isComplete) this.doubt();
    if (signal.aborted || this.#needsRead) return false;
    if (this.#watch === undefined) void this.#open(seen);
    this.#readIn(seen.dueInMs);
    const old = new Map(seen.ready.map(({ id, revision }) => [id, revision]));
    const fresh = [...this.#ready.values()].filter(({ id, revision }) => old.get(id) !== revision);
    const waiter: Waiter = {
      ...Promise.withResolvers<void>(),
      fresh: new Set(),
      readyAt: 0,
      delayMs: 0,
      timer: undefined,
    };
    const abort = (): void => waiter.resolve();
    this.#waiter = waiter;
    for (const { id } of fresh) this.#notice(id, true);
    signal.addEventListener("abort", abort);
    try {
      await waiter.promise;
      return waiter.fresh.size > 0;
    } finally {
      signal.removeEventListener("abort", abort);
      waiter.timer?.cancel();
      this.#waiter = undefined;
    }
  }

  /** Called when nobody wants a job for now. */
  rest(): void {
    if (this.#watch !== undefined) this.#unused = this.context.clock.setTimer(UNUSED_MS, () => this.close());
  }

  close(): void {
    this.#ready.clear();
    if (this.#watch === undefined) return;
    this.#watch.abort();
    this.#due?.timer.cancel();
    this.#unused?.cancel();
    this.#watch = this.#due = undefined;
    this.#wakeToRead();
  }

  async #open(seen: ReadyJobs): Promise<void> {
    const { client, keys } = this.context;
    const watch = (this.#watch = new AbortController());
    this.#revision = 0;
    this.follow({ ...seen, isComplete: true });
    const options = {
      fromRevision: seen.revision + 1,
      signal: watch.signal,
      onInterrupted: (): void => {
        this.#isInterrupted = true;
        this.onInterrupted();
        this.#wakeToRead();
      },
    };
    try {
      for await (const event of client.watch([keys.delays, keys.states], options))
        if (this.#watch === watch && event.revision > this.#readRevision) this.#apply(event);
    } catch (error) {
      if (this.#watch === watch && !(error instanceof WatchCompactedError)) this.#waiter?.reject(error);
    }
    if (this.#watch === watch) this.close();
  }

  #apply({ type, keyValue, revision }: WatchEvent): void {
    const { keys, wallClock } = this.context;
    this.#isInterrupted = false;
    if (keys.idOf("delayed", keyValue) !== undefined) {
      if (type === "put") this.#readIn(keys.delayOf(keyValue).untilMs - wallClock());
    } else if (keys.idOf("ready", keyValue) !== undefined) {
      const job = keys.readyJobOf(keyValue);
      this.#revision = revision;
      if (type === "put") this.#ready.set(job.id, job);
      else this.#ready.delete(job.id);
      this.#notice(job.id, type === "put");
      if (this.#ready.size > BACKLOG_JOBS) this.close();
    }
    // The end of a lease looks like the end of a job.
    else if (type === "delete" && (this.#due?.at ?? Infinity) > this.context.clock.now() + ABANDONED_MS)
      this.#readIn((ABANDONED_MS * (1 + this.random())) / 2);
  }

  #notice(id: string, isReady: boolean): void {
    const waiter = this.#waiter;
    if (waiter === undefined) return;
    const { clock, scheduler = systemScheduler } = this.context;
    const { fresh } = waiter;
    if (fresh.size === 0) [waiter.readyAt, waiter.delayMs] = [clock.now(), this.#spreadMs * this.random()];
    if (isReady) fresh.add(id);
    else fresh.delete(id);
    waiter.timer?.cancel();
    if (fresh.size === 0) return;
    // The more jobs there are, the more workers can get one.
    const restMs = waiter.readyAt + waiter.delayMs / fresh.size - clock.now();
    // The other events of this delivery come first.
    const wake = (): void => void (fresh.size > 0 && waiter.resolve());
    if (restMs <= 0) scheduler.post(wake);
    else waiter.timer = clock.setTimer(restMs, wake);
  }

  #readIn(ms: number): void {
    const { clock } = this.context;
    const delayMs = Math.min(DELAYED_MS_MAX, Math.max(1, ms));
    const at = clock.now() + delayMs;
    if (ms === Infinity || at >= (this.#due?.at ?? Infinity)) return;
    this.#due?.timer.cancel();
    const timer = clock.setTimer(delayMs, () => {
      this.#due = undefined;
      this.#wakeToRead();
    });
    this.#due = { at, timer };
  }

  #wakeToRead(): void {
    this.#needsRead = true;
    this.#waiter?.resolve();
  }
}

interface Waiter extends PromiseWithResolvers<void> {
  /** The ids of the ready jobs that are new to the worker. */
  readonly fresh: Set<string>;
  /** When the first of them was seen, and for how long the worker leaves it to others. */
  readyAt: number;
  delayMs: number;
  timer: Timer | undefined;
}
