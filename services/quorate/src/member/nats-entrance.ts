import { randomBytes } from "node:crypto";
import { connect, createServer, type Server, type Socket } from "node:net";
import { listenOn, parseListenUrl, TlsTermination, type Logger, type TlsOptions } from "@quorate/process";
import { ANONYMOUS } from "../broker/broker-users";
import { reachableUrls } from "./default-host";
import { readLine } from "./read-line";

export interface NatsEntranceOptions {
  /** Where applications connect: `tls://HOST:PORT`. */
  readonly url: string;
  /** Address of this member's broker, on the loopback address. */
  readonly brokerUrl: string;
  readonly tls: TlsOptions;
}

/** The first lines of both sides are longer in no client or broker. A login with a JWT has some KiB. */
const LINE_BYTES_MAX = 64 * 1024;

/**
 * Accepts applications with TLS, and connects them with this member's broker. nats-server itself knows neither lists of revoked
 * certificates nor allowed names, and would encrypt the member's own connections, too.
 */
export class NatsEntrance {
  /** Lets clients without credentials in. Other programs of this machine don't know it, so they can't go around TLS. */
  readonly password = randomBytes(24).toString("base64url");
  readonly #server: Server;
  readonly #termination: TlsTermination;
  /** The connection to the broker for each client, by the client's address, until the end of its handshake. */
  readonly #waiting = new Map<string, Socket>();

  /** @throws {TlsFilesError} */
  constructor(
    private readonly options: NatsEntranceOptions,
    { logger, revoked }: { readonly logger: Logger; readonly revoked?: () => void },
  ) {
    this.#termination = new TlsTermination(options.tls, {
      revoked,
      now: () => performance.now(),
      opened: (client) => void this.#join(client),
      logger: logger.child({ natsUrl: options.url }),
    });
    this.#server = createServer({ noDelay: true }, (client) => void this.#greet(client));
  }

  /** The address for applications that learn it from another member's broker. */
  get advertisedUrl(): string {
    return reachableUrls([this.options.url])[0]!;
  }

  /** @throws {ListenError} The address can't be used. */
  async listen(): Promise<void> {
    await listenOn(this.#server, this.options.url);
  }

  /** Accepts no more connections. The broker ends those that exist. */
  close(): void {
    this.#server.close();
  }

  /** In NATS, the broker speaks first and without TLS. Its nonce belongs to one connection, so that must exist already. */
  async #greet(client: Socket): Promise<void> {
    const broker = connect({ ...parseListenUrl(this.options.brokerUrl), noDelay: true });
    const address = addressOf(client);
    client
      .on("error", () => client.destroy())
      .once("close", () => {
        this.#waiting.delete(address);
        broker.destroySoon();
      });
    broker
      .on("error", () => broker.destroy())
      .once("close", () => {
        if (this.#waiting.delete(address)) client.destroy();
      });
    const greeting = await readLine(broker, LINE_BYTES_MAX);
    if (greeting === undefined || client.destroyed) return void client.destroy();
    this.#waiting.set(address, broker);
    client.write(this.#withTls(greeting), () => this.#termination.take(client));
  }

  async #join(client: Socket): Promise<void> {
    const broker = this.#waiting.get(addressOf(client));
    if (broker === undefined) return void client.destroy();
    this.#waiting.delete(addressOf(client));
    client.on("error", () => client.destroy());
    // The broker may have told the client why it closes the connection.
    broker.once("close", () => client.destroySoon());
    const login = await readLine(client, LINE_BYTES_MAX);
    if (login === undefined) return void client.destroy();
    broker.write(withLogin(login, this.password));
    client.pipe(broker).pipe(client);
  }

  /** Nobody needs credentials here, but whoever has some signs the nonce. */
  #withTls(greeting: string): string {
    return changed(greeting, "INFO", ({ auth_required: _, ...info }) => ({
      ...info,
      tls_required: true,
      tls_verify: this.options.tls.clientCertificates,
    }));
  }
}

/** Adds a user to the login of a client that has no credentials. */
export function withLogin(line: string, password: string): string {
  return changed(line, "CONNECT", (login) =>
    ["user", "auth_token", "nkey", "jwt"].some((name) => Boolean(login[name]))
      ? login
      : { ...login, user: ANONYMOUS, pass: password },
  );
}

type Fields = Readonly<Record<string, unknown>>;

/** Changes the JSON of a protocol line. The broker refuses other lines itself. */
function changed(line: string, verb: string, change: (fields: Fields) => Fields): string {
  const [, json] = new RegExp(`^${verb}\\s+(\\{.*\\})\\s*$`, "is").exec(line) ?? [];
  if (json === undefined) return line;
  try {
    return `${verb} ${JSON.stringify(change(JSON.parse(json) as Fields))}\r\n`;
  } catch {
    return line;
  }
}

/** The same before and after the handshake, and no two clients have it at the same time. */
function addressOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress}:${remotePort}`;
}
