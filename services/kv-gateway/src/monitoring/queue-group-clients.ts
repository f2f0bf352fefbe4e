import type { Clock, Instant } from "@quorate/base";
import { callerFromReplySubject, parseServiceHeader } from "@quorate/protocol";
import { headerOf, type InboundMessage } from "@quorate/transport";

const NAMES_MAX = 10;
const RETENTION_MS = 5 * 60_000;

/**
 * Remembers the applications whose client library can't choose a gateway, for `quorate doctor`. The broker
 * doesn't let their messages through to the gateway's inbox. Only the library sends batches, so plain NATS
 * clients don't count.
 */
export class QueueGroupClients {
  readonly #seenAt = new Map<string, Instant>();

  constructor(private readonly clock: Clock) {}

  /** The names of the applications that were seen in the last minutes. */
  get names(): string[] {
    for (const [name, seenAt] of this.#seenAt)
      if (this.clock.now() - seenAt >= RETENTION_MS) this.#seenAt.delete(name);
    return [...this.#seenAt.keys()];
  }

  /** Called for each request that has come through the queue group. */
  readonly recordRequest = ({ subject, payload, headers, reply }: InboundMessage): void => {
    // Every library sends an empty message there when it looks for the cluster.
    if (reply === undefined || payload.length === 0 || !subject.endsWith(".kv.batch")) return;
    const name = parseServiceHeader(headerOf(headers, "quorate-service")) ?? callerFromReplySubject(reply);
    if (this.#seenAt.has(name) || this.#seenAt.size < NAMES_MAX) this.#seenAt.set(name, this.clock.now());
  };
}
