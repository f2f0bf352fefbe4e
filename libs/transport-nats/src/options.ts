import { DEFAULT_FRAGMENT_BYTES, type TransportCoreOptions } from "@quorate/transport";
import type { Authenticator, ConnectionOptions, ServerInfo } from "nats";
import type { BrokerTls } from "./broker-tls";
import { TransportConfigurationError } from "./errors";
import type { TransportNotice } from "./notice";

/** A file of credentials that may be replaced while the connection exists. */
export interface CredentialsFile {
  /**
   * Reads the file.
   *
   * @returns True if it has a new secret.
   */
  refresh(): boolean;
  /** Records that the last login has succeeded. */
  accept(): void;
  /**
   * Adapts an inbox prefix to rotated credentials, which may belong to another user. `initialPrefix` is the
   * prefix of the file's original user. Returns the prefix of the user who logged in last.
   */
  inboxPrefix(initialPrefix: string): string;
  /** Explains why the broker may have refused the credentials, for error messages. */
  whyRefused(): string;
}

/** The address of a broker that was configured, or that another broker has announced. */
export interface BrokerAddress {
  /** The URL exactly as it was configured or announced. */
  readonly url: string;
  /** The address as `host:port`. */
  readonly address: string;
  /** The host name that the broker's certificate must have, if the address is an IP address. */
  readonly tlsName: string;
  /**
   * Whether the broker expects the TLS handshake before its INFO (`handshake_first`). Set only if the
   * broker's INFO has just been read, so that the connection needn't probe for it.
   */
  readonly isHandshakeFirst?: boolean;
}

export interface NatsTransportOptions extends TransportCoreOptions {
  /**
   * The brokers' addresses, as `host:port` or `nats://host:port`. One broker is chosen at random, and the
   * others are tried if it fails.
   */
  readonly servers: readonly string[];
  /** If set, the initial `connect` tries only this broker. Later reconnects try all brokers. */
  readonly first?: BrokerAddress | undefined;
  /** If true, brokers that the NATS cluster announces are never tried. Default: false. */
  readonly onlyGivenServers?: boolean;
  /** The connection's name, which the broker's monitoring shows. */
  readonly name: string;
  readonly user?: string;
  readonly pass?: string;
  readonly token?: string;
  /** Gives the secret for each login, in place of `user` and `pass`. */
  readonly authenticator?: Authenticator;
  /** The file that `authenticator` reads. */
  readonly credentialsFile?: CredentialsFile;
  readonly tls?: BrokerTls;
  /**
   * The prefix of the private reply subjects. The user needs permission for `<prefix>.>`. Default `_INBOX`.
   */
  readonly inboxPrefix?: string;
  /** A tag that is put before the random id in the inbox subject, after the inbox prefix. Default: none. */
  readonly inboxTag?: string;
  /** Milliseconds between pings to the broker. Default 500. */
  readonly pingIntervalMs?: number;
  /**
   * The maximum number of unanswered pings. If this many are unanswered when the next ping is due, the
   * connection is closed. Default 2.
   */
  readonly pingOutMax?: number;
  /**
   * Milliseconds between attempts to reconnect, plus a random time of up to the same length. Attempts never
   * end. Default 50.
   */
  readonly reconnectWaitMs?: number;
  /** The timeout of `connect`, and of each later attempt to reconnect, in milliseconds. Default 2000. */
  readonly connectTimeoutMs?: number;
  /** The maximum time for unfinished work when closing, in milliseconds. Default 1000. */
  readonly drainTimeoutMs?: number;
  /**
   * Called when the broker enters lame-duck mode and another broker is available. The old connection is kept
   * until the returned promise settles. Default: does nothing.
   */
  readonly beforeMove?: () => Promise<void>;
  /** The maximum time for `beforeMove` and for sending pending messages, in milliseconds. Default 1000. */
  readonly moveWithinMs?: number;
  /**
   * Called with all brokers that the connection knows: once after connecting, and again whenever a broker
   * announces changes. Must not throw.
   */
  readonly onAddresses?: ((addresses: readonly BrokerAddress[]) => void) | undefined;
  /**
   * Called instead of closing the connection when pings stay unanswered.
   *
   * Setting this option also declares, at login, that the client chooses its broker itself. A member that has
   * lost its quorum doesn't disconnect such a client.
   */
  readonly onUnresponsive?: (() => void) | undefined;
  /**
   * Computes `inboxPrefix` from the INFO of the first broker, for a client that can't know the prefix
   * earlier.
   */
  readonly inboxPrefixFromInfo?: ((info: ServerInfo | undefined) => string) | undefined;
  /** Called with the INFO of each broker, before any message is sent there. Must not throw. */
  readonly onServerInfo?: (info: ServerInfo) => void;
  /** Called synchronously with each {@link TransportNotice}. Must not throw. */
  readonly onNotice?: (notice: TransportNotice) => void;
  /**
   * If true, a request to a subject that the broker denies fails at once, as "disconnected". By default such
   * a request times out.
   */
  readonly endsDeniedRequests?: boolean;
}

/**
 * The name of a field in the NATS CONNECT message, by which a client declares that it chooses its broker
 * itself. The broker ignores the field.
 */
export const CHOOSES_BROKER = "quorate_chooses_broker";

/** The maximum size of a message's headers, which count towards the broker's limit. */
const HEADER_BYTES_MAX = 4096;

/** The longest delay of Node's timers: 24.8 days. */
const LONGEST_TIMER_MS = 2 ** 31 - 1;

/**
 * Returns the smallest `max_payload` that the broker must have: the size of one fragment of a large message,
 * plus its headers.
 */
export function neededPayloadBytes(options: NatsTransportOptions): number {
  return (options.fragmentBytes ?? DEFAULT_FRAGMENT_BYTES) + HEADER_BYTES_MAX;
}

export function connectTimeoutMsOf(options: NatsTransportOptions): number {
  return options.connectTimeoutMs ?? 2000;
}

export function reconnectWaitMsOf(options: NatsTransportOptions): number {
  return options.reconnectWaitMs ?? 50;
}

/**
 * Builds the options for the `nats` library. Every relevant option is set, because the library's defaults (a
 * ping every 2 minutes, 10 reconnect attempts) are unsuitable.
 */
export function connectionOptions(options: NatsTransportOptions): ConnectionOptions {
  return {
    servers: options.first === undefined ? [...options.servers] : [options.first.url],
    ignoreClusterUpdates: options.onlyGivenServers ?? false,
    name: options.name,
    ...(options.user === undefined ? {} : { user: options.user }),
    ...(options.pass === undefined ? {} : { pass: options.pass }),
    ...(options.token === undefined ? {} : { token: options.token }),
    ...(options.tls === undefined ? {} : { tls: options.tls.options }),
    ...(options.inboxPrefix === undefined ? {} : { inboxPrefix: options.inboxPrefix }),
    pingInterval: LONGEST_TIMER_MS, // disables the library's pings, because `BrokerPings` sends them
    reconnect: true,
    maxReconnectAttempts: -1,
    timeout: connectTimeoutMsOf(options),
    // Creating a stack trace would be the most expensive part of a request.
    noAsyncTraces: true,
  };
}

/** @throws {TransportConfigurationError} */
export function checkOptions(options: NatsTransportOptions): void {
  if (options.servers.length === 0) {
    throw new TransportConfigurationError("Cannot connect to a broker: the servers option is empty", {});
  }
  if (options.fragmentBytes !== undefined && options.fragmentBytes < 1) {
    throw new TransportConfigurationError("Cannot split messages: fragmentBytes must be at least 1", {
      fragmentBytes: options.fragmentBytes,
    });
  }
}

/** @throws {TransportConfigurationError} */
export function checkPayloadLimit(options: NatsTransportOptions, maxPayload: number): void {
  const neededBytes = neededPayloadBytes(options);
  if (maxPayload >= neededBytes) return;
  throw new TransportConfigurationError(
    `Cannot use the broker: it accepts messages of up to ${maxPayload} bytes, but ${neededBytes} are needed. ` +
      `Set max_payload in its configuration to at least ${neededBytes}${options.fragmentBytes === undefined ? "; its default of 1MB is enough" : ", or lower fragmentBytes"}`,
    { maxPayload, needed: neededBytes },
  );
}
