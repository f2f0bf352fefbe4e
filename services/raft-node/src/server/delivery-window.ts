/** Sequence numbers kept per sender. A message that arrives after this many later ones counts as a repetition. */
export const SEQUENCES_MAX = 8192;
/** Senders that are remembered. The one that was silent longest is forgotten first. */
export const SENDERS_MAX = 1024;

interface Window {
  /** All numbers below this one count as delivered. */
  floor: number;
  readonly seen: Set<number>;
}

/**
 * Drops messages that the broker delivers twice, however late. A repeated proposal would overwrite a newer value with
 * an old one. Refused requests count as delivered too, because their sender repeats them under another number.
 *
 * A restart forgets all numbers. This is safe, because the member leads again only in a later term. It refuses requests
 * for earlier terms with "restarted", since it may have accepted them before.
 */
export class DeliveryWindow {
  readonly #senders = new Map<bigint, Window>();

  /** @returns `false` if this number of the sender was delivered before. */
  first(sender: bigint, sequence: number): boolean {
    const window = this.#window(sender);
    if (sequence < window.floor || window.seen.has(sequence)) return false;
    window.seen.add(sequence);
    if (window.seen.size > SEQUENCES_MAX) this.#raiseFloor(window);
    return true;
  }

  /** Returns whether this number of the sender was delivered. */
  has(sender: bigint, sequence: number): boolean {
    const { floor, seen } = this.#window(sender);
    return sequence < floor || seen.has(sequence);
  }

  #window(sender: bigint): Window {
    const known = this.#senders.get(sender);
    if (known !== undefined) {
      if (this.#senders.size > 1) {
        this.#senders.delete(sender); // moves the sender to the end of the map's order
        this.#senders.set(sender, known);
      }
      return known;
    }
    if (this.#senders.size === SENDERS_MAX) {
      const [eldest] = this.#senders.keys();
      this.#senders.delete(eldest!);
    }
    const window: Window = { floor: 0, seen: new Set() };
    this.#senders.set(sender, window);
    return window;
  }

  /** Forgets the older half at once, so that sorting is rare. */
  #raiseFloor(window: Window): void {
    const kept = [...window.seen].sort((a, b) => a - b).slice(SEQUENCES_MAX / 2);
    window.floor = kept[0]!;
    window.seen.clear();
    for (const sequence of kept) window.seen.add(sequence);
  }
}
