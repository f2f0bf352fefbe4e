/**
 * Sequence numbers kept per sender. A message that arrives after this many later ones counts as a repetition.
 */
export const SEQUENCES_MAX = 8192;
/** The most senders that are remembered. The least recently seen one is forgotten first. */
export const SENDERS_MAX = 1024;

interface SenderWindow {
  /** All numbers below this one count as delivered. */
  floor: number;
  readonly delivered: Set<number>;
}

/**
 * Drops messages that the broker delivers twice, however late. A repeated proposal would overwrite a newer
 * value with an old one. Refused requests count as delivered too, because their sender repeats them under
 * another number.
 *
 * A restart forgets all numbers. This is safe, because the member leads again only in a later term. It
 * refuses requests for earlier terms with "restarted", since it may have accepted them before.
 */
export class DeliveryWindow {
  readonly #senders = new Map<bigint, SenderWindow>();

  /**
   * Records a delivery.
   *
   * @returns `false` if this sequence number of the sender was delivered before.
   */
  recordDelivery(sender: bigint, sequence: number): boolean {
    const window = this.#windowFor(sender);
    if (sequence < window.floor || window.delivered.has(sequence)) return false;
    window.delivered.add(sequence);
    if (window.delivered.size > SEQUENCES_MAX) this.#raiseFloor(window);
    return true;
  }

  /** Returns whether this number of the sender was delivered. */
  has(sender: bigint, sequence: number): boolean {
    const { floor, delivered } = this.#windowFor(sender);
    return sequence < floor || delivered.has(sequence);
  }

  #windowFor(sender: bigint): SenderWindow {
    const existing = this.#senders.get(sender);
    if (existing !== undefined) {
      if (this.#senders.size > 1) {
        this.#senders.delete(sender); // moves the sender to the end of the map's order
        this.#senders.set(sender, existing);
      }
      return existing;
    }
    if (this.#senders.size === SENDERS_MAX) {
      const [eldest] = this.#senders.keys();
      this.#senders.delete(eldest!);
    }
    const window: SenderWindow = { floor: 0, delivered: new Set() };
    this.#senders.set(sender, window);
    return window;
  }

  /** Forgets the older half at once, so that sorting is rare. */
  #raiseFloor(window: SenderWindow): void {
    const newerHalf = [...window.delivered].sort((a, b) => a - b).slice(SEQUENCES_MAX / 2);
    window.floor = newerHalf[0]!;
    window.delivered.clear();
    for (const sequence of newerHalf) window.delivered.add(sequence);
  }
}
