import type { StampedCommands } from "@quorate/wire";

/** The maximum number of clients whose abandoned writes are remembered. A full table takes about 3 MiB. */
export const CLIENTS_MAX = 65_536;

/** Keeps writes that their clients have abandoned out of the log. `WriteSequence` explains the protocol. */
export class WriteFence {
  /** The highest sequence number that each client has abandoned. */
  readonly #abandonedUpTo = new Map<number, number>();
  #generation = 0;

  /**
   * A counter that is incremented whenever the table of clients overflows and is cleared. Messages with an
   * older generation are refused.
   */
  get generation(): number {
    return this.#generation;
  }

  /**
   * Returns whether the writes of one client message may enter the log. Each message also says up to which
   * sequence number the client has abandoned its earlier writes (`givenUp`). If the message is admitted, that
   * number is recorded, and the abandoned writes are refused from now on.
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
