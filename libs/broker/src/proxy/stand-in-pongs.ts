import type { Duplex } from "node:stream";
import type { Clock, Instant } from "@quorate/base";

/** How long a client may send nothing, and still count as alive. */
const IDLE_TIMEOUT_MS = 60_000;
/**
 * The idle timeout while messages wait for the client. It is longer, because the broker's pings wait behind
 * those messages.
 */
const BACKLOG_IDLE_TIMEOUT_MS = 10 * 60_000;

/**
 * Decides whether the NATS proxy answers a ping of the broker on behalf of its client.
 *
 * The broker closes a connection after six seconds without a pong, and has one such setting for all clients.
 * A member needs that speed, so that the gateway of a frozen process gets no more requests. But an
 * application may be busy for longer, or may sit behind a slow link.
 */
export class StandInPongs {
  #lastReceivedAt: Instant;
  #lastBacklogAt = -Infinity;

  constructor(
    private readonly client: Pick<Duplex, "on" | "writableLength">,
    private readonly clock: Clock,
  ) {
    this.#lastReceivedAt = clock.now();
    client.on("data", () => (this.#lastReceivedAt = clock.now()));
  }

  /**
   * True if the client has sent something within the idle timeout. Call it at each ping of the broker,
   * because it also samples the client's backlog.
   */
  isClientAlive(): boolean {
    const now = this.clock.now();
    if (this.client.writableLength > 0) this.#lastBacklogAt = now;
    const hasRecentBacklog = now - this.#lastBacklogAt < IDLE_TIMEOUT_MS;
    return now - this.#lastReceivedAt < (hasRecentBacklog ? BACKLOG_IDLE_TIMEOUT_MS : IDLE_TIMEOUT_MS);
  }
}
