import { brokerAccess } from "@quorate/transport-nats";
import { connect, type NatsConnection } from "nats";

/** An attempt to publish or subscribe on a broker. */
export type Attempt =
  | {
      readonly operation: "publish";
      readonly subject: string;
      readonly reply?: string;
      readonly payload?: Uint8Array;
    }
  | { readonly operation: "subscribe"; readonly subject: string; readonly queue: string };

/** The queue name that stands for a subscription without a queue group. */
export const NO_QUEUE_GROUP = "none";

/** A broker user that tries allowed and forbidden actions, with the plain `nats` package. */
export class BrokerProbe implements AsyncDisposable {
  readonly #denied = new Set<string>();

  private constructor(readonly connection: NatsConnection) {
    void this.#watch();
  }

  /** @param credentials A file with the seed of the user's key. Without it, the user is anonymous. */
  static async connect(url: string, credentials?: string): Promise<BrokerProbe> {
    const { authenticator } = brokerAccess({ natsUrl: [url], brokerCredentials: credentials });
    return new BrokerProbe(
      await connect({
        servers: url,
        name: "probe",
        reconnect: false,
        ...(authenticator && { authenticator }),
      }),
    );
  }

  /** @returns The denied attempts, one text each. */
  async denied(attempts: readonly Attempt[]): Promise<string[]> {
    this.#denied.clear();
    for (const attempt of attempts) this.#try(attempt);
    await this.connection.flush(); // the broker reports a denial before it answers this
    // ... and the client reports it some turns of the event loop later.
    await new Promise((resolve) => setImmediate(resolve));
    return attempts.map(describeAttempt).filter((text) => this.#denied.has(text));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.connection.close();
  }

  #try(attempt: Attempt): void {
    if (attempt.operation === "publish") {
      const reply = attempt.reply === undefined ? {} : { reply: attempt.reply };
      return this.connection.publish(attempt.subject, attempt.payload ?? new Uint8Array(0), reply);
    }
    const { subject, queue } = attempt;
    this.connection.subscribe(subject, {
      ...(queue !== NO_QUEUE_GROUP && { queue }),
      callback: () => undefined,
    });
  }

  async #watch(): Promise<void> {
    for await (const { permissionContext } of this.connection.status()) {
      if (permissionContext === undefined) continue;
      // The type of the package lacks some fields.
      const context: { operation: string; subject: string; queue?: string } = permissionContext;
      const { operation, queue = NO_QUEUE_GROUP } = context;
      // A member's NATS proxy adds this prefix to the subjects that it wants the broker to refuse.
      const subject = context.subject.replace(/^not-your-inbox\./, "");
      this.#denied.add(
        describeAttempt(
          operation === "publish" ? { operation, subject } : { operation: "subscribe", subject, queue },
        ),
      );
    }
  }
}

export function describeAttempt(attempt: Attempt): string {
  const { operation, subject } = attempt;
  return operation === "publish" ? `publish ${subject}` : `subscribe ${subject} in queue ${attempt.queue}`;
}
