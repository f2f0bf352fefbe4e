import { connect as connectTcp, createServer, type AddressInfo, type Server, type Socket } from "node:net";
import { connect as connectTls, createServer as createTlsServer, type TLSSocket } from "node:tls";
import type { ChannelSecret, PeerChannel, PeerChannels } from "../direct/peer-channels";
import { acceptPlainHandshake, dialPlainHandshake } from "./plain-handshake";
import { TcpChannel } from "./tcp-channel";

export interface TcpChannelsOptions {
  /** Where this process listens for direct connections. If `undefined`, the process doesn't listen. */
  readonly listen:
    | {
        /** The host to listen on. Default: the local address of this process's connection to its broker. */
        readonly host?: string | undefined;
        /** 0 selects any free port. */
        readonly port: number;
        /** Whether direct connections use TLS. Default: true if the connection to the broker is encrypted. */
        readonly isEncrypted?: boolean | undefined;
      }
    | undefined;
  /**
   * The hosts that peers are told to connect to. Default: the listen host, or, if that is a wildcard address,
   * the local address of the connection to the broker.
   */
  readonly advertisedHosts?: readonly string[] | undefined;
}

export interface TcpChannelsDependencies {
  /**
   * Called if the process can't listen, or can't accept a connection. Peers then reach this process through
   * the broker.
   */
  readonly cannotListen: (error: Error) => void;
  /**
   * Decides whether to accept an incoming connection. Returns false if the process lacks the resources for
   * another one. Default: all are accepted.
   */
  readonly admit?: (socket: Socket) => boolean;
}

interface ExpectedIncomingChannel {
  readonly key: Uint8Array;
  readonly accepted: (channel: PeerChannel) => void;
}

/**
 * The TLS settings. Both sides run Quorate, so they need no older version of TLS. They use a pre-shared key
 * instead of certificates.
 */
const TLS_OPTIONS = {
  minVersion: "TLSv1.3",
  maxVersion: "TLSv1.3",
  ciphers: "TLS_AES_128_GCM_SHA256",
} as const;
/** The timeout of the handshake on a direct connection. It is long enough for a slow network. */
const HANDSHAKE_TIMEOUT_MS = 3000;
/**
 * The maximum number of incoming connections, which exceeds the number of processes in any cluster. Further
 * connections are closed.
 */
const CONNECTIONS_MAX = 4096;

/**
 * Opens and accepts direct TCP connections between processes. By default, a direct connection is encrypted if
 * the connection to the broker is encrypted.
 */
export class TcpChannels implements PeerChannels {
  readonly #expectedChannelsBySecretId = new Map<string, ExpectedIncomingChannel>();
  #server: Server | undefined;
  #addresses: readonly string[] = [];
  /** True if this process is connected to its broker over loopback. */
  #isBrokerLocal = false;

  constructor(
    private readonly options: TcpChannelsOptions,
    private readonly dependencies: TcpChannelsDependencies,
  ) {}

  get addresses(): readonly string[] {
    return this.#addresses;
  }

  reachableAt(localAddress: string, isEncrypted: boolean): void {
    this.#isBrokerLocal = isLoopback(localAddress);
    const { listen, advertisedHosts } = this.options;
    if (listen === undefined || this.#server !== undefined) return;
    const host = listen.host ?? localAddress;
    const scheme = (listen.isEncrypted ?? isEncrypted) ? "tls" : "tcp";
    const server = (this.#server =
      scheme === "tls" ? this.#createEncryptedServer() : this.#createPlainServer());
    server.maxConnections = CONNECTIONS_MAX;
    server.on("connection", (socket: Socket) => {
      if (this.dependencies.admit?.(socket) === false) socket.destroy();
    });
    server.on("error", this.dependencies.cannotListen);
    server.listen(listen.port, host, () => {
      const { port } = server.address() as AddressInfo;
      this.#addresses = (advertisedHosts ?? [isWildcardAddress(host) ? localAddress : host]).map(
        (advertisedHost) => `${scheme}://${advertisedHost}:${port}`,
      );
    });
    server.unref();
  }

  expect({ id, key }: ChannelSecret, onAccepted: (channel: PeerChannel) => void): { cancel(): void } {
    this.#expectedChannelsBySecretId.set(id, { key, accepted: onAccepted });
    return { cancel: () => void this.#expectedChannelsBySecretId.delete(id) };
  }

  dial(
    addresses: readonly string[],
    secret: ChannelSecret,
    done: (channel: PeerChannel | undefined) => void,
  ): void {
    const [address, ...remainingAddresses] = addresses;
    if (address === undefined) return done(undefined);
    const [, scheme, host = "", port] = /^(tls|tcp):\/\/(.+):(\d{1,5})$/.exec(address) ?? [];
    // A peer's loopback address is skipped unless the broker is local. If the peer runs on another machine,
    // that address would lead to an unrelated program on this machine.
    if (host === "" || (isLoopback(host) && !this.#isBrokerLocal))
      return this.dial(remainingAddresses, secret, done);
    const endpoint = { host, port: Number(port) };
    let isAttemptFinished = false;
    const finishAttempt = (channel?: PeerChannel): void => {
      if (isAttemptFinished) return;
      isAttemptFinished = true;
      if (channel === undefined) return this.dial(remainingAddresses, secret, done);
      done(channel);
    };
    const onAuthenticated = (): void => {
      socket.setTimeout(0);
      finishAttempt(new TcpChannel(socket));
    };
    const socket: Socket =
      scheme === "tls"
        ? connectTls({
            ...TLS_OPTIONS,
            ...endpoint,
            pskCallback: () => ({ psk: secret.key, identity: secret.id }),
            checkServerIdentity: () => undefined, // the pre-shared key authenticates the server
          }).once("secureConnect", onAuthenticated)
        : connectTcp(endpoint, () => {
            void dialPlainHandshake(socket, secret).then((isAuthenticated) =>
              isAuthenticated ? onAuthenticated() : socket.destroy(),
            );
          });
    socket.setTimeout(HANDSHAKE_TIMEOUT_MS, () => socket.destroy());
    socket.on("error", () => undefined); // a "close" event follows, and is handled below
    socket.once("close", () => finishAttempt());
  }

  #createEncryptedServer(): Server {
    /** For each socket, the id of the pre-shared key that its TLS handshake named. */
    const secretIdBySocket = new WeakMap<TLSSocket, string>();
    return createTlsServer(
      {
        ...TLS_OPTIONS,
        handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
        pskCallback: (socket, id) => {
          secretIdBySocket.set(socket, id);
          return this.#expectedChannelsBySecretId.get(id)?.key ?? null;
        },
      },
      (socket) => this.#accept(socket, secretIdBySocket.get(socket)),
    ).on("tlsClientError", () => undefined); // the client's pre-shared key has expired, or the client isn't Quorate
  }

  #createPlainServer(): Server {
    return createServer((socket) => {
      socket.setTimeout(HANDSHAKE_TIMEOUT_MS, () => socket.destroy()).on("error", () => undefined);
      void acceptPlainHandshake(socket, (id) => this.#expectedChannelsBySecretId.get(id)?.key).then((id) => {
        socket.setTimeout(0);
        this.#accept(socket, id);
      });
    });
  }

  #accept(socket: Socket, id: string | undefined): void {
    socket.on("error", () => undefined); // a "close" event follows every error
    const expectedChannel = this.#expectedChannelsBySecretId.get(id ?? "");
    if (expectedChannel === undefined) return void socket.destroy();
    expectedChannel.accepted(new TcpChannel(socket));
  }
}

/** True for the wildcard addresses, which listen on all interfaces of a machine. */
export function isWildcardAddress(host: string): boolean {
  return host === "0.0.0.0" || host === "::";
}

function isLoopback(host: string): boolean {
  return /^(?:localhost|127\..*|::1|::ffff:127\..*)$/.test(host);
}
