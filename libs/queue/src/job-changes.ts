import { toPublicId } from "./chosen-ids";
import type { StoredJobKeys } from "./find-job";
import { parseCause, parseExcused, hasPayloadCopy, JOB_PARTS } from "./job-keys";
import { stateOf } from "./job-record";
import { isWithoutValue } from "./migrations/old-keys";
import { formatDueTime, type QueueLayout } from "./queue-layout";
import type { JobTransaction, StoredKey } from "./queue-store";

export interface ChangeDependencies {
  /** Returns the milliseconds since 1970. Delays are stored by this clock. */
  readonly wallClock: () => number;
  /**
   * Returns the caller's trace context. A retried job gets this context, unless the job has stored the
   * context of its original `add` call.
   */
  readonly traceparent?: () => string | undefined;
}

/**
 * The writes that cancel, reschedule or retry a job that no worker is running. Each method returns false, and
 * writes nothing, if the job is in the wrong state.
 */
export class JobChanges {
  constructor(
    private readonly layout: QueueLayout,
    private readonly dependencies: ChangeDependencies,
  ) {}

  /** Deletes a job. That also frees its id for another `add`, unless another live job has the same id. */
  async cancel(tx: JobTransaction, job: StoredJobKeys): Promise<boolean> {
    if (stateOf(job) === "running") return false;
    const { layout } = this;
    deleteAll(tx, [...JOB_PARTS.map((part) => job[part]), job.delayed]);
    const nameKeyText = layout.nameOf(job.id);
    if (nameKeyText === undefined) return true;
    const [nameKey, idKey] = await Promise.all([
      tx.get(nameKeyText),
      tx.get(layout.of("ids", toPublicId(job.id))),
    ]);
    if (nameKey !== undefined && nameKey.text !== job.id) return true;
    const previousJobId = job.jobs && parseExcused(job.jobs, job.excused).after;
    if (previousJobId !== undefined && (await tx.get(layout.of("jobs", previousJobId))) !== undefined)
      tx.put(nameKeyText, previousJobId);
    else tx.delete(nameKeyText);
    if (idKey !== undefined && (idKey.text === job.id || isWithoutValue(idKey))) tx.delete(idKey.keyText);
    return true;
  }

  async deleteDead(tx: JobTransaction, job: StoredJobKeys): Promise<boolean> {
    return stateOf(job) === "dead" && this.cancel(tx, job);
  }

  reschedule(tx: JobTransaction, job: StoredJobKeys, delayMs: number): boolean {
    if (!["waiting", "delayed"].includes(stateOf(job))) return false;
    const { ready, taken, delayed } = job;
    deleteAll(tx, [ready, taken, delayed]);
    this.enqueue(tx, job.id, delayMs, (ready ?? delayed)?.text ?? "");
    return true;
  }

  async retry(tx: JobTransaction, job: StoredJobKeys): Promise<boolean> {
    const { id, ready, taken, dead, causes, excused } = job;
    if (dead === undefined) return false;
    const nameKeyText = this.layout.nameOf(id);
    // If a newer live job has the same caller-chosen id, the key in `names` must keep pointing to that job.
    if (nameKeyText !== undefined && !(await this.leadsToLiveJob(tx, await tx.get(nameKeyText))))
      tx.put(nameKeyText, id);
    deleteAll(tx, [dead, causes, excused]);
    if (!hasPayloadCopy(job)) tx.put(this.layout.of("jobs", id), dead.value);
    const storedTraceparent = parseCause(dead, causes)?.traceparent;
    const traceparent =
      typeof storedTraceparent === "string" ? storedTraceparent : this.dependencies.traceparent?.();
    if ((ready ?? taken) === undefined) this.enqueue(tx, id, 0, traceparent ?? "");
    return true;
  }

  /**
   * Returns whether a key in `names` points to a job that still exists. Such a key can be stale: it is not
   * deleted when its job becomes dead, and a worker in another language may leave it behind.
   */
  async leadsToLiveJob(tx: JobTransaction, nameKey: StoredKey | undefined): Promise<boolean> {
    return nameKey !== undefined && (await tx.get(this.layout.of("jobs", nameKey.text))) !== undefined;
  }

  /**
   * Puts a job into the queue: ready at once, or delayed if `delayMs` is positive.
   *
   * @param readyValue The value for the job's key in `ready`.
   */
  enqueue(tx: JobTransaction, id: string, delayMs: number, readyValue: string): void {
    const { layout } = this;
    if (delayMs <= 0) return tx.put(layout.of("ready", id), readyValue);
    const dueTime = formatDueTime(this.dependencies.wallClock() + delayMs);
    tx.put(layout.of("taken", id), dueTime);
    tx.put(layout.delayedUntil(dueTime, id), readyValue);
  }
}

function deleteAll(tx: JobTransaction, keys: readonly (StoredKey | undefined)[]): void {
  for (const key of keys) if (key !== undefined) tx.delete(key.keyText);
}
