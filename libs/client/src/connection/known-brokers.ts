import type { Clock } from "@quorate/base";
import type { BrokerAddress } from "@quorate/transport-nats";

/** How long an address is kept after the brokers stop announcing it. Later it may belong to another pod. */
const WITHDRAWN_RETENTION_MS = 10 * 60_000;

export interface KnownBroker extends BrokerAddress {
  /** When the brokers stopped announcing this address. `Infinity` if it is configured, or still announced. */
  readonly withdrawnAt: number;
  /** A random sort key, so that clients spread over the brokers. */
  readonly rank: number;
}

/**
 * The brokers that the client may fail over to. Those that are no longer announced are kept for a while,
 * because a partitioned broker withdraws the others' addresses just when the client needs them.
 */
export class KnownBrokers {
  /** By address. */
  readonly #brokers = new Map<string, KnownBroker>();

  constructor(private readonly clock: Clock) {}

  /**
   * Updates the list.
   *
   * @param brokers All configured brokers, and all that are announced now.
   */
  update(brokers: readonly BrokerAddress[]): void {
    const now = this.clock.now();
    for (const known of this.#pruneAndList())
      this.#brokers.set(known.address, { ...known, withdrawnAt: Math.min(known.withdrawnAt, now) });
    for (const broker of brokers) {
      const { tlsName = "", rank = Math.random() } = this.#brokers.get(broker.address) ?? {};
      this.#brokers.set(broker.address, {
        ...broker,
        tlsName: broker.tlsName || tlsName,
        withdrawnAt: Infinity,
        rank,
      });
    }
  }

  get(address: string): KnownBroker | undefined {
    return this.#brokers.get(address);
  }

  /** Returns the addresses in the order in which to try them, with the present one last. */
  failoverOrder(currentAddress: string | undefined): string[] {
    const sortKey = ({ address, withdrawnAt, rank }: KnownBroker): number => {
      if (address === currentAddress) return rank + 2;
      return withdrawnAt < Infinity ? rank + 1 : rank;
    };
    return this.#pruneAndList()
      .sort((a, b) => sortKey(a) - sortKey(b))
      .map(({ address }) => address);
  }

  #pruneAndList(): KnownBroker[] {
    for (const { address, withdrawnAt } of this.#brokers.values())
      if (this.clock.now() - withdrawnAt >= WITHDRAWN_RETENTION_MS) this.#brokers.delete(address);
    return [...this.#brokers.values()];
  }
}
