/** What a client has written recently. */
export interface WriteTotals {
  /** The bytes that the client has written under all key prefixes. */
  readonly clientBytes: number;
  /** The part of `clientBytes` that was written under one prefix. */
  readonly prefixBytes: number;
  /** The number of writes under that prefix. */
  readonly prefixWrites: number;
  /** The approximate number of prefixes under which the client has written. */
  readonly prefixes: number;
}

/**
 * The writes of one period, by client: its total bytes, and its bytes and write count for each key prefix.
 */
type WritesInPeriod = Map<
  string,
  { bytes: number; readonly byPrefix: Map<string, { bytes: number; writes: number }> }
>;

/**
 * The maximum number of (client, prefix) pairs that are tracked in one period. When it is reached, the next
 * period begins early, which bounds the memory.
 */
const CLIENT_PREFIX_PAIRS_MAX = 10_000;

/**
 * Counts the bytes that each client has written under each prefix, in the present period and the one before
 * it.
 */
export class RecentWrites {
  #currentPeriod: WritesInPeriod = new Map();
  #previousPeriod: WritesInPeriod = new Map();
  #clientPrefixPairCount = 0;
  #periodStart = -Infinity;

  /**
   * Begins the next counting period if the current one has lasted `periodMs`, or tracks too many (client,
   * prefix) pairs.
   */
  rotateIfDue(now: number, periodMs: number): void {
    if (now - this.#periodStart < periodMs && this.#clientPrefixPairCount < CLIENT_PREFIX_PAIRS_MAX) return;
    if (now - this.#periodStart >= 2 * periodMs) this.#currentPeriod.clear();
    this.#previousPeriod = this.#currentPeriod;
    this.#currentPeriod = new Map();
    this.#clientPrefixPairCount = 0;
    this.#periodStart = now;
  }

  add(client: string, prefix: string, bytes: number): void {
    let clientTotals = this.#currentPeriod.get(client);
    if (clientTotals === undefined) {
      clientTotals = { bytes: 0, byPrefix: new Map() };
      this.#currentPeriod.set(client, clientTotals);
    }
    let prefixTotals = clientTotals.byPrefix.get(prefix);
    if (prefixTotals === undefined) {
      prefixTotals = { bytes: 0, writes: 0 };
      clientTotals.byPrefix.set(prefix, prefixTotals);
      this.#clientPrefixPairCount += 1;
    }
    clientTotals.bytes += bytes;
    prefixTotals.bytes += bytes;
    prefixTotals.writes += 1;
  }

  totalsFor(client: string, prefix: string): WriteTotals {
    const current = this.#currentPeriod.get(client);
    const previous = this.#previousPeriod.get(client);
    const currentPrefix = current?.byPrefix.get(prefix);
    const previousPrefix = previous?.byPrefix.get(prefix);
    return {
      clientBytes: (current?.bytes ?? 0) + (previous?.bytes ?? 0),
      prefixBytes: (currentPrefix?.bytes ?? 0) + (previousPrefix?.bytes ?? 0),
      prefixWrites: (currentPrefix?.writes ?? 0) + (previousPrefix?.writes ?? 0),
      prefixes: (current?.byPrefix.size ?? 0) + (previous?.byPrefix.size ?? 0),
    };
  }
}
