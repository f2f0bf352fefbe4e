import { parseCause, toPublicId } from "@quorate/queue";
import type { KeyValue } from "../values/key-value";
import { StoredJob } from "./job";

/**
 * A job that was given up: a dead letter. The fields that describe its failure are missing if the worker
 * could not store them, for example because it had reached its quota.
 */
export class DeadJob extends StoredJob {
  /** Why the job's last attempt failed. */
  declare readonly reason?: string;
  /**
   * The stack trace of the last attempt's error, up to 4,000 characters. Missing if no `Error` was thrown.
   */
  declare readonly stack?: string;
  /** When the job was given up, by the clock of the worker that gave it up. */
  declare readonly time?: Date;
  /** The number of attempts that the job has used. */
  declare readonly attempts?: number;

  readonly #uniqueId: string;

  /** @internal */
  constructor(id: string, stored: KeyValue, cause: KeyValue | undefined) {
    super(toPublicId(id), stored);
    this.#uniqueId = id;
    const parsedCause = parseCause(stored, cause);
    if (parsedCause === undefined) return;
    const { reason, stack, time, attempts } = parsedCause;
    Object.assign(this, { reason, time: new Date(time), attempts }, stack !== undefined && { stack });
  }

  /**
   * An id that identifies only this job, for use in `get`, `retry` and `deleteDead`. In contrast, several
   * dead jobs may have the same caller-chosen `id`.
   */
  get uniqueId(): string {
    return this.#uniqueId;
  }
}
