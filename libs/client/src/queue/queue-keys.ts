import {
  QueueLayout,
  formatDueTime,
  type Cause,
  type Found,
  type Part,
  type Read,
  type StoredKey,
} from "@quorate/queue";
import { invalidArgument, QuorateError } from "../errors";
import { compare, operation, type Condition, type Operation, type TransactionPlan } from "../kv/transaction";
import { between, type KeyRange } from "../values/key-range";
import type { KeyValue } from "../values/key-value";
import type { OperationResult } from "../values/results";

/**
 * Matches a queue name that must be rejected, because its keys would lie among the keys of another queue. For
 * example, the keys of `app/ready` would lie among the ready keys of `app`.
 *
 * A name such as `app/jobs` is allowed, because it is too common to reject. The queue `app` can skip its
 * keys: they sort after all job ids, which begin with digits.
 */
const NESTED_QUEUE_NAME_PATTERN =
  /\/(?:(?:ready|taken|dead|causes|delayed|excused|names|ids)(?:\/|$)|jobs\/(?:[\0-9]|$))/;

/** A job's key in `ready`. */
export interface ReadyJob {
  readonly id: string;
  readonly revision: number;
  /** The value of the job's key in `ready`: a trace context, `CRASH_SUSPECT`, or empty. */
  readonly mark: string;
}

/**
 * The value of a job's key in `ready` if the job's last worker died while holding it. The job may have caused
 * that crash.
 */
export const CRASH_SUSPECT = "alone";

const FAILURE_REASON_CHARACTERS_MAX = 1000;
const STACK_CHARACTERS_MAX = 4000;

/**
 * Builds the conditions and operations with which workers change the keys of one queue. Programs in other
 * languages use the same transactions.
 */
export class QueueKeys extends QueueLayout {
  /** An operation that reads the queue's pause key, which exists only while the queue is paused. */
  readonly readPause: Operation;
  readonly #isNotPaused: Condition;

  constructor(name: string) {
    if (typeof name !== "string" || name === "") throw invalidArgument("A queue needs a name, as a string");
    const nestedMatch = NESTED_QUEUE_NAME_PATTERN.exec(name);
    if (nestedMatch !== null)
      throw invalidArgument(
        `The keys of the queue "${name}" would be among those of the queue "${name.slice(0, nestedMatch.index)}", whose workers would delete its jobs. Choose another name`,
      );
    super(name);
    this.readPause = operation.get(this.pauseKey, { keysOnly: true });
    this.#isNotPaused = compare.missing(this.pauseKey);
  }

  /**
   * The range that covers the queue's keys in `ready` and `taken`. These keys hold the states of jobs, but no
   * payloads.
   */
  get states(): KeyRange {
    return between(this.of("ready"), this.all("taken").end!);
  }

  readyJobOf(ready: KeyValue): ReadyJob {
    return { id: this.idOf("ready", ready)!, revision: ready.modRevision, mark: ready.text };
  }

  count(part: Part): Operation {
    return operation.range(part === "delayed" ? this.delays : this.all(part), { countOnly: true });
  }

  /**
   * Returns the transaction that takes and reads a job, if the job is still ready and the queue isn't paused.
   * The cluster rejects the transaction if somebody has deleted the job's payload.
   */
  take(job: ReadyJob, lease: bigint): TransactionPlan {
    const { id } = job;
    const nameKey = this.nameOf(id);
    return {
      conditions: [this.isReady(job), this.#isNotPaused],
      then: [
        operation.delete(this.of("ready", id)),
        operation.put(this.of("jobs", id), "", { ignoreValue: true, previous: true }),
        operation.put(this.of("taken", id), "", { lease }),
        operation.get(this.of("excused", id)),
        ...(nameKey === undefined ? [] : [operation.get(nameKey)]),
      ],
      otherwise: [this.readPause],
    };
  }

  isReady({ id, revision }: ReadyJob): Condition {
    return compare.modRevision(this.of("ready", id), "=", revision);
  }

  /**
   * Returns conditions that hold if no job has a higher id. Dead jobs count too, because a retry returns them
   * to their old position.
   */
  isLast(id: string): Condition[] {
    return (["jobs", "dead"] as const).map((part) =>
      compare.createRevision(between(this.of(part, id), this.all(part).end!), "=", 0),
    );
  }

  /** A condition that holds as long as nobody else has had the job since it was taken at `revision`. */
  isTaken(id: string, revision: number): Condition {
    return compare.modRevision(this.of("taken", id), "=", revision);
  }

  /** Returns the operations that requeue a job at its old position. */
  toReady(id: string, value = ""): Operation[] {
    return [operation.delete(this.of("taken", id)), operation.put(this.of("ready", id), value)];
  }

  toDelayed(id: string, dueTimeMs: number, value = ""): Operation[] {
    const dueTimeText = formatDueTime(dueTimeMs);
    return [
      operation.put(this.of("taken", id), dueTimeText),
      operation.put(this.delayedUntil(dueTimeText, id), value),
    ];
  }

  /**
   * Returns the transaction that copies a payload between `jobs` and `dead`. A job just below the request
   * size limit can't be moved in one transaction, because the other writes of the move would exceed the
   * limit. So its payload is copied first. The copy fits, because it is smaller than the request that added
   * the job.
   */
  copy(from: StoredKey, to: string): TransactionPlan {
    const conditions = [compare.modRevision(from.key, "=", from.modRevision)];
    return { conditions, then: [operation.put(to, from.value)], otherwise: [] };
  }

  /**
   * Returns the operations that move a job to `dead`.
   *
   * @param payload `undefined` if the payload was copied already. The key in `dead` is still written, because
   *   it must have the same revision as the key in `causes`.
   */
  toDead(id: string, payload: Uint8Array | undefined, cause?: Cause): Operation[] {
    const operations = [
      ...(["taken", "ready", "jobs", "excused"] as const).map((part) => operation.delete(this.of(part, id))),
      operation.put(this.of("dead", id), payload ?? "", { ignoreValue: payload === undefined }),
    ];
    if (cause === undefined) return operations;
    const reason = cause.reason.slice(0, FAILURE_REASON_CHARACTERS_MAX).toWellFormed();
    const stack = cause.stack?.slice(0, STACK_CHARACTERS_MAX).toWellFormed();
    return [...operations, operation.put(this.of("causes", id), JSON.stringify({ ...cause, reason, stack }))];
  }

  protected override refusal(message: string): Error {
    return new QuorateError("FAILED_PRECONDITION", message, "definite");
  }
}

export function rangeOperation({ start, end, isDescending, ...options }: Read, revision = 0): Operation {
  const order = isDescending === true && ({ sortBy: "key", order: "descending" } as const);
  return operation.range({ start, end }, { ...options, ...order, revision });
}

export function toReadResult(result: OperationResult | undefined): Found {
  return { keyValues: keysRead(result), count: rangeCount(result) };
}

/** Returns the keys that an operation has read, also inside nested transactions. */
export function keysRead(result: OperationResult | undefined): readonly KeyValue[] {
  if (result?.kind === "txn") return result.results.flatMap(keysRead);
  return result?.kind === "range" ? result.keyValues : [];
}

export function rangeCount(result: OperationResult | undefined): number {
  return result?.kind === "range" ? result.count : 0;
}
