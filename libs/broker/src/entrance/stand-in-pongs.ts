import type { Duplex } from "node:stream";
import type { Clock, Instant } from "@quorate/base";

/** How long a client may send nothing. */
const SILENCE_MS = 60_000;
/** The same while messages wait for the client, because the broker's pings wait behind them. */
const BACKLOG_SILENCE_MS = 10 * 60_000;

/**
 * Says when the entrance answers a ping of the broker in place of its client.
 *
 * The broker ends a connection after six seconds without a pong, and has one such setting for all clients. A member needs that speed, so that
 * the gateway of a frozen process gets no more requests. But an application may be busy for longer, or may sit behind a slow link.
 */
export class StandInPongs {
  #heardAt: Instant;
  #backlogAt = -Infinity;

  constructor(
    private readonly client: Pick<Duplex, "on" | "writableLength">,
    private readonly clock: Clock,
  ) {
    this.#heardAt = clock.now();
    client.on("data", () => (this.#heardAt = clock.now()));
  }

  /** Must be asked at each ping of the broker. */
  isClientAlive(): boolean {
    const now = this.clock.now();
    if (this.client.writableLength > 0) this.#backlogAt = now;
    return now - this.#heardAt < (now - this.#backlogAt < SILENCE_MS ? BACKLOG_SILENCE_MS : SILENCE_MS);
  }
}
