import { chosenPartOf } from "./chosen-ids";
import { invalidArgument, QuorateError } from "../errors";
import { compare, operation, type Condition, type Operation, type TransactionPlan } from "../kv/transaction";
import { between, prefix, type KeyRange } from "../values/key-range";
import type { KeyValue } from "../values/key-value";
import type { OperationResult } from "../values/results";

/**
 * The keys of a job are `NAME/PART/ID`:
 *
 * - `jobs` holds its payload until it is finished. Each take writes it again, so its version counts the takes.
 * - `ready` exists while it waits. It holds the trace context of the `add`, if that had one, and after a crash {@link CRASH_SUSPECT}.
 * - `taken` exists while a worker has it, and is attached to that worker's lease.
 * - `dead` holds its payload, in place of `jobs`, after the last attempt, and `causes` tells why.
 * - `delayed/TIME` exists while it waits for that time. `taken` exists then too, without a lease, so that the job
 *   doesn't count as abandoned. It holds TIME, by which the other key is found.
 * - `excused` exists if some takes don't count as attempts, or if it waits for another job: see {@link Excused}.
 * - `names` leads from an id that the caller of `add` has chosen to the newest job with that id, as long as that exists. Its ID is the
 *   chosen one. Older jobs with the id were dead or running when the newest was added.
 * - `ids` remembers a chosen id for an hour, also after the job is finished.
 *
 * A job that is neither ready nor taken is abandoned: the lease of its worker has ended. Delays, excuses and causes need room, so
 * workers do without them when a quota is full. No other step replaces a key by a larger one.
 */
export const PARTS = [
  "jobs",
  "ready",
  "taken",
  "dead",
  "causes",
  "delayed",
  "excused",
  "names",
  "ids",
] as const;
export type Part = (typeof PARTS)[number];

/**
 * In the name of a queue, this would put its keys among those of the queue whose name stands before it. Names such as `app/jobs` are too common to
 * refuse. Their keys sort behind all ids of `app`, which begin with digits, so that queue can leave them out.
 */
const NESTED_PART = /\/(?:(?:ready|taken|dead|causes|delayed|excused|names|ids)(?:\/|$)|jobs\/(?:[\0-9]|$))/;
/** Sorts behind all ids that begin with a digit. */
export const AFTER_DIGITS = ":";
/** The end of such a queue's key. The store may have one all the same, for example through a namespace. */
const NESTED_KEY = /(?:^|\/)(?:(?:jobs|ready|taken|dead|causes|delayed|excused)\/\d{16}|(?:names|ids)\/)/;

/** A job's key in `ready`. */
export interface ReadyJob {
  readonly id: string;
  readonly revision: number;
  /** Its value. */
  readonly mark: string;
}

/** Marks a job whose worker ended while it had the job. The job may have caused that crash. */
export const CRASH_SUSPECT = "alone";

/** Why a job was given up. `time` is in ISO 8601. */
export interface Cause {
  readonly reason: string;
  readonly time: string;
  readonly attempts: number;
  /** Set if the job has run out of attempts. A worker that was cut off may still excuse one of them. */
  readonly excused?: Excused;
  /** The trace context of the `add`. */
  readonly traceparent?: string | undefined;
}

/** The takes of a job that don't count as attempts, because the job was not to blame for their end. */
export interface Excused {
  /** Below 0 if the job was written anew, and keeps attempts from before. */
  readonly takes: number;
  /** The revisions of the last of these takes, so that none is excused twice. */
  readonly revisions: readonly number[];
  /** The revision from which on takes are counted. */
  readonly since: number;
  /** Set once a take was excused because its client was closed. */
  readonly wasClosed?: true | undefined;
  /** The trace context of the `add`, once the job was a {@link CRASH_SUSPECT}. */
  readonly traceparent?: string | undefined;
  /** The job with the same chosen id that was running when this one was added. This one begins when that is finished or dead. */
  readonly after?: string | undefined;
}

/** The digits of a time in milliseconds since 1970. Times of equal length sort as text. */
const TIME_DIGITS = 16;
const REASON_CHARACTERS_MAX = 1000;

/** The keys and transactions of one queue. Programs in other languages use the same. */
export class QueueKeys {
  constructor(readonly name: string) {
    if (typeof name !== "string" || name === "") throw invalidArgument("A queue needs a name, as a string");
    const nested = NESTED_PART.exec(name);
    if (nested !== null)
      throw invalidArgument(
        `The keys of the queue "${name}" would be among those of the queue "${name.slice(0, nested.index)}", whose workers would delete its jobs. Choose another name`,
      );
  }

  of(part: Part, id = ""): string {
    return `${this.name}/${part}/${id}`;
  }

  all(part: Part): KeyRange {
    return prefix(this.of(part));
  }

  /** The keys of `delayed`, without those of a queue that has this part in its name. */
  get delays(): KeyRange {
    return between(this.of("delayed", "0"), this.of("delayed", AFTER_DIGITS));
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
    const refusal = (why: string): Error =>
      new QuorateError("FAILED_PRECONDITION", `${why}: ${keyText}`, "definite");
    // Such an id would name another key, so workers would try to take it for ever.
    if (id.includes("\uFFFD")) throw refusal("the id of a job must be UTF-8");
    if (NESTED_KEY.test(id))
      throw refusal(`another queue has keys among those of ${this.name}, and needs another name`);
    return id;
  }

  readyJobOf(ready: KeyValue): ReadyJob {
    return { id: this.idOf("ready", ready)!, revision: ready.modRevision, mark: ready.text };
  }

  /** Finds the keys that a queue such as `NAME/jobs` has in `jobs`. {@link nestedCountOf} reads the result. */
  get nested(): Operation {
    return operation.range(between(this.of("jobs", AFTER_DIGITS), this.all("jobs").end!), {
      limit: 1,
      keysOnly: true,
    });
  }

  nestedCountOf(result: OperationResult | undefined): number {
    const id = keysRead(result)[0]?.keyText.slice(this.of("jobs").length) ?? "";
    return NESTED_KEY.test(id) ? countOf(result) : 0;
  }

  count(part: Part): Operation {
    return operation.range(part === "delayed" ? this.delays : this.all(part), { countOnly: true });
  }

  /** Takes a job if it is still ready, and reads it. The cluster refuses that if somebody has deleted the job's payload. */
  take(job: ReadyJob, lease: bigint): TransactionPlan {
    const { id } = job;
    const name = this.nameOf(id);
    return {
      conditions: [this.isReady(job)],
      then: [
        operation.delete(this.of("ready", id)),
        operation.put(this.of("jobs", id), "", { ignoreValue: true, previous: true }),
        operation.put(this.of("taken", id), "", { lease }),
        operation.get(this.of("excused", id)),
        ...(name === undefined ? [] : [operation.get(name)]),
      ],
      otherwise: [],
    };
  }

  isReady({ id, revision }: ReadyJob): Condition {
    return compare.modRevision(this.of("ready", id), "=", revision);
  }

  /** Conditions that hold if no job has a higher id. A dead one counts too, because it may return to its place. */
  isLast(id: string): Condition[] {
    return (["jobs", "dead"] as const).map((part) =>
      compare.createRevision(between(this.of(part, id), this.all(part).end!), "=", 0),
    );
  }

  /** A condition that holds as long as nobody else has had the job since it was taken at `revision`. */
  isTaken(id: string, revision: number): Condition {
    return compare.modRevision(this.of("taken", id), "=", revision);
  }

  /** Makes a job wait again, at its old place. */
  toReady(id: string, value = ""): Operation[] {
    return [operation.delete(this.of("taken", id)), operation.put(this.of("ready", id), value)];
  }

  /** Returns the key that keeps a job from being taken before a time of {@link timeText}. */
  delayedUntil(time: string, id: string): string {
    return this.of("delayed", `${time}/${id}`);
  }

  /** Returns the key that leads to a job with a chosen id. */
  nameOf(id: string): string | undefined {
    const chosen = chosenPartOf(id);
    return chosen === undefined ? undefined : this.of("names", chosen);
  }

  delayOf(key: KeyValue): { readonly untilMs: number; readonly id: string } {
    const name = this.idOf("delayed", key)!;
    return { untilMs: Number(name.slice(0, TIME_DIGITS)) || 0, id: name.slice(TIME_DIGITS + 1) };
  }

  toDelayed(id: string, untilMs: number, value = ""): Operation[] {
    const time = timeText(untilMs);
    return [operation.put(this.of("taken", id), time), operation.put(this.delayedUntil(time, id), value)];
  }

  /**
   * Copies a payload between `jobs` and `dead`. A job just below the size limit of requests can't move together with the other writes of its
   * step, so it is copied first. This request is smaller than that of its `add`.
   */
  copy(from: KeyValue, part: "jobs" | "dead", id: string): TransactionPlan {
    const conditions = [compare.modRevision(from.key, "=", from.modRevision)];
    return { conditions, then: [operation.put(this.of(part, id), from.value)], otherwise: [] };
  }

  /** @param payload `undefined` if it is copied already. The key is still written, because a cause must have its revision. */
  toDead(id: string, payload: Uint8Array | undefined, cause?: Cause): Operation[] {
    const steps = [
      ...(["taken", "ready", "jobs", "excused"] as const).map((part) => operation.delete(this.of(part, id))),
      operation.put(this.of("dead", id), payload ?? "", { ignoreValue: payload === undefined }),
    ];
    if (cause === undefined) return steps;
    const reason = cause.reason.slice(0, REASON_CHARACTERS_MAX).toWellFormed();
    return [...steps, operation.put(this.of("causes", id), JSON.stringify({ ...cause, reason }))];
  }
}

export function timeText(ms: number): string {
  return `${Math.min(Math.ceil(ms), Number.MAX_SAFE_INTEGER)}`.padStart(TIME_DIGITS, "0");
}

/** Reads a job's key in `excused`. That key may be left from before the job was written anew, so an older key doesn't count. */
export function excusedOf(job: KeyValue, excused: KeyValue | undefined): Excused {
  const { takes, revisions, since, wasClosed, traceparent, after } =
    excused && excused.modRevision >= job.createRevision ? fieldsOf<Excused>(excused) : {};
  return {
    takes: Number.isSafeInteger(takes) ? takes! : 0,
    revisions: Array.isArray(revisions) ? revisions : [],
    since: since ?? job.createRevision,
    wasClosed,
    traceparent,
    after: typeof after === "string" ? after : undefined,
  };
}

/** Returns the takes of a job that count, given its keys in `jobs` and `excused`. */
export function attemptsOf(job: KeyValue, excused: KeyValue | undefined): number {
  return Math.max(0, job.version - 1 - excusedOf(job, excused).takes);
}

/** Reads a job's key in `causes`. That key may be left from a former death of the job, so it must have the revision of `dead`. */
export function causeOf(dead: KeyValue, cause: KeyValue | undefined): Cause | undefined {
  const fields = cause?.modRevision === dead.modRevision ? fieldsOf<Cause>(cause) : {};
  return fields.reason === undefined ? undefined : (fields as Cause);
}

/** A key that somebody has overwritten must not stop the workers of the whole queue. */
function fieldsOf<Fields>(key: KeyValue): Partial<Fields> {
  try {
    return { ...(key.json() as Fields) };
  } catch {
    return {};
  }
}

/** Returns the keys that an operation has read, also inside nested transactions. */
export function keysRead(result: OperationResult | undefined): readonly KeyValue[] {
  if (result?.kind === "txn") return result.results.flatMap(keysRead);
  return result?.kind === "range" ? result.keyValues : [];
}

export function countOf(result: OperationResult | undefined): number {
  return result?.kind === "range" ? result.count : 0;
}
