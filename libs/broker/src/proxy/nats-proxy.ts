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
  /** The TLS settings, if `url` has the scheme `tls://`. */
  readonly tls: TlsOptions | undefined;
  /** True if the broker accepts only clients with credentials. */
  readonly needsSecret?: boolean;
  /**
   * Finds the inbox prefix of an application that logs in with a secret. Such an application's requests may
   * bypass the broker only if its prefix is known. Default: no prefix is known.
   */
  readonly inboxes?: ApplicationInboxes;
}

/** A client that hasn't logged in yet. */
interface PendingLogin {
  /** The connection to the broker that the proxy has opened for this client. */
  readonly broker: Socket;
  /** Called when the client's login is passed on to the broker. */
  readonly onLoginSent: () => void;
  /** Called when the broker has accepted the login. */
  readonly onLoginAccepted: () => void;
}

/**
 * The size limit of the INFO and CONNECT lines. Real clients and brokers stay far below it: even a login with
 * a JWT has only a few KiB.
 */
const LINE_BYTES_MAX = 64 * 1024;

/**
 * The NATS proxy accepts connections from applications, and connects them to this member's broker. The proxy
 * exists because nats-server can't isolate anonymous clients from each other. nats-server also supports
 * neither certificate revocation lists nor lists of allowed names. And if it served TLS itself, the member's
 * own connections would be encrypted too.
 */
export class NatsProxy {
  /** NATS's lame duck mode: asks the connected clients to move to the brokers of other members. */
  readonly lameDuck = new LameDuck(systemClock);
  /**
   * The password with which the proxy logs in anonymous clients. Other programs on this machine don't know
   * it, so they can't bypass the proxy.
   */
  readonly password = randomBytes(24).toString("base64url");
  readonly #server: Server;
  readonly #tlsTermination: TlsTermination | undefined;
  /** The clients that have not finished their handshake, keyed by their address and port. */
  readonly #pendingLogins = new Map<string, PendingLogin>();
  /** Delays new logins while the broker reloads its configuration. */
  readonly #loginGate = new LoginGate(systemClock);
  /** The dependencies that are the same for all application connections. */
  readonly #sharedDependencies: Omit<ApplicationConnectionDependencies, "client" | "broker" | "gateway">;
  #gateway: GatewayLink | undefined;
  /** The fields of the broker's last INFO line, as rewritten for clients. */
  #lastServerInfo: JsonFields = {};

  /** @throws {TlsFilesError} */
  constructor(
    private readonly options: NatsProxyOptions,
    { logger, revoked: onCertificateRevoked }: { readonly logger: Logger; readonly revoked?: () => void },
  ) {
    const memory = processMemory();
    const { largeRequestBytes, brokerPendingBytes } = memory?.budget ?? memoryBudget(undefined);
    this.#sharedDependencies = {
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
    this.#tlsTermination =
      options.tls &&
      new TlsTermination(options.tls, {
        revoked: onCertificateRevoked,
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

  /**
   * Returns this proxy's address as the brokers advertise it to applications, for failover from other
   * members.
   */
  announcedUrl(advertised: AdvertisedUrls): string {
    const { url } = this.options;
    const reachableUrl = reachableUrls([url])[0]!;
    return reachableUrl === url ? url : announcedUrl(reachableUrl, advertised, networkInterfaces());
  }

  /** @throws {ListenError} The address can't be used. */
  async listen(): Promise<void> {
    await listenOn(this.#server, this.options.url);
  }

  /**
   * Returns a provider of a direct link between this proxy and the gateway in the same process. Over that
   * link, the requests of applications reach the gateway without passing the broker.
   */
  gatewayDirectLink(cluster: ClusterName): DirectLinkProvider {
    return {
      wrap: (link) =>
        new GatewayLink(
          link,
          cluster,
          (gatewayLink) => (this.#gateway = gatewayLink),
          this.#sharedDependencies.unread,
        ),
    };
  }

  /**
   * Runs a broker reload at a moment without logins, because the broker refuses logins that overlap with a
   * reload: see {@link LoginGate}.
   */
  betweenLogins(reload: () => Promise<void>): Promise<void> {
    return this.#loginGate.betweenLogins(reload);
  }

  /** Stops accepting connections. Existing connections end when the broker closes them. */
  close(): void {
    this.#server.close();
  }

  #closeOnError(client: Socket, work: Promise<void>): void {
    work.catch((error: unknown) => {
      client.destroy();
      this.#sharedDependencies.onBug(error);
    });
  }

  #accept(client: Socket): void {
    let isLoginSent = false;
    const onLoginSent = (): void => void (isLoginSent = true);
    const leaveLoginGate = (): void => this.#loginGate.leave(login);
    const login: Login = {
      begin: () =>
        this.#closeOnError(
          client,
          this.#sendServerInfo(client, { onLoginSent, onLoginAccepted: leaveLoginGate }),
        ),
      // Called when a broker reload can't wait any longer for this login. A client that hasn't sent its login
      // is disconnected: it retries after a closed connection, but would not retry after a refused login. A
      // client that has sent its login stays connected. It may be logged in already, and only have omitted
      // the PING that usually follows a login.
      onTimeout: () => {
        if (!isLoginSent) client.destroy();
      },
    };
    client.on("error", () => client.destroy()).once("close", leaveLoginGate);
    this.#loginGate.enter(login);
  }

  /**
   * Connects to the broker, and forwards the broker's INFO to the client. In NATS, the server speaks first,
   * before the TLS handshake. The nonce in the INFO belongs to one broker connection, so that connection must
   * be opened now.
   */
  async #sendServerInfo(client: Socket, loginCallbacks: Omit<PendingLogin, "broker">): Promise<void> {
    const broker = connect({ ...parseListenUrl(this.options.brokerUrl), noDelay: true });
    const clientEndpoint = remoteEndpoint(client);
    client.once("close", () => {
      this.#pendingLogins.delete(clientEndpoint);
      broker.destroySoon();
    });
    broker
      .on("error", () => broker.destroy())
      .once("close", () => {
        if (this.#pendingLogins.delete(clientEndpoint)) client.destroy();
      });
    const brokerInfoLine = await readLine(broker, LINE_BYTES_MAX);
    if (brokerInfoLine === undefined || client.destroyed) return void client.destroy();
    this.#pendingLogins.set(clientEndpoint, { broker, ...loginCallbacks });
    const clientInfoLine = this.#rewriteServerInfo(brokerInfoLine);
    this.#lastServerInfo = parseFields(clientInfoLine, "INFO") ?? {};
    this.lameDuck.updateBrokerUrls(this.#lastServerInfo["connect_urls"]);
    client.write(clientInfoLine, () => {
      if (this.#tlsTermination === undefined) this.#closeOnError(client, this.#forwardLogin(client));
      else this.#tlsTermination.accept(client);
    });
  }

  async #forwardLogin(client: Socket): Promise<void> {
    const pendingLogin = this.#pendingLogins.get(remoteEndpoint(client));
    if (pendingLogin === undefined) return void client.destroy();
    const { broker, onLoginSent, onLoginAccepted } = pendingLogin;
    this.#pendingLogins.delete(remoteEndpoint(client));
    client.on("error", () => client.destroy());
    // Flush before closing, because the broker may have sent the client the reason for closing the
    // connection.
    broker.once("close", () => client.destroySoon());
    broker.pipe(client);
    const connectLine = await readLine(client, LINE_BYTES_MAX);
    if (connectLine === undefined) return void client.destroy();
    const rewrittenConnectLine = withLogin(connectLine, this.password, this.options.onlyKey);
    broker.write(rewrittenConnectLine);
    onLoginSent();
    const hasSecret = !rewrittenConnectLine.includes(this.password);
    broker.unpipe(client);
    const connectFields = parseFields(rewrittenConnectLine, "CONNECT") ?? {};
    const inboxPrefix = hasSecret ? this.options.inboxes?.findInboxPrefix(connectFields) : "";
    // Some clients can't bypass the broker. Only the broker acknowledges each command in verbose mode, strips
    // headers for clients without header support, and copies responses to shared inboxes.
    const { verbose, headers } = connectFields;
    const needsBroker = verbose !== false || headers !== true || this.options.sharesInboxes;
    const getGatewayLink = (): GatewayLink | undefined => (needsBroker ? undefined : this.#gateway);
    const onInfo = (line: string): void =>
      this.lameDuck.updateBrokerUrls(parseFields(line, "INFO")?.["connect_urls"]);
    const connection = new ApplicationConnection(
      {
        ...this.options,
        hasSecret,
        inboxPrefix,
        address: remoteEndpoint(client),
        payloadBytesMax: Number(this.#lastServerInfo["max_payload"] ?? 0),
      },
      { ...this.#sharedDependencies, client, broker, gateway: getGatewayLink, onInfo, onLoginAccepted },
    );
    if (connectFields[CHOOSES_BROKER] !== true && !client.destroyed)
      this.#registerForLameDuck(client, connection);
  }

  #registerForLameDuck(client: Socket, connection: ApplicationConnection): void {
    const unregister = this.lameDuck.add({
      host: unmapIpv4(client.remoteAddress ?? ""),
      get usesQuorum() {
        return connection.usesQuorum;
      },
      notify: (fields) => {
        // The notice is an INFO line, and a client replaces all that it knows about its broker with each
        // INFO. So the notice repeats the fields of the broker's last INFO. The nonce, client id and client
        // IP are left out, because they belong to another client's connection.
        const { nonce: _, client_id: _id, client_ip: _ip, ...info } = this.#lastServerInfo;
        return connection.sendLine(`INFO ${JSON.stringify({ ...info, ...fields })}\r\n`);
      },
      close: () => client.destroy(),
    });
    client.once("close", unregister);
  }

  /**
   * Adapts the broker's INFO line for clients. `auth_required` is set only if credentials are really needed:
   * some clients send their credentials only if it is set, and others give up if it is set and they have
   * none.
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
 * Rewrites a CONNECT line without credentials so that it logs in as the anonymous user. If `onlyKey` is
 * given, any credentials other than that public key are replaced too.
 */
export function withLogin(line: string, password: string, onlyKey?: string): string {
  return rewriteFields(line, "CONNECT", (login) => {
    const { user, auth_token: token, nkey, jwt, sig: _, ...otherFields } = login;
    const hasSecret = onlyKey === undefined ? [user, token, nkey, jwt].some(Boolean) : nkey === onlyKey;
    return hasSecret ? login : { ...otherFields, user: ANONYMOUS_USER, pass: password };
  });
}

type JsonFields = Readonly<Record<string, unknown>>;

/**
 * Rewrites the JSON fields of an INFO or CONNECT line. Any other line is returned unchanged, and is left for
 * the broker to refuse.
 */
function rewriteFields(
  line: string,
  verb: string,
  transformFields: (fields: JsonFields) => JsonFields,
): string {
  const fields = parseFields(line, verb);
  return fields === undefined ? line : `${verb} ${JSON.stringify(transformFields(fields))}\r\n`;
}

function parseFields(line: string, verb: string): JsonFields | undefined {
  const [, json = ""] = new RegExp(`^${verb}\\s+(\\{.*\\})\\s*$`, "is").exec(line) ?? [];
  try {
    // `parseJson` is called only to reject deeply nested JSON, on which a later `JSON.stringify` would
    // overflow the stack.
    parseJson(json);
    return JSON.parse(json) as JsonFields;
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
 * Reads the first line from a socket, including its line ending. Afterwards the socket is paused, and the
 * bytes after the line can still be read from it.
 *
 * @returns `undefined` if the socket ends before the line does, or the line is longer than `bytesMax`.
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
      const lineEnd = received.indexOf("\n") + 1;
      if (lineEnd === 0 && received.length <= bytesMax) return;
      if (lineEnd === 0 || lineEnd > bytesMax) return fail();
      socket.pause();
      if (lineEnd < received.length) socket.unshift(received.subarray(lineEnd));
      finish(received.toString("utf8", 0, lineEnd));
    };
    socket.on("data", onData).once("end", fail).once("close", fail);
  });
}
