import type { BrokerAddress } from "@quorate/transport-nats";

/** Pods get new addresses, so the oldest are forgotten. */
const ADDRESSES_MAX = 32;

/**
 * The brokers that the client may move to. It keeps those that are no longer announced: a broker that is cut off takes back its
 * announcement of the others just when the client needs them.
 */
export class KnownBrokers {
  /** By address. The last ones were announced last. `rank` is random, so that clients spread over the brokers. */
  readonly #brokers = new Map<string, BrokerAddress & { readonly rank: number }>();
  #announced = new Set<string>();

  /** @param brokers All that were given, and all that are announced now. */
  add(brokers: readonly BrokerAddress[]): void {
    this.#announced = new Set(brokers.map(({ address }) => address));
    for (const broker of brokers) {
      this.#brokers.delete(broker.address);
      this.#brokers.set(broker.address, { ...broker, rank: Math.random() });
    }
    for (const address of this.#brokers.keys())
      if (this.#brokers.size > ADDRESSES_MAX && !this.#announced.has(address)) this.#brokers.delete(address);
  }

  get(address: string): BrokerAddress | undefined {
    return this.#brokers.get(address);
  }

  /** Returns the addresses in the order in which to try them. Those that were announced most recently come first, and the present one last. */
  inOrder(present: string | undefined): string[] {
    const newestFirst = [...this.#brokers.values()].reverse();
    const announced = newestFirst.filter(({ address }) => this.#announced.has(address));
    const addresses = [...announced.sort((one, other) => one.rank - other.rank), ...newestFirst].map(
      ({ address }) => address,
    );
    return [...new Set(addresses)].sort((one, other) => Number(one === present) - Number(other === present));
  }
}
