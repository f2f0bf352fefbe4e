/** What a client has written lately. */
export interface Written {
  readonly clientBytes: number;
  /** The part of them under one prefix. */
  readonly prefixBytes: number;
  /** About the number of prefixes that it has written under. */
  readonly prefixes: number;
}

type Period = Map<string, { bytes: number; readonly byPrefix: Map<string, number> }>;

/** Pairs of client and prefix in one period. More begin the next period early. */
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
    const known = written.byPrefix.get(prefix);
    if (known === undefined) this.#entries += 1;
    written.bytes += bytes;
    written.byPrefix.set(prefix, (known ?? 0) + bytes);
  }

  of(client: string, prefix: string): Written {
    const [present, before] = [this.#present.get(client), this.#before.get(client)];
    return {
      clientBytes: (present?.bytes ?? 0) + (before?.bytes ?? 0),
      prefixBytes: (present?.byPrefix.get(prefix) ?? 0) + (before?.byPrefix.get(prefix) ?? 0),
      prefixes: (present?.byPrefix.size ?? 0) + (before?.byPrefix.size ?? 0),
    };
  }
}
