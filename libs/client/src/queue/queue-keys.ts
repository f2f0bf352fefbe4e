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
 * Matches a queue name that would put its keys among those of another queue, whose name precedes the match.
 * Names such as `app/jobs` are too common to reject. Their keys sort after all ids of `app`, which begin with
 * digits, so that queue can leave them out.
 */
const NESTED_PART = /\/(?:(?:ready|taken|dead|causes|delayed|excused|names|ids)(?:\/|$)|jobs\/(?:[\0-9]|$))/;

/** A job's key in `ready`. */
export interface ReadyJob {
  readonly id: string;
  readonly revision: number;
  /** The value of that key: a trace context, `CRASH_SUSPECT`, or empty. */
  readonly mark: string;
}

/**
 * The value in `ready` of a job whose worker died while it had the job. The job may have caused that crash.
 */
export const CRASH_SUSPECT = "alone";

const REASON_CHARACTERS_MAX = 1000;
const STACK_CHARACTERS_MAX = 4000;

/**
 * Builds the conditions and operations with which workers change the keys of one queue. Programs in other
 * languages use the same transactions.
 */
export class QueueKeys extends QueueLayout {
  /** An operation that finds a key if the queue is paused. */
  readonly readPause: Operation;
  readonly #isNotPaused: Condition;

  constructor(name: string) {
    if (typeof name !== "string" || name === "") throw invalidArgument("A queue needs a name, as a string");
    const nested = NESTED_PART.exec(name);
    if (nested !== null)
      throw invalidArgument(
        `The keys of the queue "${name}" would be among those of the queue "${name.slice(0, nested.index)}", whose workers would delete its jobs. Choose another name`,
      );
    super(name);
    this.readPause = operation.get(this.pauseKey, { keysOnly: true });
    this.#isNotPaused = compare.missing(this.pauseKey);
  }

  /** The keys of `ready` and `taken`, which have no payloads. */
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
   * Takes a job if it is still ready and the queue isn't paused, and reads it. The cluster refuses that if
   * somebody has deleted the job's payload.
   */
  take(job: ReadyJob, lease: bigint): TransactionPlan {
    const { id } = job;
    const name = this.nameOf(id);
    return {
      conditions: [this.isReady(job), this.#isNotPaused],
      then: [
        operation.delete(this.of("ready", id)),
        operation.put(this.of("jobs", id), "", { ignoreValue: true, previous: true }),
        operation.put(this.of("taken", id), "", { lease }),
        operation.get(this.of("excused", id)),
        ...(name === undefined ? [] : [operation.get(name)]),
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

  toDelayed(id: string, untilMs: number, value = ""): Operation[] {
    const time = formatDueTime(untilMs);
    return [operation.put(this.of("taken", id), time), operation.put(this.delayedUntil(time, id), value)];
  }

  /**
   * Copies a payload between `jobs` and `dead`. A job just below the size limit of requests can't move
   * together with the other writes of its step, so it is copied first. This request is smaller than that of
   * its `add`.
   */
  copy(from: StoredKey, to: string): TransactionPlan {
    const conditions = [compare.modRevision(from.key, "=", from.modRevision)];
    return { conditions, then: [operation.put(to, from.value)], otherwise: [] };
  }

  /**
   * Returns the operations that move a job to `dead`.
   *
   * @param payload `undefined` if it is copied already. The key is still written, because a cause must have
   *   its revision.
   */
  toDead(id: string, payload: Uint8Array | undefined, cause?: Cause): Operation[] {
    const steps = [
      ...(["taken", "ready", "jobs", "excused"] as const).map((part) => operation.delete(this.of(part, id))),
      operation.put(this.of("dead", id), payload ?? "", { ignoreValue: payload === undefined }),
    ];
    if (cause === undefined) return steps;
    const reason = cause.reason.slice(0, REASON_CHARACTERS_MAX).toWellFormed();
    const stack = cause.stack?.slice(0, STACK_CHARACTERS_MAX).toWellFormed();
    return [...steps, operation.put(this.of("causes", id), JSON.stringify({ ...cause, reason, stack }))];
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
