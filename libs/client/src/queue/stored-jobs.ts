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
  /** The id in these keys. */
  readonly id: string;
  readonly dead: KeyValue;
  readonly causes: KeyValue | undefined;
}

export type DeadChange = "retry" | "deleteDead";

const NO_KEYS = {
  jobs: undefined,
  ready: undefined,
  taken: undefined,
  excused: undefined,
  delayed: undefined,
};

interface NewJob {
  readonly delayMs?: number | undefined;
  readonly traceparent: string | undefined;
  /** See `Excused.after`. */
  readonly after?: string | undefined;
}

/**
 * The job or key that keeps a chosen id in use. `liveId` is missing if the id is only remembered in `ids`, or
 * is the unique id of a job.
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
   * @param client Default: the application's.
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
    const name = keys.nameOf(id);
    tx.put(keys.of("jobs", id), value);
    if (name !== undefined) tx.put(name, id);
    if (after !== undefined) tx.put(keys.of("excused", id), JSON.stringify({ takes: 0, after }));
    this.#changes.enqueue(tx, id, delayMs, traceparent);
  }

  /**
   * Finds what keeps an id in use: a live job that has it, or any job that had it recently. A dead job holds
   * a chosen id no longer than a finished one, or a nightly job that has died once would never run again.
   *
   * @param finishingJobKey The key in `jobs` of a job that doesn't count.
   */
  async findIdHolder(
    tx: Transaction,
    id: string,
    finishingJobKey: string | undefined,
  ): Promise<IdHolder | undefined> {
    const { keys } = this.context;
    // The id may also be the `jobId` of a failed `add`, which means that very job.
    const [job, dead, remembered, name] = await Promise.all([
      tx.get(keys.of("jobs", id)),
      tx.get(keys.of("dead", id)),
      tx.get(keys.of("ids", id)),
      tx.get(keys.of("names", escapedId(id))),
    ]);
    if ((job ?? dead ?? remembered) !== undefined) return {};
    const isLive =
      keys.of("jobs", name?.text) !== finishingJobKey && (await this.#changes.leadsToLiveJob(tx, name));
    return isLive ? { liveId: name!.text } : undefined;
  }

  /**
   * Returns the id in the keys of the job, if a worker has it. The key in `taken` of a delayed job has no
   * lease.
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
      return this.#changes[change](tx, { ...NO_KEYS, ...job });
    };
    await client.transact((tx) => Promise.all(jobs.map((job) => changeOne(tx, job))), {
      timeoutMs,
      attemptsMax: 1,
    });
  }
}
