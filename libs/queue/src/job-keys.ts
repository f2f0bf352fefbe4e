// The formats of the values in one job's keys.
import type { StoredKey } from "./queue-store";

/** The parts whose keys tell the state of a job. */
export const JOB_PARTS = ["jobs", "ready", "taken", "excused", "dead", "causes"] as const;

/** The keys of one job at one revision. */
export type JobKeys = Readonly<Record<(typeof JOB_PARTS)[number], StoredKey | undefined>>;

/** Why a job was given up. `time` is in ISO 8601. */
export interface Cause {
  readonly reason: string;
  /** The stack trace of the last error. */
  readonly stack?: string | undefined;
  readonly time: string;
  readonly attempts: number;
  /**
   * Set if the job has run out of attempts. A partitioned worker may still excuse one of them, which revives
   * the job.
   */
  readonly excused?: Excused;
  /** The trace context of the `add`. */
  readonly traceparent?: string | undefined;
}

/**
 * The *excused* takes of a job: those that don't count as attempts, because the job was not to blame for
 * their end.
 */
export interface Excused {
  /**
   * The number of excused takes. It is negative if the job's key was recreated, to keep the attempts from
   * before.
   */
  readonly takes: number;
  /** The revisions of the last of these takes, so that none is excused twice. */
  readonly revisions: readonly number[];
  /** The revision from which on takes are counted. */
  readonly since: number;
  /** Set once a take was excused because its client was closed. */
  readonly wasClosed?: true | undefined;
  /** The trace context of the `add`, stored here once the job was suspected of crashing a worker. */
  readonly traceparent?: string | undefined;
  /**
   * The job with the same chosen id that was running when this one was added. This one begins when that is
   * finished or dead.
   */
  readonly after?: string | undefined;
}

/**
 * Returns whether a job is between the two transactions that move a large payload. Another producer may also
 * have used a dead job's key again.
 */
export function hasPayloadCopy({ jobs, dead }: JobKeys): boolean {
  if (jobs === undefined || jobs.value.length !== dead?.value.length) return false;
  return jobs.value.every((byte, index) => byte === dead.value[index]);
}

/** Parses a job's key in `excused`. A key that is older than the job is a leftover, and is ignored. */
export function parseExcused(job: StoredKey, excused: StoredKey | undefined): Excused {
  const { takes, revisions, since, wasClosed, traceparent, after } =
    excused && excused.modRevision >= job.createRevision ? parseFields<Excused>(excused) : {};
  return {
    takes: Number.isSafeInteger(takes) ? takes! : 0,
    revisions: Array.isArray(revisions) ? revisions : [],
    since: since ?? job.createRevision,
    wasClosed,
    traceparent,
    after: typeof after === "string" ? after : undefined,
  };
}

/** Returns the number of takes that count as attempts, given the job's keys in `jobs` and `excused`. */
export function countAttempts(job: StoredKey, excused: StoredKey | undefined): number {
  return Math.max(0, job.version - 1 - parseExcused(job, excused).takes);
}

/**
 * Reads a job's key in `causes`. That key may be left from a former death of the job, so it must have the
 * revision of `dead`.
 */
export function parseCause(dead: StoredKey, cause: StoredKey | undefined): Cause | undefined {
  const fields = cause?.modRevision === dead.modRevision ? parseFields<Cause>(cause) : {};
  return fields.reason === undefined ? undefined : (fields as Cause);
}

/**
 * Parses a JSON value, and returns no fields if it is invalid: a key that somebody has overwritten must not
 * stop the workers of the whole queue.
 */
function parseFields<Fields>(key: StoredKey): Partial<Fields> {
  try {
    return { ...(JSON.parse(key.text) as Fields) };
  } catch {
    return {};
  }
}
