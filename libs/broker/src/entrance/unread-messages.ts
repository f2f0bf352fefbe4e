import type { Writable } from "node:stream";
import type { MemoryPressure } from "@quorate/service";

type Client = Pick<Writable, "writableLength" | "destroyed" | "destroy">;

/** A smaller backlog is part of what a connection takes anyway. */
const FREE_BYTES_MAX = 64 * 1024;

/**
 * Limits the messages that wait for clients that read slowly. The broker has a limit for each client, but none for all together. So the
 * entrance takes the messages from the broker at once, and they wait here.
 */
export class UnreadMessages {
  /** The backlog of each client when it last grew. */
  readonly #backlogs = new Map<Client, number>();
  #bytes = 0;

  /** @param bytesMax For one client, and for all together while memory is short. */
  constructor(
    private readonly bytesMax: number,
    private readonly memory: MemoryPressure,
    private readonly limitReached: () => void,
  ) {}

  /** Returns a limit of the same size that no other client shares. */
  forOneClient(): UnreadMessages {
    return new UnreadMessages(this.bytesMax, this.memory, this.limitReached);
  }

  /** Must be called after each write to a client. Clients with the largest backlogs may be disconnected. */
  note(client: Client): void {
    const grown = this.#count(client, client.writableLength);
    if (grown <= 0) return;
    this.memory.took(grown);
    if (client.writableLength > this.bytesMax) this.#disconnect(client);
    if (this.#bytes <= this.bytesMax || !this.memory.isShort) return;
    for (const other of this.#backlogs.keys()) this.#count(other, other.writableLength);
    while (this.#bytes > this.bytesMax)
      this.#disconnect([...this.#backlogs].reduce((most, other) => (other[1] > most[1] ? other : most))[0]);
  }

  /** The client is gone. */
  forget(client: Client): void {
    this.#count(client, 0);
  }

  #disconnect(client: Client): void {
    this.forget(client);
    this.limitReached();
    client.destroy();
  }

  /** @returns The bytes by which the backlog has grown. */
  #count(client: Client, backlog: number): number {
    const bytes = backlog <= FREE_BYTES_MAX || client.destroyed ? 0 : backlog;
    const grown = bytes - (this.#backlogs.get(client) ?? 0);
    if (bytes === 0) this.#backlogs.delete(client);
    else this.#backlogs.set(client, bytes);
    this.#bytes += grown;
    return grown;
  }
}
