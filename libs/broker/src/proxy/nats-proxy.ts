import { randomBytes } from "node:crypto";
import { connect, createServer, type Server, type Socket } from "node:net";
import { networkInterfaces } from "node:os";
import { systemClock, systemScheduler } from "@quorate/base";
import { listenOn } from "@quorate/http-server";
import { incompleteRequests, LargeRequests, memoryBudget, NO_PRESSURE, processMemory } from "@quorate/memory";
import { parseListenUrl } from "@quorate/options";
import { ANONYMOUS_USER, parseJson, type ClusterName } from "@quorate/protocol";
import { logRequestBug } from "@quorate/service";
import { FILE_DESCRIPTORS, type Logger } from "@quorate/telemetry";
import { TlsTermination, unmapIpv4, type TlsOptions } from "@quorate/tls";
import type { DirectLinkProvider } from "@quorate/transport";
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

export interface NatsProxyOptions extends InboxGuardOptions {
  /** Where applications connect: `tls://HOST:PORT` or `nats://HOST:PORT`. */
  readonly url: string;
  /** Address of this member's broker, on the loopback address. */
  readonly brokerUrl: string;
  /** For `tls://`. */
  readonly tls: TlsOptions | undefined;
  /** True if the broker lets no client in without a secret. */
  readonly needsSecret?: boolean;
  /** The applications with a secret whose requests may bypass the broker. Default: none. */
  readonly inboxes?: ApplicationInboxes;
}

/** A client that hasn't logged in yet. */
interface PendingLogin {
  readonly broker: Socket;
  /** Called when the client's login is passed on to the broker. */
  readonly onLoginSent: () => void;
  /** Called when the broker has accepted the login. */
  readonly onLoginAccepted: () => void;
}

/**
 * The size limit of the INFO and CONNECT lines. No client or broker exceeds it: a login with a JWT has some
 * KiB.
 */
const LINE_BYTES_MAX = 64 * 1024;

/**
 * The NATS proxy accepts applications, and connects them with this member's broker. It exists because
 * nats-server can't isolate anonymous clients from each other. nats-server also knows neither certificate
 * revocation lists nor allowed names, and would encrypt the member's own connections too.
 */
export class NatsProxy {
  readonly lameDuck = new LameDuck(systemClock);
  /**
   * The password with which the proxy logs in anonymous clients. Other programs on this machine don't know
   * it, so they can't bypass the proxy.
   */
  readonly password = randomBytes(24).toString("base64url");
  readonly #server: Server;
  readonly #termination: TlsTermination | undefined;
  /** Each client by its address, until the end of its handshake. */
  readonly #pendingLogins = new Map<string, PendingLogin>();
  readonly #logins = new LoginGate(systemClock);
  readonly #shared: Omit<ApplicationConnectionDependencies, "client" | "broker" | "gateway">;
  #gateway: GatewayLink | undefined;
  /** The fields of the broker's last INFO, as clients get them. */
  #info: Fields = {};

  /** @throws {TlsFilesError} */
  constructor(
    private readonly options: NatsProxyOptions,
    { logger, revoked }: { readonly logger: Logger; readonly revoked?: () => void },
  ) {
    const memory = processMemory();
    const { largeRequestBytes, brokerPendingBytes } = memory?.budget ?? memoryBudget(undefined);
    this.#shared = {
      clock: systemClock,
      scheduler: systemScheduler,
      incomplete: incompleteRequests(),
      largeRequests:
        largeRequestBytes === undefined
          ? undefined
          : new LargeRequests(largeRequestBytes, systemClock, memory),
      unread: new UnreadMessages(brokerPendingBytes, memory ?? NO_PRESSURE, systemClock, () =>
        memory?.limitReached("unread-answers"),
      ),
      onBug: (error) => logRequestBug(logger, error),
    };
    this.#termination =
      options.tls &&
      new TlsTermination(options.tls, {
        revoked,
        now: () => performance.now(),
        opened: (client) => this.#closeOnError(client, this.#forwardLogin(client)),
        logger: logger.child({ natsUrl: options.url }),
      });
    this.#server = createServer({ noDelay: true }, (client) => {
      const isRefused = this.lameDuck.refuses(unmapIpv4(client.remoteAddress ?? ""));
      if (!isRefused && FILE_DESCRIPTORS.admit(client, "client", 2)) this.#accept(client);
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

  /**
   * Returns the link provider for the gateway in this process. With it, the gateway gets the requests of
   * applications directly from the proxy.
   */
  gatewayDirectLink(cluster: ClusterName): DirectLinkProvider {
    return {
      wrap: (link) =>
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

  #closeOnError(client: Socket, work: Promise<void>): void {
    work.catch((error: unknown) => {
      client.destroy();
      this.#shared.onBug(error);
    });
  }

  #accept(client: Socket): void {
    let isSent = false;
    const sent = (): void => void (isSent = true);
    const leave = (): void => this.#logins.leave(login);
    const login: Login = {
      begin: () =>
        this.#closeOnError(
          client,
          this.#sendServerInfo(client, { onLoginSent: sent, onLoginAccepted: leave }),
        ),
      // Unlike a refusal, a closed connection lets a client try again. One that has sent its login may only
      // have omitted the usual ping.
      onTimeout: () => {
        if (!isSent) client.destroy();
      },
    };
    client.on("error", () => client.destroy()).once("close", leave);
    this.#logins.enter(login);
  }

  /**
   * Connects to the broker, and forwards its INFO to the client. In NATS, the broker speaks first and without
   * TLS. Its nonce belongs to one connection, so that connection must exist already.
   */
  async #sendServerInfo(client: Socket, progress: Omit<PendingLogin, "broker">): Promise<void> {
    const broker = connect({ ...parseListenUrl(this.options.brokerUrl), noDelay: true });
    const address = remoteEndpoint(client);
    client.once("close", () => {
      this.#pendingLogins.delete(address);
      broker.destroySoon();
    });
    broker
      .on("error", () => broker.destroy())
      .once("close", () => {
        if (this.#pendingLogins.delete(address)) client.destroy();
      });
    const brokerInfoLine = await readLine(broker, LINE_BYTES_MAX);
    if (brokerInfoLine === undefined || client.destroyed) return void client.destroy();
    this.#pendingLogins.set(address, { broker, ...progress });
    const clientInfoLine = this.#rewriteServerInfo(brokerInfoLine);
    this.#info = parseFields(clientInfoLine, "INFO") ?? {};
    this.lameDuck.updateBrokerUrls(this.#info["connect_urls"]);
    client.write(clientInfoLine, () => {
      if (this.#termination === undefined) this.#closeOnError(client, this.#forwardLogin(client));
      else this.#termination.accept(client);
    });
  }

  async #forwardLogin(client: Socket): Promise<void> {
    const pendingLogin = this.#pendingLogins.get(remoteEndpoint(client));
    if (pendingLogin === undefined) return void client.destroy();
    const { broker, onLoginSent: sent, onLoginAccepted: accepted } = pendingLogin;
    this.#pendingLogins.delete(remoteEndpoint(client));
    client.on("error", () => client.destroy());
    // The broker may have told the client why it closes the connection.
    broker.once("close", () => client.destroySoon());
    broker.pipe(client);
    const connectLine = await readLine(client, LINE_BYTES_MAX);
    if (connectLine === undefined) return void client.destroy();
    const login = withLogin(connectLine, this.password, this.options.onlyKey);
    broker.write(login);
    sent();
    const hasSecret = !login.includes(this.password);
    broker.unpipe(client);
    const fields = parseFields(login, "CONNECT") ?? {};
    const inboxPrefix = hasSecret ? this.options.inboxes?.findInboxPrefix(fields) : "";
    // Only the broker confirms each command, takes the headers off a response, or copies it to a shared
    // inbox.
    const { verbose, headers } = fields;
    const needsBroker = verbose !== false || headers !== true || this.options.sharesInboxes;
    const gateway = (): GatewayLink | undefined => (needsBroker ? undefined : this.#gateway);
    const informed = (line: string): void =>
      this.lameDuck.updateBrokerUrls(parseFields(line, "INFO")?.["connect_urls"]);
    const connection = new ApplicationConnection(
      {
        ...this.options,
        hasSecret,
        inboxPrefix,
        address: remoteEndpoint(client),
        payloadBytesMax: Number(this.#info["max_payload"] ?? 0),
      },
      { ...this.#shared, client, broker, gateway, onInfo: informed, onLoginAccepted: accepted },
    );
    if (fields[CHOOSES_BROKER] !== true && !client.destroyed) this.#registerForLameDuck(client, connection);
  }

  #registerForLameDuck(client: Socket, connection: ApplicationConnection): void {
    const unregister = this.lameDuck.add({
      host: unmapIpv4(client.remoteAddress ?? ""),
      get usesQuorum() {
        return connection.usesQuorum;
      },
      notify: (fields) => {
        // A client replaces all that it knows of its broker with a new INFO. These fields belong to another
        // connection, so they are left out.
        const { nonce: _, client_id: _id, client_ip: _ip, ...info } = this.#info;
        return connection.sendLine(`INFO ${JSON.stringify({ ...info, ...fields })}\r\n`);
      },
      close: () => client.destroy(),
    });
    client.once("close", unregister);
  }

  /**
   * Adapts the broker's INFO line for clients. Some clients send their secret only if `auth_required` is set.
   * Others give up if it is set and they have none.
   */
  #rewriteServerInfo(infoLine: string): string {
    const { tls, needsSecret = false } = this.options;
    return rewriteFields(infoLine, "INFO", ({ auth_required: _, ...info }) => ({
      ...info,
      ...(needsSecret && { auth_required: true }),
      ...(tls && { tls_required: true, tls_verify: tls.clientCertificates }),
    }));
  }
}

/**
 * Adds a user to the login of a client that has no credentials. With `onlyKey`, that user replaces all other
 * credentials.
 */
export function withLogin(line: string, password: string, onlyKey?: string): string {
  return rewriteFields(line, "CONNECT", (login) => {
    const { user, auth_token: token, nkey, jwt, sig: _, ...otherFields } = login;
    const hasSecret = onlyKey === undefined ? [user, token, nkey, jwt].some(Boolean) : nkey === onlyKey;
    return hasSecret ? login : { ...otherFields, user: ANONYMOUS_USER, pass: password };
  });
}

type Fields = Readonly<Record<string, unknown>>;

/** Changes the JSON of a protocol line. The broker refuses other lines itself. */
function rewriteFields(line: string, verb: string, change: (fields: Fields) => Fields): string {
  const fields = parseFields(line, verb);
  return fields === undefined ? line : `${verb} ${JSON.stringify(change(fields))}\r\n`;
}

function parseFields(line: string, verb: string): Fields | undefined {
  const [, json = ""] = new RegExp(`^${verb}\\s+(\\{.*\\})\\s*$`, "is").exec(line) ?? [];
  try {
    // `JSON.stringify` would overflow the stack on deep nesting, which `parseJson` refuses.
    parseJson(json);
    return JSON.parse(json) as Fields;
  } catch {
    return undefined;
  }
}

/**
 * Returns the client's host and port. They are the same before and after the TLS handshake, and identify the
 * connection.
 */
function remoteEndpoint({ remoteAddress, remotePort }: Socket): string {
  return `${unmapIpv4(remoteAddress)}:${remotePort}`;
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
      socket.off("data", onData).off("end", fail).off("close", fail);
      resolve(line);
    };
    const fail = (): void => finish(undefined);
    const onData = (chunk: Buffer): void => {
      received = Buffer.concat([received, chunk]);
      const end = received.indexOf("\n") + 1;
      if (end === 0 && received.length <= bytesMax) return;
      if (end === 0 || end > bytesMax) return fail();
      socket.pause();
      if (end < received.length) socket.unshift(received.subarray(end));
      finish(received.toString("utf8", 0, end));
    };
    socket.on("data", onData).once("end", fail).once("close", fail);
  });
}
