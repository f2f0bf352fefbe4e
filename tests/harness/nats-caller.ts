import { connect, headers, type ConnectionOptions, type Msg, type MsgHdrs, type NatsConnection } from "nats";

/** A response of the NATS API, not interpreted. */
export interface NatsResponse {
  readonly data: Uint8Array;
  readonly contentType: string;
  /** The gRPC status code; 0 if the call succeeded. */
  readonly errorCode: number;
  readonly errorText: string;
}

export interface NatsRequest {
  readonly data: Uint8Array;
  /** The value of the content type header. Default: no header. */
  readonly contentType?: string;
}

/** The login data of a broker user. */
export type BrokerLogin = Pick<ConnectionOptions, "inboxPrefix" | "authenticator">;

const LOGIN_MS = 1000;

/** Sends requests with the plain `nats` package, as any microservice can. */
export class NatsCaller implements AsyncDisposable {
  readonly #connection: NatsConnection;

  private constructor(connection: NatsConnection) {
    this.#connection = connection;
  }

  /** @param url The URL of the broker. Several URLs are separated by commas. */
  static async connect(url: string, user: BrokerLogin = {}): Promise<NatsCaller> {
    // Reconnects without end, because tests stop and restart the brokers.
    const forever = { maxReconnectAttempts: -1, reconnectTimeWait: 200 };
    return new NatsCaller(await connect({ servers: url.split(","), name: "tests", ...forever, ...user }));
  }

  /** Never reconnects, because a restarted broker knows its users by other credentials. */
  static async logIn(url: string, user: BrokerLogin): Promise<NatsCaller> {
    const once = { reconnect: false, timeout: LOGIN_MS };
    return new NatsCaller(await connect({ servers: [url], name: "tests", ...once, ...user }));
  }

  /**
   * @throws {NatsError} Code "503" if the subject has no subscribers, "TIMEOUT" if there was no response in
   *   time.
   */
  async request(
    subject: string,
    { data, contentType }: NatsRequest,
    timeoutMs = 10_000,
  ): Promise<NatsResponse> {
    const options = { timeout: timeoutMs };
    const response: Msg =
      contentType === undefined
        ? await this.#connection.request(subject, data, options)
        : await this.#connection.request(subject, data, {
            ...options,
            headers: contentTypeHeader(contentType),
          });
    return {
      data: response.data,
      contentType: response.headers?.get("Content-Type") ?? "",
      errorCode: Number(response.headers?.get("Nats-Service-Error-Code") ?? 0),
      errorText: response.headers?.get("Nats-Service-Error") ?? "",
    };
  }

  async json(
    subject: string,
    request: unknown,
  ): Promise<{ readonly body: unknown; readonly response: NatsResponse }> {
    const response = await this.request(subject, {
      data: Buffer.from(typeof request === "string" ? request : JSON.stringify(request)),
      contentType: "application/json",
    });
    const text = Buffer.from(response.data).toString();
    return { body: text === "" ? undefined : (JSON.parse(text) as unknown), response };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#connection.close();
  }
}

function contentTypeHeader(contentType: string): MsgHdrs {
  const result = headers();
  result.set("Content-Type", contentType);
  return result;
}
