import { JobFinder, type JobChoice, type StoredJobKeys } from "./find-job";
import { JobChanges, type ChangeDependencies } from "./job-changes";
import { readPage, type PageRequest, type RecordPage } from "./job-pages";
import { toJobRecord, type JobRecord, type JobState } from "./job-record";
import { encodeUtf8, type QueueLayout } from "./queue-layout";
import type { JobTransaction, QueueStore, StoredKey } from "./queue-store";

/** The caveat that is shown to an operator for a paused queue. */
export const PAUSE_CAVEAT_TEXT =
  "Workers of Quorate 0.4.0, and programs whose take doesn't check for a pause, still take jobs.";

/** The number of a queue's jobs in each state, at one revision. */
export interface QueueSummary extends Readonly<Record<JobState, number>> {
  readonly isPaused: boolean;
}

/**
 * Shows and changes the jobs of one queue. A change returns false if there is no such job, or if the job is
 * in another state.
 */
export class QueueJobs {
  readonly #finder: JobFinder;
  readonly #changes: JobChanges;

  constructor(
    private readonly layout: QueueLayout,
    private readonly store: QueueStore,
    dependencies: ChangeDependencies = { wallClock: Date.now },
  ) {
    this.#finder = new JobFinder(layout, store);
    this.#changes = new JobChanges(layout, dependencies);
  }

  async summary(): Promise<QueueSummary> {
    const { layout } = this;
    const pauseKeyRange = { start: encodeUtf8(layout.pauseKey) };
    const ranges = [
      layout.all("jobs"),
      layout.all("taken"),
      layout.delays,
      layout.all("dead"),
      pauseKeyRange,
    ];
    const countRequests = ranges.map((range) => ({ ...range, countOnly: true }));
    const { results } = await this.store.read([...countRequests, layout.nested]);
    const [jobs = 0, taken = 0, delayed = 0, dead = 0, pauseKeyCount = 0] = results.map(({ count }) => count);
    const running = Math.max(0, taken - delayed);
    const waiting = Math.max(0, jobs - layout.nestedCountOf(results.at(-1)!) - running - delayed);
    return { waiting, delayed, running, dead, isPaused: pauseKeyCount > 0 };
  }

  list(state: JobState, request: PageRequest = {}): Promise<RecordPage> {
    return readPage(state, request, this.layout, this.store);
  }

  /** Returns the newest job with this id. */
  get(id: string): Promise<JobRecord | undefined> {
    return this.store.transact(async (tx) => {
      const job = await this.#finder.find(tx, id, "newest");
      return job && toJobRecord(job.id, job, job.delayed && this.layout.delayOf(job.delayed).untilMs);
    });
  }

  /** Deletes a job that is waiting, delayed or dead. */
  cancel(id: string): Promise<boolean> {
    return this.store.transact((tx) => this.cancelInTransaction(tx, id));
  }

  /** Like {@link cancel}, as a part of the caller's transaction. */
  async cancelInTransaction(tx: JobTransaction, id: string): Promise<boolean> {
    const job = await this.#finder.find(tx, id, "newest");
    return job !== undefined && this.#changes.cancel(tx, job);
  }

  /** Makes a waiting or delayed job due `delayMs` from now. */
  async reschedule(id: string, delayMs: number): Promise<boolean> {
    if (Number.isNaN(delayMs)) throw new RangeError("A delay must be a number of milliseconds");
    return this.#changeJob(id, "newest", (tx, job) => this.#changes.reschedule(tx, job, delayMs));
  }

  /** Deletes the oldest dead job with this id. */
  deleteDead(id: string): Promise<boolean> {
    return this.#changeJob(id, "oldest dead", (tx, job) => this.#changes.deleteDead(tx, job));
  }

  /**
   * Moves the oldest dead job with this id back into the queue. If the payload is so large that the
   * transaction exceeds the request size limit, the payload is first copied by a separate request.
   */
  async retry(id: string): Promise<boolean> {
    const { layout, store } = this;
    let deadKey: StoredKey | undefined;
    try {
      return await this.#changeJob(id, "oldest dead", (tx, job) => {
        deadKey = job.dead;
        return this.#changes.retry(tx, job);
      });
    } catch (error) {
      if (!store.isTooLarge(error) || deadKey === undefined) throw error;
    }
    const uniqueId = layout.idOf("dead", deadKey)!;
    if (!(await store.copy(deadKey, layout.of("jobs", uniqueId)))) return false;
    // To workers, the copied payload looks like a job that a dead worker has abandoned, so they requeue it.
    // The retry therefore completes even if the next transaction fails. A worker may also requeue the job
    // before that transaction runs.
    await this.#changeJob(
      uniqueId,
      "newest",
      (tx, job) => job.jobs !== undefined && this.#changes.retry(tx, job),
    );
    return true;
  }

  /**
   * Pauses the queue: workers take no new jobs. Running jobs finish.
   *
   * @returns False if the queue was paused already.
   */
  pause(): Promise<boolean> {
    return this.#setPaused(true);
  }

  /** @returns False if the queue wasn't paused. */
  resume(): Promise<boolean> {
    return this.#setPaused(false);
  }

  #setPaused(isPaused: boolean): Promise<boolean> {
    const { pauseKey } = this.layout;
    return this.store.transact(async (tx) => {
      if (((await tx.get(pauseKey)) !== undefined) === isPaused) return false;
      if (isPaused) tx.put(pauseKey, "");
      else tx.delete(pauseKey);
      return true;
    });
  }

  #changeJob(
    id: string,
    choice: JobChoice,
    write: (tx: JobTransaction, job: StoredJobKeys) => boolean | Promise<boolean>,
  ): Promise<boolean> {
    return this.store.transact(async (tx) => {
      const job = await this.#finder.find(tx, id, choice);
      return job !== undefined && write(tx, job);
    });
  }
}
