/** What a client has written lately. */
export interface Written {
  readonly clientBytes: number;
  /** The part of them under one prefix. */
  readonly prefixBytes: number;
  /** The number of writes under that prefix. */
  readonly prefixWrites: number;
  /** About the number of prefixes that it has written under. */
  readonly prefixes: number;
}

type Period = Map<
  string,
  { bytes: number; readonly byPrefix: Map<string, { bytes: number; writes: number }> }
>;

/** The most pairs of client and prefix that one period holds. At this number the next period begins early, which bounds the memory. */
const ENTRIES_MAX = 10_000;

/** Counts the bytes that each client has written under each prefix, in the present period and the one before it. */
export class RecentWrites {
  #present: Period = new Map();
  #before: Period = new Map();
  #entries = 0;
  #since = -Infinity;

  /** Begins the next period if it is due. */
  age(now: number, periodMs: number): void {
    if (now - this.#since < periodMs && this.#entries < ENTRIES_MAX) return;
    if (now - this.#since >= 2 * periodMs) this.#present.clear();
    this.#before = this.#present;
    this.#present = new Map();
    this.#entries = 0;
    this.#since = now;
  }

  add(client: string, prefix: string, bytes: number): void {
    let written = this.#present.get(client);
    if (written === undefined) this.#present.set(client, (written = { bytes: 0, byPrefix: new Map() }));
    let known = written.byPrefix.get(prefix);
    if (known === undefined) {
      written.byPrefix.set(prefix, (known = { bytes: 0, writes: 0 }));
      this.#entries += 1;
    }
    written.bytes += bytes;
    known.bytes += bytes;
    known.writes += 1;
  }

  of(client: string, prefix: string): Written {
    const present = this.#present.get(client);
    const before = this.#before.get(client);
    const now = present?.byPrefix.get(prefix);
    const earlier = before?.byPrefix.get(prefix);
    return {
      clientBytes: (present?.bytes ?? 0) + (before?.bytes ?? 0),
      prefixBytes: (now?.bytes ?? 0) + (earlier?.bytes ?? 0),
      prefixWrites: (now?.writes ?? 0) + (earlier?.writes ?? 0),
      prefixes: (present?.byPrefix.size ?? 0) + (before?.byPrefix.size ?? 0),
    };
  }
}
