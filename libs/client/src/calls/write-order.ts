/**
 * Makes the writes of one key take effect in the order of their calls.
 *
 * Many things can delay a write while a later one overtakes it: it waits for a lease or a schema, is sent in
 * fragments, is retried, or goes to another gateway. So each write is registered as an `OrderedWrite` when it
 * is called, and is sent only after the earlier writes of its keys have finished.
 *
 * That alone would allow only one write of a key per round trip. But the cluster keeps the order within one
 * message, so a write may also be sent in the same message as the writes before it.
 */
import { everyKey, rangeIncludes, type KeyRange } from "../values/key-range";

/**
 * The key or key range that a write changes, in the form that is sent to the cluster. The bytes must not
 * change while the write is pending.
 */
export interface WrittenKeys {
  readonly key?: Uint8Array | null;
  readonly rangeEnd?: Uint8Array | null;
}

/**
 * The key of an internal call option that passes a write's `OrderedWrite` on to the functions that carry out
 * the write. The key is a symbol, so that applications can't set this option.
 */
export const ORDERED_WRITE = Symbol("writePlace");

export interface OrderOptions {
  readonly [ORDERED_WRITE]?: OrderedWrite | undefined;
}

const EVERY_KEY: readonly WrittenKeys[] = [{ key: everyKey().start, rangeEnd: everyKey().end! }];
const NO_KEYS: readonly WrittenKeys[] = [];
/**
 * The maximum number of pending range deletes that are tracked, because each new write must be compared with
 * all of them. At the limit, the next range delete is treated as a write of every key. It waits for all
 * pending writes, so from then on only that delete needs to be tracked.
 */
const RANGE_WRITES_MAX = 64;
/**
 * `WriteOrder` removes finished writes from its list once they outnumber the pending writes by about this
 * many.
 */
const FINISHED_WRITES_MAX = 1024;

/** A pending write, linked to the earlier and later writes of the same keys. */
export class OrderedWrite {
  /**
   * Whether later writes of the same keys may be sent in the same message as this write. False if the
   * response may make the client send this write again. Later writes must then wait until this write has
   * finished.
   */
  mayShareMessage = true;
  /**
   * True if a later write of the same keys has or may have taken effect. This write must then not be sent
   * again.
   */
  isSuperseded = false;
  /** The message in which this write was last sent. */
  #message: object | undefined;
  /** The unfinished writes that directly precede this one. */
  #earlierWrites: Set<OrderedWrite> | undefined;
  /** The writes of the same keys that directly follow this one. */
  #laterWrites: OrderedWrite[] | undefined;
  /** True while the write is queued for the batch of this event loop turn. */
  #isQueued = false;
  /**
   * The number of earlier writes of the same keys that are not queued for the same batch. This write can't be
   * sent until the number is 0.
   */
  #blockerCount = 0;
  #hasEnded = false;
  /** The function that sends this write, kept until no earlier write blocks it. */
  #pendingSend: (() => void) | undefined;

  /**
   * @param onDone Called when this write and all earlier writes of its keys have finished. From then on
   *   `keys` is empty.
   */
  constructor(
    public keys: readonly WrittenKeys[],
    private readonly onDone: (write: OrderedWrite) => void,
  ) {}

  get hasEarlier(): boolean {
    return this.#earlierWrites !== undefined && this.#earlierWrites.size > 0;
  }

  addPredecessor(earlierWrite: OrderedWrite): void {
    if (earlierWrite === this || this.#earlierWrites?.has(earlierWrite) === true) return;
    (this.#earlierWrites ??= new Set()).add(earlierWrite);
    (earlierWrite.#laterWrites ??= []).push(this);
    if (!earlierWrite.#isQueued) this.#blockerCount += 1;
  }

  /** Calls `send` once each earlier write has finished or is queued for the current batch. */
  whenSendable(send: () => void): void {
    if (this.#blockerCount === 0) send();
    else this.#pendingSend = send;
  }

  /** Called when the write is queued for the current batch. */
  markQueued(): void {
    this.#setQueued(this.mayShareMessage && this.#blockerCount === 0);
    if (this.#isQueued) this.#wakeLaterWrites();
  }

  /** Called when the batcher takes the write from its queue to build messages. */
  markDequeued(): void {
    this.#setQueued(false);
  }

  /**
   * Adds the write to a message, unless an earlier write of its keys is neither finished nor in this message.
   *
   * @returns Whether the write was added.
   */
  joinMessage(message: object): boolean {
    if (this.#earlierWrites?.values().some((earlier) => earlier.#message !== message) === true) return false;
    this.#message = message;
    return true;
  }

  /**
   * Marks the earlier writes of the same keys as superseded. Called if this write, or a later write in the
   * same message, has or may have taken effect.
   */
  supersedePredecessors(): void {
    for (const earlier of this.#earlierWrites ?? []) earlier.isSuperseded = true;
  }

  /** Called when the write has succeeded or failed. */
  end(): void {
    this.#hasEnded = true;
    this.#setQueued(false);
    this.#pendingSend = undefined;
    this.#finishOrSendIfReady();
  }

  #setQueued(isQueued: boolean): void {
    if (isQueued === this.#isQueued) return;
    this.#isQueued = isQueued;
    if (this.#laterWrites !== undefined)
      for (const later of this.#laterWrites) later.#blockerCount += isQueued ? -1 : 1;
  }

  #finishOrSendIfReady(): void {
    if (this.#hasEnded && !this.hasEarlier) {
      this.onDone(this);
      this.keys = NO_KEYS;
      this.#message = undefined;
      if (this.#laterWrites === undefined) return;
      for (const later of this.#laterWrites) {
        later.#earlierWrites!.delete(this);
        later.#blockerCount -= 1;
      }
      this.#wakeLaterWrites();
      this.#laterWrites = undefined;
    } else if (this.#pendingSend !== undefined && this.#blockerCount === 0) {
      const send = this.#pendingSend;
      this.#pendingSend = undefined;
      send();
    }
  }

  /**
   * The writes that wait to be woken. Waking one write may wake the next, so a queue is used: thousands of
   * nested calls would overflow the stack.
   */
  static #wakeQueue: OrderedWrite[] | undefined;

  #wakeLaterWrites(): void {
    if (this.#laterWrites === undefined) return;
    if (OrderedWrite.#wakeQueue !== undefined) {
      for (const later of this.#laterWrites) OrderedWrite.#wakeQueue.push(later);
      return;
    }
    OrderedWrite.#wakeQueue = [...this.#laterWrites];
    try {
      for (const write of OrderedWrite.#wakeQueue) write.#finishOrSendIfReady();
    } finally {
      OrderedWrite.#wakeQueue = undefined;
    }
  }
}

/** The pending writes of one client. */
export class WriteOrder {
  /**
   * The last pending write of each key. The map uses the key's hash, because converting keys to strings would
   * slow a put by 5 %. A hash collision only causes a needless wait.
   */
  readonly #lastWriteByKeyHash = new Map<number, OrderedWrite>();
  readonly #rangeWrites = new Set<OrderedWrite>();
  /** All writes that later writes may have to wait for. Finished writes are pruned from time to time. */
  #writes: OrderedWrite[] = [];
  /** The length of `#writes` above which finished writes are removed from it. */
  #pruneThreshold = FINISHED_WRITES_MAX;

  get isEmpty(): boolean {
    return this.#lastWriteByKeyHash.size === 0 && this.#rangeWrites.size === 0;
  }

  /**
   * Registers a write behind all pending writes of these keys. The caller must call `end` on the result.
   *
   * @param blocksLaterWrites False if later writes don't wait for this one.
   */
  enter(writtenKeys: readonly WrittenKeys[], blocksLaterWrites = true): OrderedWrite {
    const hasRange = writtenKeys.some(isRange);
    const replacesAllTrackedWrites =
      blocksLaterWrites && hasRange && this.#rangeWrites.size >= RANGE_WRITES_MAX;
    const write = new OrderedWrite(replacesAllTrackedWrites ? EVERY_KEY : writtenKeys, this.#untrack);
    if (hasRange || this.#rangeWrites.size > 0)
      for (const earlier of hasRange ? this.#writes : this.#rangeWrites)
        if (keysOverlap(earlier.keys, write.keys)) write.addPredecessor(earlier);
    if (replacesAllTrackedWrites) {
      this.#writes = [];
      this.#rangeWrites.clear();
    }
    for (const keys of write.keys) {
      if (isRange(keys)) continue;
      const hash = hashOf(keys.key!);
      const lastWrite = this.#lastWriteByKeyHash.get(hash);
      if (lastWrite !== undefined) write.addPredecessor(lastWrite);
      if (blocksLaterWrites) this.#lastWriteByKeyHash.set(hash, write);
    }
    if (blocksLaterWrites) this.#track(write, hasRange);
    return write;
  }

  #track(write: OrderedWrite, hasRange: boolean): void {
    if (hasRange) this.#rangeWrites.add(write);
    if (this.#writes.push(write) <= this.#pruneThreshold) return;
    this.#writes = this.#writes.filter(({ keys: writtenKeys }) => writtenKeys.length > 0);
    this.#pruneThreshold = 2 * this.#writes.length + FINISHED_WRITES_MAX;
  }

  readonly #untrack = (write: OrderedWrite): void => {
    for (const keys of write.keys) {
      if (isRange(keys)) this.#rangeWrites.delete(write);
      else {
        const hash = hashOf(keys.key!);
        if (this.#lastWriteByKeyHash.get(hash) === write) this.#lastWriteByKeyHash.delete(hash);
      }
    }
  };
}

function isRange({ rangeEnd }: WrittenKeys): boolean {
  return rangeEnd != null;
}

function keysOverlap(firstKeys: readonly WrittenKeys[], secondKeys: readonly WrittenKeys[]): boolean {
  const rangeOf = ({ key, rangeEnd }: WrittenKeys): KeyRange => ({ start: key!, end: rangeEnd ?? undefined });
  return firstKeys.some((keys) =>
    secondKeys.some(
      (other) => rangeIncludes(rangeOf(keys), other.key!) || rangeIncludes(rangeOf(other), keys.key!),
    ),
  );
}

/** FNV-1a, cut to the 30 bits that V8 stores without an allocation. */
function hashOf(key: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (let index = 0; index < key.length; index += 1) hash = Math.imul(hash ^ key[index]!, 0x01000193);
  return hash >>> 2;
}
