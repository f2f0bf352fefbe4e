import type { Instant } from "@quorate/base";

export interface PingGuardOptions {
  /** The shortest interval between pings of a client with running calls, in milliseconds. */
  readonly minMs: number;
  /** The same for a client without running calls. */
  readonly idleMinMs: number;
}

/** The number of early pings that are tolerated. The next one closes the connection. */
const STRIKES_MAX = 2;

/**
 * Counts a client's pings, as grpc-go does for etcd. A client that pings too often wastes the server's time, so its connection is closed
 * with `too_many_pings`. gRPC libraries then ping less often.
 */
export class PingGuard {
  #strikes = 0;
  #pingedAt: Instant | undefined;

  constructor(private readonly options: PingGuardOptions) {}

  /** Called when data was sent. Resets the count, because clients may ping then to measure the connection. */
  sent(): void {
    this.#strikes = 0;
    this.#pingedAt = undefined;
  }

  /** @returns True if the connection must be closed. */
  pinged(now: Instant, hasCalls: boolean): boolean {
    const { minMs, idleMinMs } = this.options;
    const before = this.#pingedAt;
    this.#pingedAt = now;
    if (before === undefined || now - before >= (hasCalls ? minMs : idleMinMs)) return false;
    this.#strikes += 1;
    return this.#strikes > STRIKES_MAX;
  }
}
