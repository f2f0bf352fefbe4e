import { randomBytes } from "node:crypto";
import { connect, createServer, type Server, type Socket } from "node:net";
import { networkInterfaces } from "node:os";
import { systemClock, systemScheduler } from "@quorate/base";
import { listenOn } from "@quorate/http-server";
import { incompleteRequests, LargeRequests, memoryBudget, NO_PRESSURE, processMemory } from "@quorate/memory";
import { parseListenUrl } from "@quorate/options";
import { ANONYMOUS_USER, parseJson, type ClusterName } from "@quorate/protocol";
import { logRequestBug } from "@quorate/service";
import { PROCESS_FILES, type Logger } from "@quorate/telemetry";
import { TlsTermination, withoutMapping, type TlsOptions } from "@quorate/tls";
import type { ShortWay } from "@quorate/transport";
import { CHOOSES_BROKER } from "@quorate/transport-nats";
import { announcedUrl, type AdvertisedUrls } from "./announced-url";
import { ApplicationConnection, type ApplicationConnectionDependencies } from "./application-connection";
import type { ApplicationInboxes } from "./application-inboxes";
import { reachableUrls } from "./default-host";
import { GatewayLink } from "./gateway-link";
import type { InboxGuardOptions } from "./inbox-guard";
import { LameDuck } from "./lame-duck";
import { LoginGate, type Login } from "./login-gate";
import { UnreadMessages } from "./unread-messages";

export interface NatsEntranceOptions extends InboxGuardOptions {
  /** Where applications connect: `tls://HOST:PORT` or `nats://HOST:PORT`. */
  readonly url: string;
  /** Address of this member's broker, on the loopback address. */
  readonly brokerUrl: string;
  /** For `tls://`. */
  readonly tls: TlsOptions | undefined;
  /** True if the broker lets no client in without a secret. */
  readonly needsSecret?: boolean;
  /** The applications with a secret that may take the short way to the gateway. Default: none. */
  readonly inboxes?: ApplicationInboxes;
}

/** A client that hasn't logged in yet. */
interface Arrival {
  readonly broker: Socket;
  /** Called when the client's login is passed on to the broker. */
  readonly sent: () => void;
  /** Called when the broker has accepted it. */
  readonly accepted: () => void;
}

/** The first lines of both sides are longer in no client or broker. A login with a JWT has some KiB. */
const LINE_BYTES_MAX = 64 * 1024;

/**
 * Accepts applications, and connects them with this member's broker. nats-server itself can't keep clients without a secret apart. It
 * knows neither lists of revoked certificates nor allowed names, and would encrypt the member's own connections, too.
 */
export class NatsEntrance {
  readonly lameDuck = new LameDuck(systemClock);
  /** Lets clients without credentials in. Other programs of this machine don't know it, so they can't go around this entrance. */
  readonly password = randomBytes(24).toString("base64url");
  readonly #server: Server;
  readonly #termination: TlsTermination | undefined;
  /** Each client by its address, until the end of its handshake. */
  readonly #waiting = new Map<string, Arrival>();
  readonly #logins = new LoginGate(systemClock);
  readonly #shared: Omit<ApplicationConnectionDependencies, "client" | "broker" | "gateway">;
  #gateway: GatewayLink | undefined;
  /** The broker's last greeting, as clients get it. */
  #info: Fields = {};

  /** @throws {TlsFilesError} */
  constructor(
    private readonly options: NatsEntranceOptions,
    { logger, revoked }: { readonly logger: Logger; readonly revoked?: () => void },
  ) {
    const memory = processMemory();
    const { largeRequestBytes, brokerPendingBytes } = memory?.budget ?? memoryBudget(undefined);
    this.#shared = {
      clock: systemClock,
      scheduler: systemScheduler,
      incomplete: incompleteRequests(),
      turns:
        largeRequestBytes === undefined
          ? undefined
          : new LargeRequests(largeRequestBytes, systemClock, memory),
      unread: new UnreadMessages(brokerPendingBytes, memory ?? NO_PRESSURE, systemClock, () =>
        memory?.limitReached("unread-answers"),
      ),
      metBug: (error) => logRequestBug(logger, error),
    };
    this.#termination =
      options.tls &&
      new TlsTermination(options.tls, {
        revoked,
        now: () => performance.now(),
        opened: (client) => this.#contain(client, this.#join(client)),
        logger: logger.child({ natsUrl: options.url }),
      });
    this.#server = createServer({ noDelay: true }, (client) => {
      const isRefused = this.lameDuck.refuses(withoutMapping(client.remoteAddress ?? ""));
      if (!isRefused && PROCESS_FILES.admit(client, "client", 2)) this.#arrive(client);
      else client.destroy();
    });
  }

  /** The address for applications that learn it from another member's broker. */
  announcedUrl(advertised: AdvertisedUrls): string {
    const { url } = this.options;
    const reachable = reachableUrls([url])[0]!;
    return reachable === url ? url : announcedUrl(reachable, advertised, networkInterfaces());
  }

  /** @throws {ListenError} The address can't be used. */
  async listen(): Promise<void> {
    await listenOn(this.#server, this.options.url);
  }

  /** Returns the way for the connections of this process's gateway. It then gets the requests of applications from here. */
  gatewayWay(cluster: ClusterName): ShortWay {
    return {
      join: (link) =>
        new GatewayLink(link, cluster, (serving) => (this.#gateway = serving), this.#shared.unread),
    };
  }

  /** Runs a reload of the broker so that it refuses no client: see {@link LoginGate}. */
  betweenLogins(reload: () => Promise<void>): Promise<void> {
    return this.#logins.betweenLogins(reload);
  }

  /** Accepts no more connections. The broker ends those that exist. */
  close(): void {
    this.#server.close();
  }

  #contain(client: Socket, work: Promise<void>): void {
    work.catch((error: unknown) => {
      client.destroy();
      this.#shared.metBug(error);
    });
  }

  #arrive(client: Socket): void {
    let isSent = false;
    const sent = (): void => void (isSent = true);
    const leave = (): void => this.#logins.leave(login);
    const login: Login = {
      begin: () => this.#contain(client, this.#greet(client, { sent, accepted: leave })),
      // Unlike a refusal, a closed connection lets a client try again. One that has sent its login may only have omitted the usual ping.
      tooSlow: () => {
        if (!isSent) client.destroy();
      },
    };
    client.on("error", () => client.destroy()).once("close", leave);
    this.#logins.enter(login);
  }

  /** In NATS, the broker speaks first and without TLS. Its nonce belongs to one connection, so that must exist already. */
  async #greet(client: Socket, progress: Omit<Arrival, "broker">): Promise<void> {
    const broker = connect({ ...parseListenUrl(this.options.brokerUrl), noDelay: true });
    const address = addressOf(client);
    client.once("close", () => {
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
    this.#waiting.set(address, { broker, ...progress });
    const shown = this.#greeting(greeting);
    this.#info = fieldsOf(shown, "INFO") ?? {};
    this.lameDuck.announced(this.#info["connect_urls"]);
    client.write(shown, () => {
      if (this.#termination === undefined) this.#contain(client, this.#join(client));
      else this.#termination.take(client);
    });
  }

  async #join(client: Socket): Promise<void> {
    const arrival = this.#waiting.get(addressOf(client));
    if (arrival === undefined) return void client.destroy();
    const { broker, sent, accepted } = arrival;
    this.#waiting.delete(addressOf(client));
    client.on("error", () => client.destroy());
    // The broker may have told the client why it closes the connection.
    broker.once("close", () => client.destroySoon());
    broker.pipe(client);
    const given = await readLine(client, LINE_BYTES_MAX);
    if (given === undefined) return void client.destroy();
    const login = withLogin(given, this.password, this.options.onlyKey);
    broker.write(login);
    sent();
    const hasSecret = !login.includes(this.password);
    broker.unpipe(client);
    const fields = fieldsOf(login, "CONNECT") ?? {};
    const inboxPrefix = hasSecret ? this.options.inboxes?.prefixOf(fields) : "";
    // Only the broker confirms each command, takes the headers off a response, or copies it to a shared inbox.
    const { verbose, headers } = fields;
    const needsBroker = verbose !== false || headers !== true || this.options.sharesInboxes;
    const gateway = (): GatewayLink | undefined => (needsBroker ? undefined : this.#gateway);
    const informed = (line: string): void =>
      this.lameDuck.announced(fieldsOf(line, "INFO")?.["connect_urls"]);
    const connection = new ApplicationConnection(
      {
        ...this.options,
        hasSecret,
        inboxPrefix,
        address: addressOf(client),
        payloadBytesMax: Number(this.#info["max_payload"] ?? 0),
      },
      { ...this.#shared, client, broker, gateway, informed, accepted },
    );
    if (fields[CHOOSES_BROKER] !== true && !client.destroyed) this.#maySendAway(client, connection);
  }

  #maySendAway(client: Socket, connection: ApplicationConnection): void {
    const left = this.lameDuck.add({
      host: withoutMapping(client.remoteAddress ?? ""),
      get usesQuorum() {
        return connection.usesQuorum;
      },
      notify: (fields) => {
        // Clients replace all that they know of their broker. These fields belong to another connection.
        const { nonce: _, client_id: _id, client_ip: _ip, ...info } = this.#info;
        return connection.tell(`INFO ${JSON.stringify({ ...info, ...fields })}\r\n`);
      },
      close: () => client.destroy(),
    });
    client.once("close", left);
  }

  /** Some clients send their secret only if the greeting demands one. Others give up if it does and they have none. */
  #greeting(greeting: string): string {
    const { tls, needsSecret = false } = this.options;
    return changed(greeting, "INFO", ({ auth_required: _, ...info }) => ({
      ...info,
      ...(needsSecret && { auth_required: true }),
      ...(tls && { tls_required: true, tls_verify: tls.clientCertificates }),
    }));
  }
}

/** Adds a user to the login of a client that has no credentials. With `onlyKey`, that user replaces all other credentials. */
export function withLogin(line: string, password: string, onlyKey?: string): string {
  return changed(line, "CONNECT", (login) => {
    const { user, auth_token: token, nkey, jwt, sig: _, ...rest } = login;
    const hasSecret = onlyKey === undefined ? [user, token, nkey, jwt].some(Boolean) : nkey === onlyKey;
    return hasSecret ? login : { ...rest, user: ANONYMOUS_USER, pass: password };
  });
}

type Fields = Readonly<Record<string, unknown>>;

/** Changes the JSON of a protocol line. The broker refuses other lines itself. */
function changed(line: string, verb: string, change: (fields: Fields) => Fields): string {
  const fields = fieldsOf(line, verb);
  return fields === undefined ? line : `${verb} ${JSON.stringify(change(fields))}\r\n`;
}

function fieldsOf(line: string, verb: string): Fields | undefined {
  const [, json = ""] = new RegExp(`^${verb}\\s+(\\{.*\\})\\s*$`, "is").exec(line) ?? [];
  try {
    // `JSON.stringify` would overflow the stack on deep nesting, which `parseJson` refuses.
    parseJson(json);
    return JSON.parse(json) as Fields;
  } catch {
    return undefined;
  }
}

/** The same before and after the handshake, and no two clients have it at the same time. */
function addressOf({ remoteAddress, remotePort }: Socket): string {
  return `${withoutMapping(remoteAddress)}:${remotePort}`;
}

/**
 * Reads the first line, with its end. The socket is paused afterwards, and has the bytes that follow.
 *
 * @returns `undefined` if the socket ends before, or the line is longer than `bytesMax`.
 */
function readLine(socket: Socket, bytesMax: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    let received = Buffer.alloc(0);
    const finish = (line: string | undefined): void => {
      socket.off("data", take).off("end", fail).off("close", fail);
      resolve(line);
    };
    const fail = (): void => finish(undefined);
    const take = (chunk: Buffer): void => {
      received = Buffer.concat([received, chunk]);
      const end = received.indexOf("\n") + 1;
      if (end === 0 && received.length <= bytesMax) return;
      if (end === 0 || end > bytesMax) return fail();
      socket.pause();
      if (end < received.length) socket.unshift(received.subarray(end));
      finish(received.toString("utf8", 0, end));
    };
    socket.on("data", take).once("end", fail).once("close", fail);
  });
}
