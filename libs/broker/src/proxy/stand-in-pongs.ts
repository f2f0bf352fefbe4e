import type { Duplex } from "node:stream";
import type { Clock, Instant } from "@quorate/base";

/** How long a client may send nothing, and still count as alive. */
const IDLE_TIMEOUT_MS = 60_000;
/**
 * The idle timeout for a client that has unread messages. It is longer than the normal timeout, because the
 * client can't answer a ping before it has read the messages in front of that ping.
 */
const BACKLOG_IDLE_TIMEOUT_MS = 10 * 60_000;

/**
 * Decides whether the NATS proxy answers a broker's ping on behalf of a client.
 *
 * The broker closes a connection after six seconds without a pong, and this setting applies to all clients.
 * The cluster needs such a short timeout, so that a frozen gateway process soon stops getting requests. But
 * an application may be busy for longer, or may sit behind a slow link.
 */
export class StandInPongs {
  #lastReceivedAt: Instant;
  /** The last time at which the client was seen to have unread messages. */
  #lastBacklogAt = -Infinity;

  constructor(
    private readonly client: Pick<Duplex, "on" | "writableLength">,
    private readonly clock: Clock,
  ) {
    this.#lastReceivedAt = clock.now();
    client.on("data", () => (this.#lastReceivedAt = clock.now()));
  }

  /**
   * True if the client has sent something within the idle timeout. Call this at each ping of the broker,
   * because the call also samples whether the client has unread messages.
   */
  isClientAlive(): boolean {
    const now = this.clock.now();
    if (this.client.writableLength > 0) this.#lastBacklogAt = now;
    const hasRecentBacklog = now - this.#lastBacklogAt < IDLE_TIMEOUT_MS;
    return now - this.#lastReceivedAt < (hasRecentBacklog ? BACKLOG_IDLE_TIMEOUT_MS : IDLE_TIMEOUT_MS);
  }
}
