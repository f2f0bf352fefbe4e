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

/** A key or a range, as the cluster knows it. Its bytes must not change while the write is pending. */
export interface WrittenKeys {
  readonly key?: Uint8Array | null;
  readonly rangeEnd?: Uint8Array | null;
}

/**
 * The internal option that passes an `OrderedWrite` on to the steps of its write. It is a symbol, so that
 * applications can't set it.
 */
export const ORDERED_WRITE = Symbol("writePlace");

export interface OrderOptions {
  readonly [ORDERED_WRITE]?: OrderedWrite | undefined;
}

const EVERY_KEY: readonly WrittenKeys[] = [{ key: everyKey().start, rangeEnd: everyKey().end! }];
const NO_KEYS: readonly WrittenKeys[] = [];
/**
 * The most pending range deletes that are tracked, because each write is compared with all of them. Beyond
 * that, the next one counts as a write of every key and replaces them.
 */
const RANGE_WRITES_MAX = 64;
/**
 * How many finished writes may stay in the list before it is pruned, in addition to as many as are pending.
 */
const FINISHED_WRITES_MAX = 1024;

/** A pending write, linked to the earlier and later writes of the same keys. */
export class OrderedWrite {
  /**
   * False if the write may be sent again after an ordinary response. Later writes must then wait until it has
   * finished.
   */
  mayShareMessage = true;
  /**
   * True if a later write of the same keys has or may have taken effect. This write must then not be sent
   * again.
   */
  isSuperseded = false;
  /** The message in which it was last sent. */
  #message: object | undefined;
  /** The unfinished writes that directly precede this one. */
  #predecessors: Set<OrderedWrite> | undefined;
  #successors: OrderedWrite[] | undefined;
  /** True while the write is queued for the batch of this event loop turn. */
  #isQueued = false;
  /**
   * The number of predecessors that are not queued for the same batch. The write can't be sent until it is 0.
   */
  #blockerCount = 0;
  #hasEnded = false;
  #send: (() => void) | undefined;

  /**
   * @param onDone Called when this write and all earlier writes of its keys have finished. From then on
   *   `keys` is empty.
   */
  constructor(
    public keys: readonly WrittenKeys[],
    private readonly onDone: (write: OrderedWrite) => void,
  ) {}

  get hasEarlier(): boolean {
    return this.#predecessors !== undefined && this.#predecessors.size > 0;
  }

  addPredecessor(earlier: OrderedWrite): void {
    if (earlier === this || this.#predecessors?.has(earlier) === true) return;
    (this.#predecessors ??= new Set()).add(earlier);
    (earlier.#successors ??= []).push(this);
    if (!earlier.#isQueued) this.#blockerCount += 1;
  }

  /** Calls `send` once each earlier write has finished or is queued for the current batch. */
  whenSendable(send: () => void): void {
    if (this.#blockerCount === 0) send();
    else this.#send = send;
  }

  /** Called when the write is queued for the current batch. */
  markQueued(): void {
    this.#setQueued(this.mayShareMessage && this.#blockerCount === 0);
    if (this.#isQueued) this.#wakeSuccessors();
  }

  /** Called when the batcher takes the write from its queue to build messages. */
  markDequeued(): void {
    this.#setQueued(false);
  }

  /**
   * Adds the write to a message. Returns false if an earlier write is neither finished nor in this message.
   *
   * @returns False if an earlier write is neither done nor in this message.
   */
  joinMessage(message: object): boolean {
    if (this.#predecessors?.values().some((earlier) => earlier.#message !== message) === true) return false;
    this.#message = message;
    return true;
  }

  /**
   * Marks the predecessors as superseded. Called if this write, or a later one in its message, has or may
   * have taken effect.
   */
  supersedePredecessors(): void {
    for (const earlier of this.#predecessors ?? []) earlier.isSuperseded = true;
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
    if (this.#successors !== undefined)
      for (const later of this.#successors) later.#blockerCount += isQueued ? -1 : 1;
  }

  #advance(): void {
    if (this.#hasEnded && !this.hasEarlier) {
      this.onDone(this);
      this.keys = NO_KEYS;
      this.#message = undefined;
      if (this.#successors === undefined) return;
      for (const later of this.#successors) {
        later.#predecessors!.delete(this);
        later.#blockerCount -= 1;
      }
      this.#wakeSuccessors();
      this.#successors = undefined;
    } else if (this.#send !== undefined && this.#blockerCount === 0) {
      const send = this.#send;
      this.#send = undefined;
      send();
    }
  }

  /**
   * The work list of writes to advance. Each may wake the next, and thousands of nested calls would overflow
   * the stack.
   */
  static #wakeQueue: OrderedWrite[] | undefined;

  #wakeSuccessors(): void {
    if (this.#successors === undefined) return;
    if (OrderedWrite.#wakeQueue !== undefined) {
      for (const later of this.#successors) OrderedWrite.#wakeQueue.push(later);
      return;
    }
    OrderedWrite.#wakeQueue = [...this.#successors];
    try {
      for (const write of OrderedWrite.#wakeQueue) write.#advance();
    } finally {
      OrderedWrite.#wakeQueue = undefined;
    }
  }
}

/** The pending writes of one client. */
export class WriteOrder {
  /**
   * The last pending write of each key, by the key's hash: strings as map keys would slow a put by 5 %. A
   * hash collision only causes a needless wait.
   */
  readonly #lastWriteByKeyHash = new Map<number, OrderedWrite>();
  readonly #rangeWrites = new Set<OrderedWrite>();
  /** All writes that later ones may wait for. Finished ones are pruned from time to time. */
  #writes: OrderedWrite[] = [];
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
    const replacesAll = blocksLaterWrites && hasRange && this.#rangeWrites.size >= RANGE_WRITES_MAX;
    const write = new OrderedWrite(replacesAll ? EVERY_KEY : writtenKeys, this.#forget);
    if (hasRange || this.#rangeWrites.size > 0)
      for (const earlier of hasRange ? this.#writes : this.#rangeWrites)
        if (keysOverlap(earlier.keys, write.keys)) write.addPredecessor(earlier);
    if (replacesAll) {
      this.#writes = [];
      this.#rangeWrites.clear();
    }
    for (const keys of write.keys) {
      if (isRange(keys)) continue;
      const hash = hashOf(keys.key!);
      const last = this.#lastWriteByKeyHash.get(hash);
      if (last !== undefined) write.addPredecessor(last);
      if (blocksLaterWrites) this.#lastWriteByKeyHash.set(hash, write);
    }
    if (blocksLaterWrites) this.#add(write, hasRange);
    return write;
  }

  #add(write: OrderedWrite, hasRange: boolean): void {
    if (hasRange) this.#rangeWrites.add(write);
    if (this.#writes.push(write) <= this.#pruneThreshold) return;
    this.#writes = this.#writes.filter(({ keys: written }) => written.length > 0);
    this.#pruneThreshold = 2 * this.#writes.length + FINISHED_WRITES_MAX;
  }

  readonly #forget = (write: OrderedWrite): void => {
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

function keysOverlap(some: readonly WrittenKeys[], others: readonly WrittenKeys[]): boolean {
  const rangeOf = ({ key, rangeEnd }: WrittenKeys): KeyRange => ({ start: key!, end: rangeEnd ?? undefined });
  return some.some((keys) =>
    others.some(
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
