import { toJobRecord, type JobKeys, type JobRecord, type JobState } from "@quorate/queue";
import { KeyValue } from "../values/key-value";
import { StoredJob } from "./job";

/** A job as `Queue.get` or `Queue.list` has found it. */
export class FoundJob extends StoredJob {
  declare readonly state: JobState;
  /**
   * The number of attempts that the job has used, including a running attempt. Missing for a dead job without
   * a `reason`.
   */
  declare readonly attempts?: number;
  /** When a delayed job is due. */
  declare readonly dueTime?: Date;
  /** Why a dead job was given up. */
  declare readonly reason?: string;
  /** The stack trace of a dead job's last error, up to 4,000 characters. */
  declare readonly stack?: string;
  /** When a dead job was given up, by the clock of the worker that gave it up. */
  declare readonly time?: Date;

  readonly #uniqueId: string;

  /** @internal */
  constructor(id: string, jobKeys: Partial<JobKeys>, dueTimeMs: number | undefined) {
    const {
      id: publicId,
      uniqueId,
      payload,
      value: _value,
      keys: _keys,
      ...fields
    } = toJobRecord(id, jobKeys, dueTimeMs);
    super(publicId, new KeyValue(payload));
    this.#uniqueId = uniqueId;
    Object.assign(this, fields);
  }

  /**
   * An id that identifies only this job, for use in every call that takes an id. In contrast, several jobs
   * may have the same caller-chosen `id`.
   */
  get uniqueId(): string {
    return this.#uniqueId;
  }
}

export function toFoundJob({ uniqueId, keys, dueTime }: JobRecord): FoundJob {
  return new FoundJob(uniqueId, keys, dueTime?.getTime());
}

/** A page of the jobs in one state, read at one revision. */
export interface JobPage {
  readonly jobs: readonly FoundJob[];
  /** The cursor for the next page: pass it as the option `after`. Missing on the last page. */
  readonly next?: string;
}
