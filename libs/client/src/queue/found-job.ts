import { toJobRecord, type JobKeys, type JobRecord, type JobState } from "@quorate/queue";
import { KeyValue } from "../values/key-value";
import { StoredJob } from "./job";

/** A job as `Queue.get` or `Queue.list` has found it. */
export class FoundJob extends StoredJob {
  declare readonly state: JobState;
  /** The attempts that it has used, a running one included. Missing for a dead job without a `reason`. */
  declare readonly attempts?: number;
  /** When a delayed job is due. */
  declare readonly dueTime?: Date;
  /** Why a dead job was given up. */
  declare readonly reason?: string;
  /** The stack trace of a dead job's last error, up to 4,000 characters. */
  declare readonly stack?: string;
  /** When a dead job was given up, by the clock of that worker. */
  declare readonly time?: Date;

  readonly #uniqueId: string;

  /** @internal */
  constructor(id: string, found: Partial<JobKeys>, untilMs: number | undefined) {
    const {
      id: shownId,
      uniqueId,
      payload,
      value: _value,
      keys: _keys,
      ...fields
    } = toJobRecord(id, found, untilMs);
    super(shownId, new KeyValue(payload));
    this.#uniqueId = uniqueId;
    Object.assign(this, fields);
  }

  /**
   * Several jobs may have the same chosen `id`. This id means only this job, in every call that takes an id.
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
  /** Give it as `after` to get the next page. Missing on the last page. */
  readonly next?: string;
}
