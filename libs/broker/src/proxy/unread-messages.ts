import type { Writable } from "node:stream";
import type { Clock, Instant } from "@quorate/base";
import type { MemoryPressure } from "@quorate/memory";

type Client = Pick<Writable, "writableLength" | "destroyed" | "destroy">;

interface Backlog {
  readonly bytes: number;
  /** When the backlog began, or was last seen to shrink. */
  readonly since: Instant;
}

/** A backlog up to this size isn't counted, because a connection takes that much memory anyway. */
const UNCOUNTED_BYTES_MAX = 64 * 1024;

/**
 * Limits the memory of messages that wait for slow consumers. The broker has a limit for each client, but
 * none for all together. So the NATS proxy reads the messages from the broker at once, and buffers them here.
 */
export class UnreadMessages {
  /** The backlog of each client when it last grew. */
  readonly #backlogs = new Map<Client, Backlog>();
  readonly #receivers = new WeakMap<Client, (subject: string) => boolean>();
  #bytes = 0;

  /**
   * @param bytesMax The limit for the backlog of one client. While memory is short, it also limits all
   *   backlogs together.
   */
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

  /**
   * Updates a client's backlog, and enforces the limits. Call it after each write to a client. It may
   * disconnect this client or others.
   */
  recordWrite(client: Client): void {
    const addedBytes = this.#updateBacklog(client, client.writableLength);
    if (addedBytes < 0 && this.#backlogs.has(client))
      this.#backlogs.set(client, { bytes: client.writableLength, since: this.clock.now() });
    if (addedBytes <= 0) return;
    this.memory.recordAllocation(addedBytes);
    if (client.writableLength > this.bytesMax) this.#disconnect(client);
    if (this.#bytes <= this.bytesMax || !this.memory.isUnderPressure) return;
    for (const other of this.#backlogs.keys()) this.#updateBacklog(other, other.writableLength);
    while (this.#bytes > this.bytesMax) this.#disconnect(this.#mostStalled());
  }

  /** Drops the backlog of a client that has read everything, or has disconnected. */
  forget(client: Client): void {
    this.#updateBacklog(client, 0);
  }

  /**
   * Returns the client with the largest product of backlog and waiting time. By size alone, a healthy client
   * that has just got a large response would be disconnected before many stalled ones.
   */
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
  #updateBacklog(client: Client, backlog: number): number {
    const bytes = backlog <= UNCOUNTED_BYTES_MAX || client.destroyed ? 0 : backlog;
    const previous = this.#backlogs.get(client);
    const addedBytes = bytes - (previous?.bytes ?? 0);
    if (bytes === 0) this.#backlogs.delete(client);
    else this.#backlogs.set(client, { bytes, since: previous?.since ?? this.clock.now() });
    this.#bytes += addedBytes;
    return addedBytes;
  }
}
