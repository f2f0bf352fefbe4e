import type { Clock } from "@quorate/base";
import type { BrokerAddress } from "@quorate/transport-nats";

/** An address that is no longer announced may soon be that of another pod. */
const WITHDRAWN_MS = 10 * 60_000;

export interface KnownBroker extends BrokerAddress {
  /** `Infinity` if it was given, or is still announced. */
  readonly withdrawnAt: number;
  /** Random, so that clients spread over the brokers. */
  readonly rank: number;
}

/**
 * The brokers that the client may move to. For a while it keeps those that are no longer announced: a broker that is cut off withdraws
 * the addresses of the others just when the client needs them.
 */
export class KnownBrokers {
  /** By address. */
  readonly #brokers = new Map<string, KnownBroker>();

  constructor(private readonly clock: Clock) {}

  /** @param brokers All that were given, and all that are announced now. */
  update(brokers: readonly BrokerAddress[]): void {
    const now = this.clock.now();
    for (const known of this.#recent())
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
  inOrder(present: string | undefined): string[] {
    const placeOf = ({ address, withdrawnAt, rank }: KnownBroker): number =>
      rank + (address === present ? 2 : withdrawnAt < Infinity ? 1 : 0);
    return this.#recent()
      .sort((one, other) => placeOf(one) - placeOf(other))
      .map(({ address }) => address);
  }

  #recent(): KnownBroker[] {
    for (const { address, withdrawnAt } of this.#brokers.values())
      if (this.clock.now() - withdrawnAt >= WITHDRAWN_MS) this.#brokers.delete(address);
    return [...this.#brokers.values()];
  }
}
