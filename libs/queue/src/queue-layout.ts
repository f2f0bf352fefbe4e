import { chosenPartOf } from "./chosen-ids";
import type { Found, KeyRange, Read, StoredKey } from "./queue-store";

/**
 * The keys of a job are `NAME/PART/ID`:
 *
 * - `jobs` holds its payload until it is finished. Each take writes it again, so its version counts the
 *   takes.
 * - `ready` exists while it waits. It holds the trace context of the `add`, if that had one, or marks the job
 *   as the suspect of a crash.
 * - `taken` exists while a worker has it, and is attached to that worker's lease. One such hold on a job is a
 *   *take*.
 * - `dead` holds its payload, in place of `jobs`, after the last attempt, and `causes` tells why.
 * - `delayed/TIME` exists while it waits for that time. `taken` exists then too, without a lease, so that the
 *   job doesn't count as abandoned. It holds TIME, by which the other key is found.
 * - `excused` exists if some takes don't count as attempts, or if it waits for another job: see `Excused`.
 * - `names` leads from an id that the caller of `add` has chosen to the newest job with that id, as long as
 *   that exists. Its ID is the chosen one. Older jobs with the id were dead or running when the newest was
 *   added.
 * - `ids` remembers a chosen id for an hour, also after the job is finished.
 *
 * A job that is neither ready nor taken is abandoned: the lease of its worker has ended. Delays, excuses and
 * causes need space, so workers do without them when a quota is full. No other step replaces a key by a
 * larger one.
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
 * The key that marks a queue as paused is the queue's name plus this suffix. The key is under `names/`,
 * because any other new key of a queue `app/jobs` would look like a job to the workers of a queue `app`. It
 * can't collide with the caller-chosen ids under `names/`, because slashes in those ids are escaped.
 */
export const PAUSE_SUFFIX = "/names/queue/paused";

/** A string that sorts after all ids that begin with a digit. */
export const AFTER_DIGITS = ":";
/**
 * Matches a key of a nested queue. A queue is nested if its keys lie within the key range of another queue:
 * for example, `app/jobs` is nested in `app`.
 */
const NESTED_KEY = /(?:^|\/)(?:(?:jobs|ready|taken|dead|causes|delayed|excused)\/\d{16}|(?:names|ids)\/)/;
/**
 * The number of digits to which a time in milliseconds since 1970 is padded. Padded times sort correctly as
 * text.
 */
const TIME_DIGITS = 16;

const encoder = new TextEncoder();

/** Builds and parses the keys of one queue. Programs in other languages use the same layout. */
export class QueueLayout {
  /**
   * The key that exists while the queue is paused. A worker can take a job only while this key is missing.
   */
  readonly pauseKey: string;

  constructor(readonly name: string) {
    this.pauseKey = `${name}${PAUSE_SUFFIX}`;
  }

  /** Returns a job's key `NAME/PART/ID`. Without an id, returns the prefix `NAME/PART/`. */
  of(part: Part, id = ""): string {
    return `${this.name}/${part}/${id}`;
  }

  /** Returns the range of one key. */
  only(part: Part, id: string): KeyRange {
    return { start: encodeUtf8(this.of(part, id)) };
  }

  all(part: Part): KeyRange {
    return this.between(part, "");
  }

  /**
   * Returns the range of the keys under `NAME/PART/` whose ids are `from` or greater.
   *
   * @param to The exclusive end of the ids. Default: no end.
   */
  between(part: Part, from: string, to?: string): KeyRange {
    const end = to === undefined ? `${this.name}/${part}0` : this.of(part, to);
    return { start: encodeUtf8(this.of(part, from)), end: encodeUtf8(end) };
  }

  /**
   * The range of the keys under `NAME/delayed/`. It excludes the keys of a nested queue named `NAME/delayed`.
   */
  get delays(): KeyRange {
    return this.between("delayed", "0", AFTER_DIGITS);
  }

  /** Returns the job id in a key, or `undefined` if the key is not under `NAME/PART/`. */
  idOf(part: Part, { keyText }: StoredKey): string | undefined {
    const partPrefix = this.of(part);
    if (!keyText.startsWith(partPrefix)) return undefined;
    const id = keyText.slice(partPrefix.length);
    // An id with invalid UTF-8 would encode back to a different key, so workers would try to take the job for
    // ever.
    if (id.includes("\uFFFD")) throw this.refusal(`the id of a job must be UTF-8: ${keyText}`);
    if (NESTED_KEY.test(id))
      throw this.refusal(
        `another queue has keys among those of ${this.name}, and needs another name: ${keyText}`,
      );
    return id;
  }

  /**
   * The read request that finds the keys of a nested queue, such as `NAME/jobs`, among this queue's keys in
   * `jobs`. Pass its result to {@link nestedCountOf}.
   */
  get nested(): Read {
    return { ...this.between("jobs", AFTER_DIGITS), limit: 1, keysOnly: true };
  }

  /** Returns how many keys belong to a nested queue, given the result of the read request {@link nested}. */
  nestedCountOf({ keyValues, count }: Found): number {
    return NESTED_KEY.test(keyValues[0]?.keyText.slice(this.of("jobs").length) ?? "") ? count : 0;
  }

  /** Returns the key that delays a job until `time`. The time is a result of {@link formatDueTime}. */
  delayedUntil(time: string, id: string): string {
    return this.of("delayed", `${time}/${id}`);
  }

  /** Parses a key under `delayed/` into the job's due time and id. */
  delayOf(key: StoredKey): { readonly untilMs: number; readonly id: string } {
    const timeAndId = this.idOf("delayed", key)!;
    return { untilMs: Number(timeAndId.slice(0, TIME_DIGITS)) || 0, id: timeAndId.slice(TIME_DIGITS + 1) };
  }

  /** Returns the key in `names` for a job's caller-chosen id, or `undefined` if the job has no such id. */
  nameOf(id: string): string | undefined {
    const chosen = chosenPartOf(id);
    return chosen === undefined ? undefined : this.of("names", chosen);
  }

  /** Returns the error for a stored key that can't be part of this queue. */
  protected refusal(message: string): Error {
    return new TypeError(message);
  }
}

export function formatDueTime(ms: number): string {
  return `${Math.min(Math.ceil(ms), Number.MAX_SAFE_INTEGER)}`.padStart(TIME_DIGITS, "0");
}

export function encodeUtf8(text: string): Uint8Array {
  return encoder.encode(text);
}
