// Decides what happens to a job when a take (one worker's hold on it) ends without `finish`.
//
// Only the job's own failure should use up an attempt. But a crashed worker can't report a failure. If only
// reported failures counted, a job that kills its workers would run forever. And a partitioned worker looks
// the same as a crashed one.
//
// So every take counts as an attempt at first. A worker that survives *excuses* its take afterwards, which
// gives the attempt back. That works even if another worker has meanwhile requeued the job, taken it, or
// given it up.
import {
  countAttempts,
  parseCause,
  parseExcused,
  hasPayloadCopy,
  type Excused,
  type JobKeys,
} from "@quorate/queue";
import { operation, type Operation } from "../kv/transaction";
import { CRASH_SUSPECT, type QueueKeys } from "./queue-keys";
import type { JobFailure } from "./reason";

export type TakeOutcome =
  /** The handler has thrown, or has timed out. */
  | ({ readonly kind: "failed"; readonly delayMs: number } & JobFailure)
  /** The handler says that no further attempt will help. */
  | ({ readonly kind: "given-up" } & JobFailure)
  /** The job's worker has died: another worker has found the job abandoned. */
  | { readonly kind: "crashed" }
  /**
   * The attempt is excused: the job is not to blame, so the attempt doesn't count. A job that was suspected
   * of an earlier crash stays a suspect. `isClientClose` means that the attempt ended because the client was
   * closed, which is excused only once per job.
   */
  | {
      readonly kind: "excused";
      readonly delayMs: number;
      readonly isSuspect: boolean;
      readonly isClientClose?: boolean;
    };

/** One worker's hold on a job, identified by the revision at which the worker took the job. */
export interface Take {
  /** The job's internal id, which its keys contain. */
  readonly id: string;
  readonly revision: number;
  /** The trace context of the job's `add`. */
  readonly traceparent?: string | undefined;
}

export interface TakeOutcomeInput {
  readonly keys: QueueKeys;
  readonly attemptsMax: number;
  /** The current time, in milliseconds since 1970. */
  readonly now: number;
  /** True if a quota is full, so that the writes must not need more space than they free. */
  readonly isQuotaFull: boolean;
}

export interface TakeOutcomeWrites {
  /** The operations to commit if the job's keys are unchanged. */
  readonly then: readonly Operation[];
  /** Set if the job moves to `dead`: the number of attempts that the job has had. */
  readonly deadAfterAttempts?: number;
  readonly isDelayed?: boolean;
}

const CRASH_REASON = "its worker ended or froze";
/**
 * The maximum number of revisions in a job's record of excused attempts (attempts that don't count against
 * it). The revisions keep one attempt from being excused twice. A few are enough, because a worker resends an
 * excuse only until it gets a response.
 */
const EXCUSED_REVISIONS_MAX = 16;

/**
 * Computes the writes that end a worker's hold on a job.
 *
 * @returns `undefined` if there is nothing to write, for example because an earlier call has written the
 *   outcome.
 */
export function planTakeOutcome(
  outcome: TakeOutcome,
  take: Take,
  jobKeys: JobKeys,
  planInput: TakeOutcomeInput,
): TakeOutcomeWrites | undefined {
  const { jobs: job, ready, taken } = jobKeys;
  const { keys, attemptsMax, now, isQuotaFull } = planInput;
  if (job === undefined)
    return outcome.kind === "excused"
      ? planRevival(take, outcome.isClientClose, jobKeys, planInput)
      : undefined;
  const excusedRecord = parseExcused(job, jobKeys.excused);
  const isLatestTake = job.modRevision === take.revision;
  const isAbandoned = isLatestTake && ready === undefined && taken === undefined;
  const isTakeUnresolved = isAbandoned || taken?.modRevision === take.revision;
  const isRequeued = isLatestTake && ready !== undefined;
  const traceparent = isQuotaFull ? undefined : take.traceparent;
  const requeue = (delayMs: number, isSuspect: boolean): TakeOutcomeWrites => {
    const readyValue = isSuspect && !isQuotaFull ? CRASH_SUSPECT : (traceparent ?? "");
    if (delayMs <= 0 || isQuotaFull) return { then: keys.toReady(take.id, readyValue) };
    const then = [
      operation.delete(keys.of("ready", take.id)),
      ...keys.toDelayed(take.id, now + delayMs, readyValue),
    ];
    return { then, isDelayed: true };
  };

  if (outcome.kind === "excused") {
    const updatedExcusedRecord = withExcuse(excusedRecord, take, outcome.isClientClose);
    // Write nothing if the attempt is excused already, or if the store has no record of this take. The latter
    // happens after a restore from a backup.
    if (
      updatedExcusedRecord === undefined ||
      job.modRevision < take.revision ||
      updatedExcusedRecord.takes >= job.version
    )
      return undefined;
    const requeueWrites = requeue(outcome.delayMs, outcome.isSuspect);
    if (isQuotaFull) return isTakeUnresolved ? requeueWrites : undefined;
    const putExcuse = putExcused(keys, take.id, updatedExcusedRecord);
    return isTakeUnresolved || isRequeued
      ? { ...requeueWrites, then: [...requeueWrites.then, putExcuse] }
      : { then: [putExcuse] };
  }

  const mustApplyOutcome =
    outcome.kind === "crashed"
      ? isAbandoned
      : isTakeUnresolved || (isRequeued && outcome.kind === "given-up");
  if (!mustApplyOutcome) return undefined;
  const attempts = countAttempts(job, jobKeys.excused);
  if (outcome.kind === "failed" && attempts < attemptsMax) return requeue(outcome.delayMs, false);
  if (outcome.kind === "crashed" && attempts < attemptsMax) {
    const saveTraceOperations =
      traceparent === undefined ? [] : [putExcused(keys, take.id, { ...excusedRecord, traceparent })];
    return { then: [...requeue(0, true).then, ...saveTraceOperations] };
  }
  const { reason, stack }: JobFailure = outcome.kind === "crashed" ? { reason: CRASH_REASON } : outcome;
  const cause = {
    reason,
    stack,
    time: new Date(now).toISOString(),
    attempts,
    traceparent: traceparent ?? excusedRecord.traceparent,
    ...(outcome.kind !== "given-up" && { excused: excusedRecord }),
  };
  const payload = hasPayloadCopy(jobKeys) ? undefined : job.value;
  return {
    then: keys.toDead(take.id, payload, isQuotaFull ? undefined : cause),
    deadAfterAttempts: attempts,
  };
}

/**
 * Handles an excuse that arrives after the job has died. The job ran out of attempts only because the excused
 * attempt was counted, so it is requeued. Its other attempts still count.
 */
function planRevival(
  take: Take,
  isClientClose: boolean | undefined,
  { dead, causes }: JobKeys,
  { keys, isQuotaFull }: TakeOutcomeInput,
): TakeOutcomeWrites | undefined {
  const cause = dead && parseCause(dead, causes);
  const updatedExcusedRecord = cause?.excused && withExcuse(cause.excused, take, isClientClose);
  if (dead === undefined || updatedExcusedRecord === undefined) return undefined;
  const { id } = take;
  const then = [
    operation.delete(keys.of("dead", id)),
    operation.delete(keys.of("causes", id)),
    operation.put(keys.of("jobs", id), dead.value),
    operation.put(keys.of("ready", id), isQuotaFull ? "" : (take.traceparent ?? "")),
  ];
  if (!isQuotaFull) then.push(putExcused(keys, id, { ...updatedExcusedRecord, takes: 1 - cause!.attempts }));
  return { then };
}

/**
 * Adds an attempt to the job's record of excused attempts, which are those that don't count against the job.
 *
 * @returns The new record. `undefined` if the attempt is excused already, or if `retry` has reset the job's
 *   attempts since.
 */
function withExcuse(
  { takes, revisions, since, wasClosed, traceparent, after }: Excused,
  { revision }: Take,
  isClientClose = false,
): Excused | undefined {
  if (revision < since || revisions.includes(revision)) return undefined;
  return {
    takes: takes + 1,
    revisions: [...revisions, revision].slice(-EXCUSED_REVISIONS_MAX),
    since,
    wasClosed: isClientClose || wasClosed,
    traceparent,
    after,
  };
}

function putExcused(keys: QueueKeys, id: string, excused: Excused): Operation {
  return operation.put(keys.of("excused", id), JSON.stringify(excused));
}
