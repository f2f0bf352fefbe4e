import type { StampedCommands } from "@quorate/wire";

/** The most clients with an abandoned write that are remembered. They take about 3 MiB. */
export const CLIENTS_MAX = 65_536;

/** Keeps writes that their clients have abandoned out of the log. `WriteSequence` explains the protocol. */
export class WriteFence {
  /** The highest sequence number that each client has abandoned. */
  readonly #abandonedUpTo = new Map<number, number>();
  #generation = 0;

  /** Rises whenever all clients are forgotten. Their earlier messages are refused from then on. */
  get generation(): number {
    return this.#generation;
  }

  /**
   * Returns whether these writes may enter the log. If so, those that their client has abandoned never do.
   */
  admits({ client, sequence, givenUp, generation }: StampedCommands): boolean {
    const abandonedUpTo = this.#abandonedUpTo.get(client) ?? 0;
    if (generation !== this.#generation || sequence <= abandonedUpTo) return false;
    if (givenUp <= abandonedUpTo) return true;
    if (abandonedUpTo === 0 && this.#abandonedUpTo.size === CLIENTS_MAX) {
      this.#abandonedUpTo.clear();
      this.#generation += 1;
      return false;
    }
    this.#abandonedUpTo.set(client, givenUp);
    return true;
  }
}
