import { escapedId, JobChanges, QueueJobs, type ChangeDependencies } from "@quorate/queue";
import type { WaitOptions } from "../calls/wait-options";
import type { GuardOptions } from "../kv/guard";
import { compare } from "../kv/transaction";
import { assume, type Transaction } from "../transact/transaction-scope";
import type { KeyValue } from "../values/key-value";
import { createQueueStore } from "./client-store";
import type { QueueContext } from "./queue-context";

/** The keys of a dead job. */
export interface DeadKeys {
  /** The job's internal id, which these keys contain. */
  readonly id: string;
  /** The job's key in `dead`, which holds the payload. */
  readonly dead: KeyValue;
  /** The job's key in `causes`, which says why the job was given up. */
  readonly causes: KeyValue | undefined;
}

export type DeadChange = "retry" | "deleteDead";

const NO_LIVE_JOB_KEYS = {
  jobs: undefined,
  ready: undefined,
  taken: undefined,
  excused: undefined,
  delayed: undefined,
};

interface NewJob {
  readonly delayMs?: number | undefined;
  readonly traceparent: string | undefined;
  /** The id of an earlier job that must end before this job starts. See `Excused.after`. */
  readonly after?: string | undefined;
}

/**
 * Says that a caller-chosen id is in use. If a live job has that id, `liveId` is the job's internal id.
 * `liveId` is missing if the id is only remembered under `ids/`, or is itself the unique id of a job.
 */
interface IdHolder {
  readonly liveId?: string;
}

/** Writes new jobs, and finds and changes jobs by the id that the application knows. */
export class StoredJobs {
  readonly #dependencies: ChangeDependencies;
  readonly #changes: JobChanges;

  constructor(private readonly context: QueueContext) {
    this.#dependencies = { wallClock: context.wallClock, traceparent: () => context.spans.context() };
    this.#changes = new JobChanges(context.keys, this.#dependencies);
  }

  /**
   * Returns the operations on the stored jobs, for one call.
   *
   * @param client The client that sends the requests. Default: the application's client.
   */
  jobs(options: WaitOptions & GuardOptions, client = this.context.client): QueueJobs {
    return new QueueJobs(
      this.context.keys,
      createQueueStore({ ...this.context, client }, options),
      this.#dependencies,
    );
  }

  /**
   * Writes the keys of a new job in a transaction.
   *
   * @param id The id in the job's keys.
   */
  write(
    tx: Transaction,
    id: string,
    value: Uint8Array,
    { delayMs = 0, traceparent = "", after }: NewJob,
  ): void {
    const { keys } = this.context;
    const nameKey = keys.nameOf(id);
    tx.put(keys.of("jobs", id), value);
    if (nameKey !== undefined) tx.put(nameKey, id);
    if (after !== undefined) tx.put(keys.of("excused", id), JSON.stringify({ takes: 0, after }));
    this.#changes.enqueue(tx, id, delayMs, traceparent);
  }

  /**
   * Finds what keeps a job id in use: a live job that has the id, or any job that had it recently. A dead job
   * frees its caller-chosen id just as a finished job does. Otherwise a nightly job that has died once would
   * never run again.
   *
   * @param finishingJobKey The key in `jobs` of the job that this transaction finishes. That job doesn't
   *   count as a holder.
   */
  async findIdHolder(
    tx: Transaction,
    id: string,
    finishingJobKey: string | undefined,
  ): Promise<IdHolder | undefined> {
    const { keys } = this.context;
    // The id may also be the unique `jobId` from the error of a failed `add`, so look it up directly in
    // `jobs` and `dead` too.
    const [job, dead, rememberedId, nameKeyValue] = await Promise.all([
      tx.get(keys.of("jobs", id)),
      tx.get(keys.of("dead", id)),
      tx.get(keys.of("ids", id)),
      tx.get(keys.of("names", escapedId(id))),
    ]);
    if ((job ?? dead ?? rememberedId) !== undefined) return {};
    const isLive =
      keys.of("jobs", nameKeyValue?.text) !== finishingJobKey &&
      (await this.#changes.leadsToLiveJob(tx, nameKeyValue));
    return isLive ? { liveId: nameKeyValue!.text } : undefined;
  }

  /**
   * Returns the stored id of the job that holds a chosen id, if a worker is running that job. A delayed job
   * also has a key in `taken`, but that key has no lease.
   */
  async runningJobId(tx: Transaction, { liveId }: IdHolder): Promise<string | undefined> {
    const taken = liveId === undefined ? undefined : await tx.get(this.context.keys.of("taken", liveId));
    return (taken?.lease ?? 0n) === 0n ? undefined : liveId;
  }

  /**
   * Changes dead jobs in one transaction, without reading them again.
   *
   * @throws {QuorateError} ABORTED: one of them has changed.
   */
  async changeDead(change: DeadChange, jobs: readonly DeadKeys[], timeoutMs: number): Promise<void> {
    const { client, keys } = this.context;
    const changeOne = (tx: Transaction, job: DeadKeys): Promise<boolean> => {
      assume(tx, compare.modRevision(job.dead.key, "=", job.dead.modRevision));
      assume(tx, compare.missing(keys.of("jobs", job.id)));
      return this.#changes[change](tx, { ...NO_LIVE_JOB_KEYS, ...job });
    };
    await client.transact((tx) => Promise.all(jobs.map((job) => changeOne(tx, job))), {
      timeoutMs,
      attemptsMax: 1,
    });
  }
}
