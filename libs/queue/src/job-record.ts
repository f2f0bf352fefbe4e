import { toPublicId } from "./chosen-ids";
import { countAttempts, parseCause, type JobKeys } from "./job-keys";
import type { StoredKey } from "./queue-store";

export const JOB_STATES = ["waiting", "delayed", "running", "dead"] as const;

/** The state of a job. A job whose worker has died is "waiting". */
export type JobState = "waiting" | "delayed" | "running" | "dead";

/** The result of looking up a job. A field that doesn't apply is missing. */
export interface JobRecord {
  /** The id that `add` has returned. */
  readonly id: string;
  /**
   * The id that is stored in the job's keys. Several jobs can share a caller-chosen `id`, but not this id.
   */
  readonly uniqueId: string;
  readonly state: JobState;
  /** The payload. */
  readonly value: Uint8Array;
  /** The key that holds the payload. */
  readonly payload: StoredKey;
  /** All keys of the job that were read. */
  readonly keys: Partial<JobKeys>;
  /**
   * The number of attempts that the job has used, including a running attempt. Missing for a dead job without
   * a `reason`.
   */
  readonly attempts?: number;
  /** When a delayed job is due. */
  readonly dueTime?: Date;
  /** Why a dead job was given up. */
  readonly reason?: string;
  /** The stack trace of a dead job's last error. */
  readonly stack?: string;
  /** When a dead job was given up, by the clock of the worker that gave it up. */
  readonly time?: Date;
}

/** The latest time that a `Date` can hold. A delay may be longer. */
const DATE_MS_MAX = 8.64e15;

export function stateOf({ jobs, taken }: Partial<JobKeys>): JobState {
  if (jobs === undefined) return "dead";
  if (taken === undefined) return "waiting";
  return taken.lease === 0n ? "delayed" : "running";
}

/**
 * Builds the record of a job from its keys.
 *
 * @param keys Has `jobs` or `dead`.
 * @param untilMs When a delayed job is due.
 */
export function toJobRecord(uniqueId: string, keys: Partial<JobKeys>, untilMs?: number): JobRecord {
  const { jobs, dead, causes, excused } = keys;
  const state = untilMs === undefined ? stateOf(keys) : "delayed";
  const payload = jobs ?? dead!;
  const job = { id: toPublicId(uniqueId), uniqueId, state, value: payload.value, payload, keys };
  if (jobs !== undefined) {
    const due = untilMs !== undefined && { dueTime: new Date(Math.min(untilMs, DATE_MS_MAX)) };
    return { ...job, attempts: countAttempts(jobs, excused), ...due };
  }
  const cause = parseCause(dead!, causes);
  if (cause === undefined) return job;
  // A worker in another language may have written other fields.
  const deathTime = new Date(cause.time);
  return {
    ...job,
    reason: String(cause.reason),
    ...(!Number.isNaN(deathTime.getTime()) && { time: deathTime }),
    ...(typeof cause.attempts === "number" && { attempts: cause.attempts }),
    ...(typeof cause.stack === "string" && { stack: cause.stack }),
  };
}
