import { messageOf } from "@quorate/base";
import { invalidArgument, QuorateError } from "../errors";
import { compare, operation, type Condition, type Operation, type TransactionPlan } from "../kv/transaction";
import { between, prefix, type KeyRange } from "../values/key-range";
import type { KeyValue } from "../values/key-value";
import type { OperationResult } from "../values/results";

/**
 * The keys of a job are `NAME/PART/ID`:
 *
 * - `jobs` holds its payload until it is finished. Each take writes it again, so its version counts the attempts.
 * - `ready` exists while it waits. Until the first take it holds the trace context of a sampled `add`, and after a crash {@link CRASH_SUSPECT}.
 * - `taken` exists while a worker has it, and is attached to that worker's lease.
 * - `dead` holds its payload, in place of `jobs`, after the last attempt, and `causes` tells why.
 * - `delayed/TIME` exists while it waits for that time. `taken` exists then too, without a lease, so that workers of earlier releases
 *   leave the job alone.
 * - `ids` exists for a while if the caller of `add` has chosen the id. Its ID is that one.
 *
 * A job that is neither ready nor taken is abandoned: the lease of its worker has ended. Delays and causes need room, so
 * workers do without them when a quota is full. No other step replaces a key by a larger one.
 */
export type Part = "jobs" | "ready" | "taken" | "dead" | "causes" | "delayed" | "ids";

/** Marks a job whose worker ended while it had the job. The job may have caused that crash. */
export const CRASH_SUSPECT = "alone";

/** Why a job was given up. `time` is in ISO 8601. */
export interface Cause {
  readonly reason: string;
  readonly time: string;
  readonly attempts: number;
}

/** The digits of a time in milliseconds since 1970. Times of equal length sort as text. */
const TIME_DIGITS = 16;
const REASON_CHARACTERS_MAX = 1000;

/** The keys and transactions of one queue. Programs in other languages use the same. */
export class QueueKeys {
  constructor(readonly name: string) {
    if (typeof name !== "string" || name === "") throw invalidArgument("A queue needs a name, as a string");
  }

  of(part: Part, id = ""): string {
    return `${this.name}/${part}/${id}`;
  }

  all(part: Part): KeyRange {
    return prefix(this.of(part));
  }

  /** The keys of `ready` and `taken`, which have no payloads. */
  get states(): KeyRange {
    return between(this.of("ready"), this.all("taken").end!);
  }

  /** Returns the id of a key, or `undefined` if the key is not of this part. */
  idOf(part: Part, { keyText }: KeyValue): string | undefined {
    const start = this.of(part);
    if (!keyText.startsWith(start)) return undefined;
    const id = keyText.slice(start.length);
    // Such an id would name another key, so workers would try to take it for ever.
    if (!id.includes("\uFFFD")) return id;
    throw new QuorateError("FAILED_PRECONDITION", `the id of a job must be UTF-8: ${keyText}`, "definite");
  }

  count(part: Part): Operation {
    return operation.range(this.all(part), { countOnly: true });
  }

  /**
   * Takes the first of `ids` that is still ready, and reads it. So workers that have seen the same jobs all get one. If somebody
   * has deleted the job's payload, it only deletes the rest of the job.
   */
  take([id, ...others]: readonly [string, ...string[]], lease: bigint): TransactionPlan {
    const job = this.of("jobs", id);
    const claim = [
      operation.put(this.of("taken", id), "", { lease }),
      operation.put(job, "", { ignoreValue: true }),
      operation.get(job),
    ];
    const [next, ...rest] = others;
    return {
      conditions: [compare.exists(this.of("ready", id))],
      then: [
        operation.get(this.of("ready", id)),
        operation.delete(this.of("ready", id)),
        operation.txn({ conditions: [compare.exists(job)], then: claim, otherwise: [] }),
      ],
      otherwise: next === undefined ? [] : [operation.txn(this.take([next, ...rest], lease))],
    };
  }

  /** A condition that holds as long as nobody else has had the job since it was taken at `revision`. */
  isTaken(id: string, revision: number): Condition {
    return compare.modRevision(this.of("taken", id), "=", revision);
  }

  /** Makes a job wait again, at its old place. */
  toReady(id: string, value = ""): Operation[] {
    return [operation.delete(this.of("taken", id)), operation.put(this.of("ready", id), value)];
  }

  /** Returns the key that keeps a job from being taken before this time. */
  delayedUntil(untilMs: number, id: string): string {
    const time = `${Math.min(Math.ceil(untilMs), Number.MAX_SAFE_INTEGER)}`.padStart(TIME_DIGITS, "0");
    return this.of("delayed", `${time}/${id}`);
  }

  delayOf(key: KeyValue): { readonly untilMs: number; readonly id: string } {
    const name = this.idOf("delayed", key)!;
    return { untilMs: Number(name.slice(0, TIME_DIGITS)) || 0, id: name.slice(TIME_DIGITS + 1) };
  }

  toDelayed(id: string, untilMs: number): Operation[] {
    return [operation.put(this.of("taken", id), ""), operation.put(this.delayedUntil(untilMs, id), "")];
  }

  toDead(id: string, payload: Uint8Array, cause?: Cause): Operation[] {
    const steps = [
      operation.delete(this.of("taken", id)),
      operation.delete(this.of("jobs", id)),
      operation.put(this.of("dead", id), payload),
    ];
    if (cause === undefined) return steps;
    const reason = cause.reason.slice(0, REASON_CHARACTERS_MAX).toWellFormed();
    return [...steps, operation.put(this.of("causes", id), JSON.stringify({ ...cause, reason }))];
  }
}

/** Returns how often a job was taken, given its key in `jobs`. */
export function attemptsOf(job: KeyValue): number {
  return job.version - 1;
}

/** Returns the keys that an operation has read, also inside nested transactions. */
export function keysRead(result: OperationResult | undefined): readonly KeyValue[] {
  if (result?.kind === "txn") return result.results.flatMap(keysRead);
  return result?.kind === "range" ? result.keyValues : [];
}

/** Whether a quota or a limit has refused a call. It may let the call pass later. */
export function isExhausted(error: unknown): boolean {
  return error instanceof QuorateError && error.code === "RESOURCE_EXHAUSTED";
}

/** Whether a call was refused only for now: the store is full or busy, or a rate is used up. */
export function isExhaustedForNow(error: unknown): boolean {
  return isExhausted(error) && /space exceeded|too many requests|Try again in/.test(messageOf(error));
}

export function countOf(result: OperationResult | undefined): number {
  return result?.kind === "range" ? result.count : 0;
}
