import type { Clock, Instant } from "@quorate/base";
import { callerFromReplySubject, parseServiceHeader } from "@quorate/protocol";
import { headerOf, type InboundMessage } from "@quorate/transport";

const APPLICATION_NAMES_MAX = 10;
/** An application is forgotten after this long without a request through the queue group. */
const RETENTION_MS = 5 * 60_000;

/**
 * Remembers which applications send their requests through the NATS queue group, so that `quorate doctor` can
 * list them. The client library normally addresses a specific gateway. It falls back to the queue group if
 * the broker blocks its messages to that gateway's inbox.
 *
 * Only batch requests are recorded. Only the client library sends those, so plain NATS clients are not
 * listed.
 */
export class QueueGroupClients {
  readonly #lastSeenByName = new Map<string, Instant>();

  constructor(private readonly clock: Clock) {}

  /** The names of the applications that were seen in the last minutes. */
  get names(): string[] {
    for (const [name, seenAt] of this.#lastSeenByName)
      if (this.clock.now() - seenAt >= RETENTION_MS) this.#lastSeenByName.delete(name);
    return [...this.#lastSeenByName.keys()];
  }

  /** Called for each request that has come through the queue group. */
  readonly recordRequest = ({ subject, payload, headers, reply }: InboundMessage): void => {
    // Ignore empty messages. Every client library sends one to the queue group to discover the cluster.
    if (reply === undefined || payload.length === 0 || !subject.endsWith(".kv.batch")) return;
    const name = parseServiceHeader(headerOf(headers, "quorate-service")) ?? callerFromReplySubject(reply);
    if (this.#lastSeenByName.has(name) || this.#lastSeenByName.size < APPLICATION_NAMES_MAX)
      this.#lastSeenByName.set(name, this.clock.now());
  };
}
