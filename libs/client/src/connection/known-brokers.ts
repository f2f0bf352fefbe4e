import type { Clock } from "@quorate/base";
import type { BrokerAddress } from "@quorate/transport-nats";

/**
 * How long a broker's address is kept after the brokers stop announcing it. Later the address may belong to
 * another Kubernetes pod.
 */
const WITHDRAWN_RETENTION_MS = 10 * 60_000;

export interface KnownBroker extends BrokerAddress {
  /** When the brokers stopped announcing this address. `Infinity` if it is configured, or still announced. */
  readonly withdrawnAt: number;
  /** A random sort key, so that clients spread over the brokers. */
  readonly rank: number;
}

/**
 * The brokers that the client may fail over to. Brokers that are no longer announced are kept for a while,
 * because a partitioned broker stops announcing the other brokers just when the client needs their addresses.
 */
export class KnownBrokers {
  /** The known brokers, keyed by address. */
  readonly #brokers = new Map<string, KnownBroker>();

  constructor(private readonly clock: Clock) {}

  /**
   * Updates the list.
   *
   * @param brokers All configured brokers, and all that are announced now.
   */
  update(brokers: readonly BrokerAddress[]): void {
    const now = this.clock.now();
    for (const knownBroker of this.#pruneAndList())
      this.#brokers.set(knownBroker.address, {
        ...knownBroker,
        withdrawnAt: Math.min(knownBroker.withdrawnAt, now),
      });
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

  /** Returns the addresses in the order in which to try them, with the current broker's address last. */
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
