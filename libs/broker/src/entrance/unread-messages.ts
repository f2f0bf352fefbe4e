import type { Writable } from "node:stream";
import type { Clock, Instant } from "@quorate/base";
import type { MemoryPressure } from "@quorate/memory";

type Client = Pick<Writable, "writableLength" | "destroyed" | "destroy">;

interface Backlog {
  readonly bytes: number;
  /** When it began, or was last seen to shrink. */
  readonly since: Instant;
}

/** A smaller backlog is part of what a connection takes anyway. */
const FREE_BYTES_MAX = 64 * 1024;

/**
 * Limits the messages that wait for clients that read slowly. The broker has a limit for each client, but none for all together. So the
 * entrance takes the messages from the broker at once, and they wait here.
 */
export class UnreadMessages {
  /** The backlog of each client when it last grew. */
  readonly #backlogs = new Map<Client, Backlog>();
  readonly #receivers = new WeakMap<Client, (subject: string) => boolean>();
  #bytes = 0;

  /** @param bytesMax For one client, and for all together while memory is short. */
  constructor(
    private readonly bytesMax: number,
    private readonly memory: MemoryPressure,
    private readonly clock: Pick<Clock, "now">,
    private readonly limitReached: () => void,
  ) {}

  /** @param receives True for the subjects on which the client gets its responses. */
  register(client: Client, receives: (subject: string) => boolean): void {
    this.#receivers.set(client, receives);
  }

  /** The backlog of the client that gets the responses on `subject`. */
  bytesFor(subject: string): number {
    for (const client of this.#backlogs.keys())
      if (this.#receivers.get(client)?.(subject) === true) return client.writableLength;
    return 0;
  }

  /** Must be called after each write to a client. This or other clients may be disconnected. */
  note(client: Client): void {
    const grown = this.#count(client, client.writableLength);
    if (grown < 0 && this.#backlogs.has(client))
      this.#backlogs.set(client, { bytes: client.writableLength, since: this.clock.now() });
    if (grown <= 0) return;
    this.memory.took(grown);
    if (client.writableLength > this.bytesMax) this.#disconnect(client);
    if (this.#bytes <= this.bytesMax || !this.memory.isShort) return;
    for (const other of this.#backlogs.keys()) this.#count(other, other.writableLength);
    while (this.#bytes > this.bytesMax) this.#disconnect(this.#mostStalled());
  }

  /** The client has read everything, or is gone. */
  forget(client: Client): void {
    this.#count(client, 0);
  }

  /** By size alone, a healthy client that has just got a large response would go before many stalled ones. So the wait counts too. */
  #mostStalled(): Client {
    const now = this.clock.now();
    const weight = ({ bytes, since }: Backlog): number => bytes * (now - since + 1);
    return [...this.#backlogs].reduce((most, other) =>
      weight(other[1]) > weight(most[1]) ? other : most,
    )[0];
  }

  #disconnect(client: Client): void {
    this.forget(client);
    this.limitReached();
    client.destroy();
  }

  /** @returns The bytes by which the backlog has grown. */
  #count(client: Client, backlog: number): number {
    const bytes = backlog <= FREE_BYTES_MAX || client.destroyed ? 0 : backlog;
    const before = this.#backlogs.get(client);
    const grown = bytes - (before?.bytes ?? 0);
    if (bytes === 0) this.#backlogs.delete(client);
    else this.#backlogs.set(client, { bytes, since: before?.since ?? this.clock.now() });
    this.#bytes += grown;
    return grown;
  }
}
