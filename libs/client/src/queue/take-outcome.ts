// Decides what happens to a job when a take (one worker's hold on it) ends without `finish`.
//
// Only the job's own failure may use up an attempt. But a partitioned worker looks like one that has crashed,
// and nobody can wait for it. So every take counts as an attempt at first, and a surviving worker *excuses*
// its take afterwards, which gives the attempt back. It does so even if another worker has requeued the job
// meanwhile, has taken it, or has given it up. Counting only proven failures would let a job that kills its
// workers run forever.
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
  /** Another worker has found the job abandoned. */
  | { readonly kind: "crashed" }
  /**
   * The job is not to blame, so the attempt doesn't count. A job that was suspected of an earlier crash stays
   * suspect. `isClose` means that the client was closed, which is excused only once per job.
   */
  | {
      readonly kind: "excused";
      readonly delayMs: number;
      readonly isSuspect: boolean;
      readonly isClose?: boolean;
    };

/** One worker's hold on a job, identified by the revision at which it took the job. */
export interface Take {
  /** The id in the job's keys. */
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
  /** Set if the job moves to `dead`: the number of attempts that it has had. */
  readonly deadAfterAttempts?: number;
  readonly isDelayed?: boolean;
}

const CRASH_REASON = "its worker ended or froze";
/**
 * How many revisions of excused takes a job remembers, to detect duplicates. A worker resends an excuse only
 * until it has a response, so few are in flight for one job.
 */
const EXCUSED_REVISIONS_MAX = 16;

/**
 * Computes the writes that end a take. Returns `undefined` if there is nothing to write, for example because
 * an earlier call has written it.
 *
 * @returns `undefined` if there is nothing to write, for example because an earlier call has written it.
 */
export function planTakeOutcome(
  outcome: TakeOutcome,
  take: Take,
  jobKeys: JobKeys,
  input: TakeOutcomeInput,
): TakeOutcomeWrites | undefined {
  const { jobs: job, ready, taken } = jobKeys;
  const { keys, attemptsMax, now, isQuotaFull: isFrugal } = input;
  if (job === undefined)
    return outcome.kind === "excused" ? planRevival(take, outcome.isClose, jobKeys, input) : undefined;
  const excused = parseExcused(job, jobKeys.excused);
  const isLastTake = job.modRevision === take.revision;
  const isAbandoned = isLastTake && ready === undefined && taken === undefined;
  const isUnresolved = isAbandoned || taken?.modRevision === take.revision;
  const isRequeued = isLastTake && ready !== undefined;
  const traceparent = isFrugal ? undefined : take.traceparent;
  const requeue = (delayMs: number, isSuspect: boolean): TakeOutcomeWrites => {
    const readyValue = isSuspect && !isFrugal ? CRASH_SUSPECT : (traceparent ?? "");
    if (delayMs <= 0 || isFrugal) return { then: keys.toReady(take.id, readyValue) };
    const then = [
      operation.delete(keys.of("ready", take.id)),
      ...keys.toDelayed(take.id, now + delayMs, readyValue),
    ];
    return { then, isDelayed: true };
  };

  if (outcome.kind === "excused") {
    const updated = withExcuse(excused, take, outcome.isClose);
    // After a restore, the store may not have that take.
    if (updated === undefined || job.modRevision < take.revision || updated.takes >= job.version)
      return undefined;
    const waiting = requeue(outcome.delayMs, outcome.isSuspect);
    if (isFrugal) return isUnresolved ? waiting : undefined;
    const excuse = putExcused(keys, take.id, updated);
    return isUnresolved || isRequeued ? { ...waiting, then: [...waiting.then, excuse] } : { then: [excuse] };
  }

  const mustApply =
    outcome.kind === "crashed" ? isAbandoned : isUnresolved || (isRequeued && outcome.kind === "given-up");
  if (!mustApply) return undefined;
  const attempts = countAttempts(job, jobKeys.excused);
  if (outcome.kind === "failed" && attempts < attemptsMax) return requeue(outcome.delayMs, false);
  if (outcome.kind === "crashed" && attempts < attemptsMax) {
    const saveTrace =
      traceparent === undefined ? [] : [putExcused(keys, take.id, { ...excused, traceparent })];
    return { then: [...requeue(0, true).then, ...saveTrace] };
  }
  const { reason, stack }: JobFailure = outcome.kind === "crashed" ? { reason: CRASH_REASON } : outcome;
  const cause = {
    reason,
    stack,
    time: new Date(now).toISOString(),
    attempts,
    traceparent: traceparent ?? excused.traceparent,
    ...(outcome.kind !== "given-up" && { excused }),
  };
  const payload = hasPayloadCopy(jobKeys) ? undefined : job.value;
  return { then: keys.toDead(take.id, payload, isFrugal ? undefined : cause), deadAfterAttempts: attempts };
}

/**
 * Revives a dead job that ran out of attempts only because this take was counted. Its other attempts still
 * count.
 */
function planRevival(
  take: Take,
  isClose: boolean | undefined,
  { dead, causes }: JobKeys,
  { keys, isQuotaFull: isFrugal }: TakeOutcomeInput,
): TakeOutcomeWrites | undefined {
  const cause = dead && parseCause(dead, causes);
  const updated = cause?.excused && withExcuse(cause.excused, take, isClose);
  if (dead === undefined || updated === undefined) return undefined;
  const { id } = take;
  const then = [
    operation.delete(keys.of("dead", id)),
    operation.delete(keys.of("causes", id)),
    operation.put(keys.of("jobs", id), dead.value),
    operation.put(keys.of("ready", id), isFrugal ? "" : (take.traceparent ?? "")),
  ];
  if (!isFrugal) then.push(putExcused(keys, id, { ...updated, takes: 1 - cause!.attempts }));
  return { then };
}

/**
 * Adds a take to the job's record of excused takes. Returns `undefined` if it is excused already, or if
 * `retry` has reset the attempts since.
 *
 * @returns `undefined` if the take is excused already, or if `retry` has reset the attempts since.
 */
function withExcuse(
  { takes, revisions, since, wasClosed, traceparent, after }: Excused,
  { revision }: Take,
  isClose = false,
): Excused | undefined {
  if (revision < since || revisions.includes(revision)) return undefined;
  return {
    takes: takes + 1,
    revisions: [...revisions, revision].slice(-EXCUSED_REVISIONS_MAX),
    since,
    wasClosed: isClose || wasClosed,
    traceparent,
    after,
  };
}

function putExcused(keys: QueueKeys, id: string, excused: Excused): Operation {
  return operation.put(keys.of("excused", id), JSON.stringify(excused));
}
