import { createInbox, headers, type NatsConnection } from "nats";

interface JsonWatchMessage {
  readonly created?: boolean;
  readonly cancel_reason?: string;
  readonly events?: readonly { readonly kv: { readonly key: string; readonly value?: string } }[];
}

export interface JsonWatchOptions {
  readonly cluster: string;
  /** Subjects that this user of the broker may subscribe to. */
  readonly inboxPrefix: string;
  /** The token of a user of the cluster. */
  readonly token?: string;
}

/**
 * A watch over the NATS API with the plain `nats` package. Its messages are JSON, with keys and values as
 * text.
 */
export class JsonWatch {
  readonly messages: JsonWatchMessage[] = [];

  constructor(
    request: object,
    connection: NatsConnection,
    { cluster, inboxPrefix, token }: JsonWatchOptions,
  ) {
    const inbox = createInbox(inboxPrefix);
    connection.subscribe(inbox, {
      callback: (_error, message) => void this.messages.push(message.json<JsonWatchMessage>()),
    });
    const requestHeaders = headers();
    requestHeaders.set("Content-Type", "text/json");
    if (token !== undefined) requestHeaders.set("Authorization", token);
    connection.publish(`quorate.${cluster}.watch.create`, JSON.stringify(request), {
      reply: inbox,
      headers: requestHeaders,
    });
  }

  get isCreated(): boolean {
    return this.messages.some(({ created }) => created);
  }

  /** Why the watch has ended. */
  get reason(): string | undefined {
    return this.messages.find(({ cancel_reason: reason }) => reason !== undefined)?.cancel_reason;
  }

  get values(): (string | undefined)[] {
    return this.messages.flatMap(({ events = [] }) => events.map(({ kv }) => kv.value));
  }
}
