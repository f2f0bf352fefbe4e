import { createInbox, headers, type NatsConnection } from "nats";

export interface JsonEvent {
  readonly type: "PUT" | "DELETE";
  readonly kv: { readonly key: string; readonly value?: string; readonly mod_revision: string };
}

interface Message {
  readonly sequence?: number;
  readonly canceled?: boolean;
  readonly cancel_reason?: string;
  readonly next_revision?: string;
  readonly events?: readonly JsonEvent[];
}

/** Longer than the time between two heartbeats. */
const SILENCE_MS = 3000;

/**
 * Watches in JSON with a plain NATS connection, by the rules in `docs/tasks/clients/nats.md`.
 *
 * @param started Called with the first revision of the watch.
 */
export async function* jsonWatch(
  nats: NatsConnection,
  subject: string,
  request: Readonly<Record<string, unknown>>,
  started: (revision: number) => void = () => undefined,
): AsyncGenerator<JsonEvent, void> {
  const text = headers();
  text.set("Content-Type", "text/json");
  let from = request.start_revision;
  while (!nats.isClosed()) {
    const reply = createInbox();
    const messages = nats.subscribe(reply);
    let silence = setTimeout(() => messages.unsubscribe(), SILENCE_MS);
    nats.publish(subject, JSON.stringify({ ...request, start_revision: from }), { reply, headers: text });
    let sequence = 0;
    try {
      for await (const received of messages) {
        clearTimeout(silence);
        silence = setTimeout(() => messages.unsubscribe(), SILENCE_MS);
        const message: Message = received.data.length === 0 ? {} : received.json<Message>();
        sequence += 1;
        if (message.sequence !== sequence) break;
        if (message.canceled === true) throw new Error(message.cancel_reason);
        from = message.next_revision;
        if (sequence === 1) started(Number(from));
        yield* message.events ?? [];
      }
    } finally {
      clearTimeout(silence);
      messages.unsubscribe();
    }
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}
