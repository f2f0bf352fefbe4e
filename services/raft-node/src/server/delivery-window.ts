/**
 * The maximum number of sequence numbers remembered per sender. A message that arrives after this many later
 * messages is treated as a duplicate.
 */
export const SEQUENCES_MAX = 8192;
/** The maximum number of senders that are remembered. The least recently seen sender is evicted first. */
export const SENDERS_MAX = 1024;

/** The sequence numbers of one sender's messages that have been delivered. */
interface SenderWindow {
  /** All sequence numbers below this value count as delivered. */
  floor: number;
  readonly delivered: Set<number>;
}

/**
 * Detects messages that the broker delivers twice, however late. A duplicate proposal would overwrite a newer
 * value with an old one. Refused requests count as delivered too, because the sender retries them under a new
 * sequence number.
 *
 * A restart forgets all sequence numbers. This is safe, because each proposal names its term, and a restarted
 * member can lead only in a later term. The member refuses proposals for earlier terms with the reason
 * "restarted", since it may have accepted them before the restart.
 */
export class DeliveryWindow {
  readonly #senders = new Map<bigint, SenderWindow>();

  /**
   * Records a delivery.
   *
   * @returns `false` if this sequence number of the sender was delivered before.
   */
  recordDelivery(sender: bigint, sequence: number): boolean {
    const senderWindow = this.#getOrCreateWindow(sender);
    if (sequence < senderWindow.floor || senderWindow.delivered.has(sequence)) return false;
    senderWindow.delivered.add(sequence);
    if (senderWindow.delivered.size > SEQUENCES_MAX) this.#raiseFloor(senderWindow);
    return true;
  }

  /** Returns whether the sender's message with this sequence number was delivered. */
  has(sender: bigint, sequence: number): boolean {
    const { floor, delivered } = this.#getOrCreateWindow(sender);
    return sequence < floor || delivered.has(sequence);
  }

  #getOrCreateWindow(sender: bigint): SenderWindow {
    const existingWindow = this.#senders.get(sender);
    if (existingWindow !== undefined) {
      if (this.#senders.size > 1) {
        this.#senders.delete(sender); // moves the sender to the end of the map's order
        this.#senders.set(sender, existingWindow);
      }
      return existingWindow;
    }
    if (this.#senders.size === SENDERS_MAX) {
      const [leastRecentSender] = this.#senders.keys();
      this.#senders.delete(leastRecentSender!);
    }
    const senderWindow: SenderWindow = { floor: 0, delivered: new Set() };
    this.#senders.set(sender, senderWindow);
    return senderWindow;
  }

  /**
   * Forgets the older half of a sender's sequence numbers. Dropping so many at once means that the costly
   * sort is rarely needed.
   */
  #raiseFloor(senderWindow: SenderWindow): void {
    const newerHalf = [...senderWindow.delivered].sort((a, b) => a - b).slice(SEQUENCES_MAX / 2);
    senderWindow.floor = newerHalf[0]!;
    senderWindow.delivered.clear();
    for (const sequence of newerHalf) senderWindow.delivered.add(sequence);
  }
}
