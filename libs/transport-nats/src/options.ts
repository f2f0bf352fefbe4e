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
  /** Turns the inbox prefix of the file's first user into that of the user who has logged in last. */
  inboxPrefix(first: string): string;
  whyRefused(): string;
}

/** A broker that was given, or that another one has announced. */
export interface BrokerAddress {
  /** As it was given or announced. */
  readonly url: string;
  /** `host:port` */
  readonly address: string;
  /** The name that its certificate must have, if the address has none. */
  readonly tlsName: string;
  /**
   * Set if the broker's INFO has just been read. The connection then needn't probe the brokers for
   * `handshake_first`.
   */
  readonly isHandshakeFirst?: boolean;
}

export interface NatsTransportOptions extends TransportCoreOptions {
  /** `host:port` or `nats://host:port`. One is chosen at random; the others are tried if it fails. */
  readonly servers: readonly string[];
  /** `connect` tries only this broker. Later reconnects try all. */
  readonly first?: BrokerAddress | undefined;
  /** Never tries the other brokers that a broker names. Default: false. */
  readonly onlyGivenServers?: boolean;
  /** Shown in the broker's monitoring. */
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
  /** The beginning of the inbox's name, which follows the prefix. Default: none. */
  readonly inboxTag?: string;
  /** Milliseconds between pings to the broker. Default 500. */
  readonly pingIntervalMs?: number;
  /** The number of unanswered pings after which the connection is closed, at the next ping. Default 2. */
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
   * Called when the broker enters lame-duck mode and there is another one. The old connection still works
   * until this ends. Default: does nothing.
   */
  readonly beforeMove?: () => Promise<void>;
  /** The maximum time for `beforeMove` and for sending pending messages, in milliseconds. Default 1000. */
  readonly moveWithinMs?: number;
  /** Gets the brokers that the connection knows, at first and after each announcement. Must not throw. */
  readonly onAddresses?: ((addresses: readonly BrokerAddress[]) => void) | undefined;
  /**
   * Called instead of closing the connection when pings stay unanswered. The owner then chooses its broker
   * itself, so a member without a quorum doesn't disconnect it either.
   */
  readonly onUnresponsive?: (() => void) | undefined;
  /** Returns `inboxPrefix` for a client that can derive it only from the INFO of its first broker. */
  readonly inboxPrefixFromInfo?: ((info: ServerInfo | undefined) => string) | undefined;
  /** Called with the INFO of each broker, before any message is sent there. Must not throw. */
  readonly onServerInfo?: (info: ServerInfo) => void;
  /** Called synchronously by the connection. Must not throw. */
  readonly onNotice?: (notice: TransportNotice) => void;
  /** A request to a subject that the broker denies ends at once, as "disconnected". Default: it times out. */
  readonly endsDeniedRequests?: boolean;
}

/** The field in the login of a client that chooses its broker itself. A broker ignores it. */
export const CHOOSES_BROKER = "quorate_chooses_broker";

/** The maximum size of a message's headers, which count towards the broker's limit. */
const HEADER_BYTES_MAX = 4096;

/** The longest delay of Node's timers: 24.8 days. */
const NEVER_MS = 2 ** 31 - 1;

/** The minimum `max_payload` of the broker, including headers. */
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
 * Sets every relevant option of the library, because its defaults (2 minutes of silence, 10 attempts) don't
 * fit.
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
    pingInterval: NEVER_MS, // see `BrokerPings`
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
  const needed = neededPayloadBytes(options);
  if (maxPayload >= needed) return;
  throw new TransportConfigurationError(
    `Cannot use the broker: it accepts messages of up to ${maxPayload} bytes, but ${needed} are needed. ` +
      `Set max_payload in its configuration to at least ${needed}${options.fragmentBytes === undefined ? "; its default of 1MB is enough" : ", or lower fragmentBytes"}`,
    { maxPayload, needed },
  );
}
