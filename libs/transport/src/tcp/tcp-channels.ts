import { connect as connectTcp, createServer, type AddressInfo, type Server, type Socket } from "node:net";
import { connect as connectTls, createServer as createTlsServer, type TLSSocket } from "node:tls";
import type { ChannelSecret, PeerChannel, PeerChannels } from "../direct/peer-channels";
import { acceptPlainHandshake, dialPlainHandshake } from "./plain-handshake";
import { TcpChannel } from "./tcp-channel";

export interface TcpChannelsOptions {
  /** Where this process listens. `undefined`: it doesn't. */
  readonly listen:
    | {
        /** Default: the address from which it reaches its broker. */
        readonly host?: string | undefined;
        /** 0 selects any free port. */
        readonly port: number;
        /** Default: encrypted if the connection to the broker is. */
        readonly isEncrypted?: boolean | undefined;
      }
    | undefined;
  /**
   * The hosts that others connect to. Default: the one it listens at, or from which it reaches its broker.
   */
  readonly advertisedHosts?: readonly string[] | undefined;
}

export interface TcpChannelsDependencies {
  /** Called if the process can't listen or accept a connection. Others then reach it through the broker. */
  readonly cannotListen: (error: Error) => void;
  /** Returns false if the process can't afford another connection. Default: all are admitted. */
  readonly admit?: (socket: Socket) => boolean;
}

interface ExpectedChannel {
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
/** The timeout of a handshake, which is enough for a slow network. */
const HANDSHAKE_MS = 3000;
/** The most incoming connections, which is more than a cluster has processes. Further ones are closed. */
const CONNECTIONS_MAX = 4096;

/**
 * Opens and accepts direct connections over TCP. They are encrypted where the traffic through the brokers is.
 */
export class TcpChannels implements PeerChannels {
  readonly #expected = new Map<string, ExpectedChannel>();
  #server: Server | undefined;
  #addresses: readonly string[] = [];
  /** True if this process reaches its broker on the same machine. */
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
    const server = (this.#server = scheme === "tls" ? this.#encryptedServer() : this.#plainServer());
    server.maxConnections = CONNECTIONS_MAX;
    server.on("connection", (socket: Socket) => {
      if (this.dependencies.admit?.(socket) === false) socket.destroy();
    });
    server.on("error", this.dependencies.cannotListen);
    server.listen(listen.port, host, () => {
      const { port } = server.address() as AddressInfo;
      this.#addresses = (advertisedHosts ?? [isWildcardAddress(host) ? localAddress : host]).map(
        (name) => `${scheme}://${name}:${port}`,
      );
    });
    server.unref();
  }

  expect({ id, key }: ChannelSecret, accepted: (channel: PeerChannel) => void): { cancel(): void } {
    this.#expected.set(id, { key, accepted });
    return { cancel: () => void this.#expected.delete(id) };
  }

  dial(
    addresses: readonly string[],
    secret: ChannelSecret,
    done: (channel: PeerChannel | undefined) => void,
  ): void {
    const [address, ...others] = addresses;
    if (address === undefined) return done(undefined);
    const [, scheme, host = "", port] = /^(tls|tcp):\/\/(.+):(\d{1,5})$/.exec(address) ?? [];
    // On another machine, a loopback address would lead to a program there.
    if (host === "" || (isLoopback(host) && !this.#isBrokerLocal)) return this.dial(others, secret, done);
    const endpoint = { host, port: Number(port) };
    let isOver = false;
    const end = (channel?: PeerChannel): void => {
      if (isOver) return;
      isOver = true;
      if (channel === undefined) return this.dial(others, secret, done);
      done(channel);
    };
    const opened = (): void => {
      socket.setTimeout(0);
      end(new TcpChannel(socket));
    };
    const socket: Socket =
      scheme === "tls"
        ? connectTls({
            ...TLS_OPTIONS,
            ...endpoint,
            pskCallback: () => ({ psk: secret.key, identity: secret.id }),
            checkServerIdentity: () => undefined, // knowing the key is the identity
          }).once("secureConnect", opened)
        : connectTcp(endpoint, () => {
            void dialPlainHandshake(socket, secret).then((isAuthenticated) =>
              isAuthenticated ? opened() : socket.destroy(),
            );
          });
    socket.setTimeout(HANDSHAKE_MS, () => socket.destroy());
    socket.on("error", () => undefined); // "close" follows
    socket.once("close", () => end());
  }

  #encryptedServer(): Server {
    /** The id of the secret that each socket's handshake has named. */
    const ids = new WeakMap<TLSSocket, string>();
    return createTlsServer(
      {
        ...TLS_OPTIONS,
        handshakeTimeout: HANDSHAKE_MS,
        pskCallback: (socket, id) => {
          ids.set(socket, id);
          return this.#expected.get(id)?.key ?? null;
        },
      },
      (socket) => this.#accept(socket, ids.get(socket)),
    ).on("tlsClientError", () => undefined); // an offer that is no longer valid, or a program that isn't ours
  }

  #plainServer(): Server {
    return createServer((socket) => {
      socket.setTimeout(HANDSHAKE_MS, () => socket.destroy()).on("error", () => undefined);
      void acceptPlainHandshake(socket, (id) => this.#expected.get(id)?.key).then((id) => {
        socket.setTimeout(0);
        this.#accept(socket, id);
      });
    });
  }

  #accept(socket: Socket, id: string | undefined): void {
    socket.on("error", () => undefined); // "close" follows
    const expected = this.#expected.get(id ?? "");
    if (expected === undefined) return void socket.destroy();
    expected.accepted(new TcpChannel(socket));
  }
}

/** True for the hosts that mean all addresses of a machine. */
export function isWildcardAddress(host: string): boolean {
  return host === "0.0.0.0" || host === "::";
}

function isLoopback(host: string): boolean {
  return /^(?:localhost|127\..*|::1|::ffff:127\..*)$/.test(host);
}
