// What becomes of a job when a take ends without `finish`.
//
// Only the job's own failure may use up an attempt. But a worker that is cut off looks like one that has crashed, and nobody can wait
// for it. So every take counts at first, and a worker that lives excuses its take afterwards: also when another worker has returned the
// job meanwhile, has taken it, or has given it up. Counting only proven failures would let a job that kills its workers run for ever.
import { attemptsOf, causeOf, excusedOf, isCopied, type Excused, type JobKeys } from "@quorate/queue";
import { operation, type Operation } from "../kv/transaction";
import { CRASH_SUSPECT, type QueueKeys } from "./queue-keys";
import type { JobFailure } from "./reason";

export type Ending =
  /** The handler has thrown, or its time is over. */
  | ({ readonly kind: "failed"; readonly delayMs: number } & JobFailure)
  /** The handler says that no further attempt will help. */
  | ({ readonly kind: "given-up" } & JobFailure)
  /** Another worker has found the job abandoned. */
  | { readonly kind: "crashed" }
  /** The job is not to blame. If it was suspected of an earlier crash, it stays so. `isClose` uses up its one free close. */
  | {
      readonly kind: "excused";
      readonly delayMs: number;
      readonly isSuspect: boolean;
      readonly isClose?: boolean;
    };

export interface Take {
  /** The id in the job's keys. */
  readonly id: string;
  readonly revision: number;
  /** The trace context of the job's `add`. */
  readonly traceparent?: string | undefined;
}

export interface EndingFacts {
  readonly keys: QueueKeys;
  readonly attemptsMax: number;
  /** Milliseconds since 1970. */
  readonly now: number;
  /** A quota is full, so the writes must not need more room than they free. */
  readonly isFrugal: boolean;
}

export interface EndingWrites {
  /** To be written if the job's keys are unchanged. */
  readonly then: readonly Operation[];
  /** Set if the job dies: the attempts that it has had. */
  readonly diesAfter?: number;
  readonly isDelayed?: boolean;
}

const CRASH_REASON = "its worker ended or froze";
/** A worker repeats an excuse only until it has a response, so few are under way for one job. */
const EXCUSED_REVISIONS_MAX = 16;

/** @returns `undefined` if there is nothing to write, for example because an earlier call has written it. */
export function writesFor(
  ending: Ending,
  take: Take,
  found: JobKeys,
  facts: EndingFacts,
): EndingWrites | undefined {
  const { jobs: job, ready, taken } = found;
  const { keys, attemptsMax, now, isFrugal } = facts;
  if (job === undefined)
    return ending.kind === "excused" ? revival(take, ending.isClose, found, facts) : undefined;
  const excused = excusedOf(job, found.excused);
  const isLastTake = job.modRevision === take.revision;
  const isAbandoned = isLastTake && ready === undefined && taken === undefined;
  const isOpen = isAbandoned || taken?.modRevision === take.revision;
  const isReturned = isLastTake && ready !== undefined;
  const traceparent = isFrugal ? undefined : take.traceparent;
  const waitAgain = (delayMs: number, isSuspect: boolean): EndingWrites => {
    const mark = isSuspect && !isFrugal ? CRASH_SUSPECT : (traceparent ?? "");
    if (delayMs <= 0 || isFrugal) return { then: keys.toReady(take.id, mark) };
    const then = [
      operation.delete(keys.of("ready", take.id)),
      ...keys.toDelayed(take.id, now + delayMs, mark),
    ];
    return { then, isDelayed: true };
  };

  if (ending.kind === "excused") {
    const after = withExcuse(excused, take, ending.isClose);
    // After a restore, the store may not have that take.
    if (after === undefined || job.modRevision < take.revision || after.takes >= job.version)
      return undefined;
    const waiting = waitAgain(ending.delayMs, ending.isSuspect);
    if (isFrugal) return isOpen ? waiting : undefined;
    const excuse = putExcused(keys, take.id, after);
    return isOpen || isReturned ? { ...waiting, then: [...waiting.then, excuse] } : { then: [excuse] };
  }

  const isDue =
    ending.kind === "crashed" ? isAbandoned : isOpen || (isReturned && ending.kind === "given-up");
  if (!isDue) return undefined;
  const attempts = attemptsOf(job, found.excused);
  if (ending.kind === "failed" && attempts < attemptsMax) return waitAgain(ending.delayMs, false);
  if (ending.kind === "crashed" && attempts < attemptsMax) {
    const note = traceparent === undefined ? [] : [putExcused(keys, take.id, { ...excused, traceparent })];
    return { then: [...waitAgain(0, true).then, ...note] };
  }
  const { reason, stack }: JobFailure = ending.kind === "crashed" ? { reason: CRASH_REASON } : ending;
  const cause = {
    reason,
    stack,
    time: new Date(now).toISOString(),
    attempts,
    traceparent: traceparent ?? excused.traceparent,
    ...(ending.kind !== "given-up" && { excused }),
  };
  const payload = isCopied(found) ? undefined : job.value;
  return { then: keys.toDead(take.id, payload, isFrugal ? undefined : cause), diesAfter: attempts };
}

/** Brings a job back that has run out of attempts only because this take was counted. It keeps its other attempts. */
function revival(
  take: Take,
  isClose: boolean | undefined,
  { dead, causes }: JobKeys,
  { keys, isFrugal }: EndingFacts,
): EndingWrites | undefined {
  const cause = dead && causeOf(dead, causes);
  const after = cause?.excused && withExcuse(cause.excused, take, isClose);
  if (dead === undefined || after === undefined) return undefined;
  const { id } = take;
  const then = [
    operation.delete(keys.of("dead", id)),
    operation.delete(keys.of("causes", id)),
    operation.put(keys.of("jobs", id), dead.value),
    operation.put(keys.of("ready", id), isFrugal ? "" : (take.traceparent ?? "")),
  ];
  if (!isFrugal) then.push(putExcused(keys, id, { ...after, takes: 1 - cause!.attempts }));
  return { then };
}

/** @returns `undefined` if the take is excused already, or if `retry` has reset the attempts since. */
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
