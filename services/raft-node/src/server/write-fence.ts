import type { StampedCommands } from "@quorate/wire";

/** Clients that have given up a write, and are remembered. They take about 3 MiB. */
export const CLIENTS_MAX = 65_536;

/** Tells which writes their clients have given up. `WriteStamp` explains the protocol. */
export class WriteFence {
  /** The highest number of a message that each client has given up. */
  readonly #givenUp = new Map<number, number>();
  #generation = 0;

  /** Rises whenever all clients are forgotten. Their earlier messages are refused from then on. */
  get generation(): number {
    return this.#generation;
  }

  /** Returns whether these writes may enter the log. If so, those that their client has given up never do. */
  admits({ client, sequence, givenUp, generation }: StampedCommands): boolean {
    const known = this.#givenUp.get(client) ?? 0;
    if (generation !== this.#generation || sequence <= known) return false;
    if (givenUp <= known) return true;
    if (known === 0 && this.#givenUp.size === CLIENTS_MAX) {
      this.#givenUp.clear();
      this.#generation += 1;
      return false;
    }
    this.#givenUp.set(client, givenUp);
    return true;
  }
}
