/**
 * Lets the writes of one key take effect in the order of their calls.
 *
 * Many things can hold a write up while a later one passes: it waits for a lease or a schema, is sent in parts, is sent again, or goes to
 * another gateway. So each write takes a *place* when it is called, and leaves only after the earlier writes of its keys have ended.
 *
 * That alone would allow one write of a key for each round trip. But the cluster keeps the order within one message. So a write may also
 * leave in the same message as those before it.
 */
import { binaryString } from "@quorate/base";
import { isUnbounded } from "../values/key-range";

/** A key or a range, as the cluster knows it. */
export interface WrittenKeys {
  readonly key?: Uint8Array | null;
  readonly rangeEnd?: Uint8Array | null;
}

/** A symbol, because it is no option for applications. It passes the place of a write on to its steps. */
export const WRITE_PLACE = Symbol("writePlace");

export interface OrderOptions {
  readonly [WRITE_PLACE]?: WritePlace | undefined;
}

/** Keys as binary strings. `end` is excluded, and `undefined` stands for no end. */
interface Interval {
  readonly start: string;
  readonly end: string | undefined;
}

const EVERY_KEY: Interval = { start: "", end: undefined };
/** Each write is compared with all pending deletes of ranges. Beyond so many, the next one counts as a write of every key and replaces them. */
const RANGE_WRITES_MAX = 64;

/** A write's place among those of its keys. */
export class WritePlace {
  /** False if the write may be sent again after an ordinary answer, so that later ones must wait for its end. */
  mayShareMessage = true;
  /** True if a later write of its keys has or may have taken effect. It must not be sent again then. */
  isOvertaken = false;
  /** The message in which it was last sent. */
  #message: object | undefined;
  /** The writes that come directly before it, and are not done. */
  #earlier: Set<WritePlace> | undefined;
  #later: WritePlace[] | undefined;
  /** True while it waits for the message of this turn. */
  #isQueued = false;
  /** How many of the earlier writes are not queued. */
  #blockers = 0;
  #hasEnded = false;
  #send: (() => void) | undefined;

  /** @param onDone Called when it and all earlier writes of its keys have ended. */
  constructor(private readonly onDone: (place: WritePlace) => void) {}

  get hasEarlier(): boolean {
    return this.#earlier !== undefined && this.#earlier.size > 0;
  }

  follow(earlier: WritePlace): void {
    if (earlier === this || this.#earlier?.has(earlier) === true) return;
    (this.#earlier ??= new Set()).add(earlier);
    (earlier.#later ??= []).push(this);
    if (!earlier.#isQueued) this.#blockers += 1;
  }

  /** Calls `send` once each earlier write is done, or waits for the message of this turn. */
  whenDue(send: () => void): void {
    if (this.#blockers === 0) send();
    else this.#send = send;
  }

  /** Called when it waits for the message of this turn. */
  queued(): void {
    this.#setQueued(this.mayShareMessage && this.#blockers === 0);
    if (this.#isQueued) this.#wakeLater();
  }

  /** Called when the messages of its turn are being made. */
  dequeued(): void {
    this.#setQueued(false);
  }

  /** @returns False if an earlier write is neither done nor in this message. */
  joinMessage(message: object): boolean {
    if (this.#earlier?.values().some((earlier) => earlier.#message !== message) === true) return false;
    this.#message = message;
    return true;
  }

  /** Called if it, or a later write of its message, has or may have taken effect. */
  overtakeEarlier(): void {
    for (const earlier of this.#earlier ?? []) earlier.isOvertaken = true;
  }

  /** Called when the write has succeeded or failed. */
  end(): void {
    this.#hasEnded = true;
    this.#setQueued(false);
    this.#send = undefined;
    this.#advance();
  }

  #setQueued(isQueued: boolean): void {
    if (isQueued === this.#isQueued) return;
    this.#isQueued = isQueued;
    for (const later of this.#later ?? []) later.#blockers += isQueued ? -1 : 1;
  }

  #advance(): void {
    if (this.#hasEnded && !this.hasEarlier) {
      this.onDone(this);
      for (const later of this.#later ?? []) {
        later.#earlier!.delete(this);
        later.#blockers -= 1;
      }
      this.#wakeLater();
      this.#later = undefined;
    } else if (this.#send !== undefined && this.#blockers === 0) {
      const send = this.#send;
      this.#send = undefined;
      send();
    }
  }

  /** The places that are to advance. Each may wake the next, and thousands of nested calls would overflow the stack. */
  static #woken: WritePlace[] | undefined;

  #wakeLater(): void {
    if (this.#later === undefined) return;
    if (WritePlace.#woken !== undefined) {
      for (const later of this.#later) WritePlace.#woken.push(later);
      return;
    }
    WritePlace.#woken = [...this.#later];
    try {
      for (const place of WritePlace.#woken) place.#advance();
    } finally {
      WritePlace.#woken = undefined;
    }
  }
}

/** The pending writes of one client, by their keys. */
export class WriteOrder {
  readonly #lastOfKey = new Map<string, WritePlace>();
  readonly #rangesOf = new Map<WritePlace, readonly Interval[]>();

  get isEmpty(): boolean {
    return this.#lastOfKey.size === 0 && this.#rangesOf.size === 0;
  }

  /**
   * Returns a place behind all pending writes of these keys. Its `end` must follow.
   *
   * @param holdsLater False: later writes don't wait for this one.
   */
  enter(written: readonly WrittenKeys[], holdsLater = true): WritePlace {
    const keys: string[] = [];
    let ranges: Interval[] = [];
    for (const { key, rangeEnd } of written) {
      const start = binaryString(key!);
      if (rangeEnd == null) keys.push(start);
      else ranges.push({ start, end: isUnbounded(rangeEnd) ? undefined : binaryString(rangeEnd) });
    }
    const replacesAll = holdsLater && ranges.length > 0 && this.#rangesOf.size >= RANGE_WRITES_MAX;
    if (replacesAll) ranges = [EVERY_KEY];
    const place = new WritePlace((done) => this.#forget(done, keys));
    this.#followEarlier(place, keys, ranges);
    if (replacesAll) {
      this.#lastOfKey.clear();
      this.#rangesOf.clear();
    }
    if (!holdsLater) return place;
    for (const key of keys) this.#lastOfKey.set(key, place);
    if (ranges.length > 0) this.#rangesOf.set(place, ranges);
    return place;
  }

  #followEarlier(place: WritePlace, keys: readonly string[], ranges: readonly Interval[]): void {
    for (const key of keys) {
      const last = this.#lastOfKey.get(key);
      if (last !== undefined) place.follow(last);
    }
    for (const range of ranges)
      for (const [key, last] of this.#lastOfKey) if (includes(range, key)) place.follow(last);
    if (this.#rangesOf.size === 0) return;
    const meets = (other: Interval): boolean =>
      keys.some((key) => includes(other, key)) ||
      ranges.some((range) => includes(other, range.start) || includes(range, other.start));
    for (const [earlier, others] of this.#rangesOf) if (others.some(meets)) place.follow(earlier);
  }

  #forget(place: WritePlace, keys: readonly string[]): void {
    for (const key of keys) if (this.#lastOfKey.get(key) === place) this.#lastOfKey.delete(key);
    this.#rangesOf.delete(place);
  }
}

function includes({ start, end }: Interval, key: string): boolean {
  return key >= start && (end === undefined || key < end);
}
