/**
 * Lets the writes of one key take effect in the order of their calls.
 *
 * Many things can hold a write up while a later one passes: it waits for a lease or a schema, is sent in parts, is sent again, or goes to
 * another gateway. So each write takes a *place* when it is called, and leaves only after the earlier writes of its keys have ended.
 *
 * That alone would allow one write of a key for each round trip. But the cluster keeps the order within one message. So a write may also
 * leave in the same message as those before it.
 */
import { everyKey, includes, type KeyRange } from "../values/key-range";

/** A key or a range, as the cluster knows it. Its bytes must not change while the write is pending. */
export interface WrittenKeys {
  readonly key?: Uint8Array | null;
  readonly rangeEnd?: Uint8Array | null;
}

/** A symbol, because it is no option for applications. It passes the place of a write on to its steps. */
export const WRITE_PLACE = Symbol("writePlace");

export interface OrderOptions {
  readonly [WRITE_PLACE]?: WritePlace | undefined;
}

const EVERY_KEY: readonly WrittenKeys[] = [{ key: everyKey().start, rangeEnd: everyKey().end! }];
const NOTHING: readonly WrittenKeys[] = [];
/** Each write is compared with all pending deletes of ranges. Beyond so many, the next one counts as a write of every key and replaces them. */
const RANGE_WRITES_MAX = 64;
/** So many places that are done may stay in the list of pending ones, beyond as many as are pending. */
const DONE_PLACES_MAX = 1024;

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

  /** @param onDone Called when it and all earlier writes of its keys have ended. From then on `written` is empty. */
  constructor(
    public written: readonly WrittenKeys[],
    private readonly onDone: (place: WritePlace) => void,
  ) {}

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
    if (this.#later !== undefined) for (const later of this.#later) later.#blockers += isQueued ? -1 : 1;
  }

  #advance(): void {
    if (this.#hasEnded && !this.hasEarlier) {
      this.onDone(this);
      this.written = NOTHING;
      this.#message = undefined;
      if (this.#later === undefined) return;
      for (const later of this.#later) {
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

/** The pending writes of one client. */
export class WriteOrder {
  /** By the hash of the key, because strings as keys would cost a put 5 %. Keys with the same hash only wait for each other needlessly. */
  readonly #lastOfKey = new Map<number, WritePlace>();
  readonly #rangeWrites = new Set<WritePlace>();
  /** All places that later writes wait for. Those that are done are removed now and then. */
  #places: WritePlace[] = [];
  #pruneAbove = DONE_PLACES_MAX;

  get isEmpty(): boolean {
    return this.#lastOfKey.size === 0 && this.#rangeWrites.size === 0;
  }

  /**
   * Returns a place behind all pending writes of these keys. Its `end` must follow.
   *
   * @param holdsLater False: later writes don't wait for this one.
   */
  enter(written: readonly WrittenKeys[], holdsLater = true): WritePlace {
    const hasRange = written.some(isRange);
    const replacesAll = holdsLater && hasRange && this.#rangeWrites.size >= RANGE_WRITES_MAX;
    const place = new WritePlace(replacesAll ? EVERY_KEY : written, this.#forget);
    if (hasRange || this.#rangeWrites.size > 0)
      for (const earlier of hasRange ? this.#places : this.#rangeWrites)
        if (overlap(earlier.written, place.written)) place.follow(earlier);
    if (replacesAll) {
      this.#places = [];
      this.#rangeWrites.clear();
    }
    for (const keys of place.written) {
      if (isRange(keys)) continue;
      const hash = hashOf(keys.key!);
      const last = this.#lastOfKey.get(hash);
      if (last !== undefined) place.follow(last);
      if (holdsLater) this.#lastOfKey.set(hash, place);
    }
    if (holdsLater) this.#add(place, hasRange);
    return place;
  }

  #add(place: WritePlace, hasRange: boolean): void {
    if (hasRange) this.#rangeWrites.add(place);
    if (this.#places.push(place) <= this.#pruneAbove) return;
    this.#places = this.#places.filter(({ written }) => written.length > 0);
    this.#pruneAbove = 2 * this.#places.length + DONE_PLACES_MAX;
  }

  readonly #forget = (place: WritePlace): void => {
    for (const keys of place.written) {
      if (isRange(keys)) this.#rangeWrites.delete(place);
      else {
        const hash = hashOf(keys.key!);
        if (this.#lastOfKey.get(hash) === place) this.#lastOfKey.delete(hash);
      }
    }
  };
}

function isRange({ rangeEnd }: WrittenKeys): boolean {
  return rangeEnd != null;
}

function overlap(some: readonly WrittenKeys[], others: readonly WrittenKeys[]): boolean {
  const rangeOf = ({ key, rangeEnd }: WrittenKeys): KeyRange => ({ start: key!, end: rangeEnd ?? undefined });
  return some.some((one) =>
    others.some((other) => includes(rangeOf(one), other.key!) || includes(rangeOf(other), one.key!)),
  );
}

/** FNV-1a, cut to the 30 bits that V8 stores without an allocation. */
function hashOf(key: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < key.length; at += 1) hash = Math.imul(hash ^ key[at]!, 0x01000193);
  return hash >>> 2;
}
