import type { Writable } from "node:stream";
import type { Clock, Instant } from "@quorate/base";
import type { MemoryPressure } from "@quorate/memory";

type ClientSocket = Pick<Writable, "writableLength" | "destroyed" | "destroy">;

/** The messages that were written to a client's socket, but that the client hasn't read yet. */
interface Backlog {
  readonly bytes: number;
  /** When the backlog began, or was last seen to shrink. */
  readonly since: Instant;
}

/** A backlog up to this size isn't counted, because a connection takes that much memory anyway. */
const UNCOUNTED_BYTES_MAX = 64 * 1024;

/**
 * Limits the memory of messages that wait for slow consumers. The broker has a limit for each client, but no
 * limit for all clients together. So the NATS proxy reads messages from the broker without backpressure, and
 * buffers them itself, within the limits of this class.
 */
export class UnreadMessages {
  /** The unread bytes of each slow client, as of the last write to that client. */
  readonly #backlogs = new Map<ClientSocket, Backlog>();
  /** For each client, a function that tells whether the client receives its responses on a given subject. */
  readonly #inboxMatchersByClient = new WeakMap<ClientSocket, (subject: string) => boolean>();
  #totalBacklogBytes = 0;

  /**
   * @param bytesMax The limit for the backlog of one client. While memory is short, it also limits all
   *   backlogs together.
   */
  constructor(
    private readonly bytesMax: number,
    private readonly memory: MemoryPressure,
    private readonly clock: Pick<Clock, "now">,
    /** Called whenever a client is disconnected for exceeding a limit. */
    private readonly limitReached: () => void,
  ) {}

  /**
   * Registers a client. `isInboxSubject` returns true for the subjects on which the client gets its
   * responses.
   */
  register(client: ClientSocket, isInboxSubject: (subject: string) => boolean): void {
    this.#inboxMatchersByClient.set(client, isInboxSubject);
  }

  /** Returns the number of unread bytes of the client that receives responses on `subject`. */
  bytesFor(subject: string): number {
    for (const client of this.#backlogs.keys())
      if (this.#inboxMatchersByClient.get(client)?.(subject) === true) return client.writableLength;
    return 0;
  }

  /**
   * Updates a client's backlog of unread bytes, and enforces the limits. Call this after each write to a
   * client. The call may disconnect this client or other clients.
   */
  recordWrite(client: ClientSocket): void {
    const addedBytes = this.#updateBacklog(client, client.writableLength);
    if (addedBytes < 0 && this.#backlogs.has(client))
      this.#backlogs.set(client, { bytes: client.writableLength, since: this.clock.now() });
    if (addedBytes <= 0) return;
    this.memory.recordAllocation(addedBytes);
    if (client.writableLength > this.bytesMax) this.#disconnect(client);
    if (this.#totalBacklogBytes <= this.bytesMax || !this.memory.isUnderPressure) return;
    for (const otherClient of this.#backlogs.keys())
      this.#updateBacklog(otherClient, otherClient.writableLength);
    while (this.#totalBacklogBytes > this.bytesMax) this.#disconnect(this.#findMostStalledClient());
  }

  /** Drops the backlog of a client that has read everything, or has disconnected. */
  forget(client: ClientSocket): void {
    this.#updateBacklog(client, 0);
  }

  /**
   * Returns the client with the largest product of backlog size and waiting time. If only the size counted, a
   * healthy client that has just got a large response would be disconnected before many stalled clients.
   */
  #findMostStalledClient(): ClientSocket {
    const now = this.clock.now();
    const stallScore = ({ bytes, since }: Backlog): number => bytes * (now - since + 1);
    return [...this.#backlogs].reduce((mostStalled, other) =>
      stallScore(other[1]) > stallScore(mostStalled[1]) ? other : mostStalled,
    )[0];
  }

  #disconnect(client: ClientSocket): void {
    this.forget(client);
    this.limitReached();
    client.destroy();
  }

  /** Records a client's backlog, and returns the number of bytes by which the backlog has grown. */
  #updateBacklog(client: ClientSocket, backlogBytes: number): number {
    const countedBytes = backlogBytes <= UNCOUNTED_BYTES_MAX || client.destroyed ? 0 : backlogBytes;
    const previous = this.#backlogs.get(client);
    const addedBytes = countedBytes - (previous?.bytes ?? 0);
    if (countedBytes === 0) this.#backlogs.delete(client);
    else this.#backlogs.set(client, { bytes: countedBytes, since: previous?.since ?? this.clock.now() });
    this.#totalBacklogBytes += addedBytes;
    return addedBytes;
  }
}
