import { brokerAccess } from "@quorate/transport-nats";
import { brokerUserOptions } from "@quorate/wire";
import { connect, headers, type NatsConnection } from "nats";
import { parseClusterName } from "@quorate/protocol";

import { JsonWatch } from "./json-watch";

export interface GuardedApplicationOptions {
  readonly cluster: string;
  readonly brokerUrl: string;
  /** The file with the secret for the broker. `undefined`: the broker admits everybody as a client. */
  readonly brokerCredentials: string | undefined;
}

/** An application with the plain `nats` package, on a broker with permissions. */
export class GuardedApplication implements AsyncDisposable {
  private constructor(
    private readonly options: GuardedApplicationOptions,
    readonly connection: NatsConnection,
    private readonly inboxPrefix: string,
  ) {}

  static async connect(options: GuardedApplicationOptions): Promise<GuardedApplication> {
    const { cluster, brokerUrl, brokerCredentials } = options;
    const { authenticator, login } = brokerAccess({ natsUrl: [brokerUrl], brokerCredentials });
    const user = { roles: ["client"], user: login } as const;
    const { inboxPrefix } = brokerUserOptions(parseClusterName(cluster), user);
    const connection = await connect({
      servers: brokerUrl,
      inboxPrefix,
      ...(authenticator && { authenticator }),
    });
    return new GuardedApplication(options, connection, inboxPrefix);
  }

  /** @returns The response in JSON, and the text of an error. */
  async call(
    method: string,
    request: object,
    token?: string,
  ): Promise<{ readonly text: string; readonly error: string }> {
    const requestHeaders = headers();
    requestHeaders.set("Content-Type", "text/json");
    if (token !== undefined) requestHeaders.set("Authorization", token);
    const subject = `quorate.${this.options.cluster}.${method}`;
    const response = await this.connection.request(subject, JSON.stringify(request), {
      headers: requestHeaders,
      timeout: 10_000,
    });
    return { text: response.string(), error: response.headers?.get("Nats-Service-Error") ?? "" };
  }

  watch(request: object, token?: string): JsonWatch {
    const { cluster } = this.options;
    const options = { cluster, inboxPrefix: this.inboxPrefix, ...(token !== undefined && { token }) };
    return new JsonWatch(request, this.connection, options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.connection.close();
  }
}
