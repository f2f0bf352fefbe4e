// The formats of the values in one job's keys.
import type { StoredKey } from "./queue-store";

/** The key parts (the PART in `NAME/PART/ID`) that together determine the state of a job. */
export const JOB_PARTS = ["jobs", "ready", "taken", "excused", "dead", "causes"] as const;

/** The keys of one job at one revision. */
export type JobKeys = Readonly<Record<(typeof JOB_PARTS)[number], StoredKey | undefined>>;

/** Why a job was declared dead. `time` is in ISO 8601. */
export interface Cause {
  readonly reason: string;
  /** The stack trace of the last error. */
  readonly stack?: string | undefined;
  readonly time: string;
  readonly attempts: number;
  /**
   * The job's excused takes: deliveries that don't count as attempts. Set if the job has run out of attempts.
   * A worker that was cut off by a partition may still excuse one more take, and that revives the job.
   */
  readonly excused?: Excused;
  /** The trace context of the `add` call that created the job. */
  readonly traceparent?: string | undefined;
}

/**
 * Records a job's *excused* takes. A take is one delivery of the job to a worker. An excused take doesn't
 * count as an attempt, because it ended through no fault of the job.
 */
export interface Excused {
  /**
   * The number of excused takes (deliveries that don't count as attempts). Attempts are computed from the
   * version of the job's key, minus this number. Recreating the key resets its version, so this number is
   * then negative, to keep the earlier attempts counted.
   */
  readonly takes: number;
  /** The revisions of the most recent excused takes, so that no take is excused twice. */
  readonly revisions: readonly number[];
  /** Takes of the job are counted from this store revision on. */
  readonly since: number;
  /** Set once a take was excused because the worker's client was closed. */
  readonly wasClosed?: true | undefined;
  /** The trace context of the `add` call. It is moved here once the job is suspected of crashing a worker. */
  readonly traceparent?: string | undefined;
  /**
   * The id of an older job with the same caller-chosen id, which was running when this job was added. This
   * job starts only when the older job is finished or dead.
   */
  readonly after?: string | undefined;
}

/**
 * Returns whether a job has the same payload in both `jobs` and `dead`. A large payload is moved in two
 * transactions, and exists twice between them. The bytes are compared, because another producer may have
 * added a different job under a dead job's id.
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
 * Parses why a job died from its key in `causes`. That key may be left over from an earlier death of the job,
 * so it counts only if it has the same revision as the `dead` key.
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
