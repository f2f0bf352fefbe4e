import { randomUUID } from "node:crypto";
import { withZoneSeparator } from "@quorate/options";
import { PRIVATE_BROKER_SUFFIX } from "@quorate/protocol";
import { HANDSHAKE_TIMEOUT_MS } from "@quorate/tls";

/** The settings from which the configuration of a member's nats-server is generated. */
export interface BrokerPlan {
  readonly name: string;
  /** Listen address for services and applications: `nats://HOST:PORT`. */
  readonly listenUrl: string;
  /** Address that applications learn from other brokers: `SCHEME://HOST:PORT`. Default: `listenUrl`. */
  readonly advertisedUrl?: string | undefined;
  /**
   * The address of the member's NATS proxy: the port at which applications connect, in front of this broker.
   */
  readonly entranceUrl?: string | undefined;
  /** The routes to other brokers. Default: the broker runs standalone. */
  readonly routes?: RoutesPlan;
  /**
   * The broker's `max_pending`: a client with more unread bytes is disconnected as a slow consumer. Default:
   * 64 MiB.
   */
  readonly pendingBytesMax?: number;
  /**
   * The broker's limit of open files. Client connections are capped below this limit, so that file
   * descriptors remain for routes to other brokers. Default: no limit.
   */
  readonly filesMax?: number | undefined;
  /**
   * The configuration block with the broker's users and their permissions. Messages that arrive from other
   * brokers are not checked against it. Default: everybody may use every subject.
   */
  readonly users?: string | undefined;
}

/** How a broker forms a cluster with others. */
export interface RoutesPlan {
  /** The NATS cluster name. Brokers refuse routes from a cluster with another name. */
  readonly cluster: string;
  /** Listen address for the other brokers: `http(s)://HOST:PORT`. */
  readonly peerUrl: string;
  /** Address at which the other brokers reach this one. Default: `peerUrl`. */
  readonly advertisedPeerUrl?: string;
  /** Addresses of the other brokers. */
  readonly peers: readonly string[];
  readonly tls?: BrokerTls | undefined;
  /** If true, the broker doesn't advertise the addresses of other brokers to applications. */
  readonly hidesBrokers?: boolean;
  /**
   * True turns off route pooling. From version 2.10 on, nats-server opens a pool of four connections to each
   * other broker, and pings on all of them. Quorate has a single account, which uses only one. Versions
   * before 2.10 refuse this setting.
   */
  readonly withoutPool?: boolean;
  /**
   * If true, the broker sends its INFO to other brokers, but refuses their logins until
   * {@link withOpenRoutes} is applied.
   */
  readonly isLocked?: boolean;
}

/** Paths of PEM files. */
export interface BrokerTls {
  readonly cert: string;
  readonly key: string;
  readonly trustedCa: string;
  /** The allowed cipher suites, by their names in nats-server. Default: those of nats-server. */
  readonly cipherSuites?: readonly string[] | undefined;
}

/** Quorate sends at most 512 KiB in one message. The limit is higher for other clients of this broker. */
const MAX_PAYLOAD = "8MB";
/** The default of `max_connections` in nats-server. */
const DEFAULT_CONNECTIONS_MAX = 65_536;
/** The fraction of the broker's file descriptors that clients may use. */
const CLIENT_FILES_FRACTION = 0.75;

/** Returns a configuration of nats-server. */
export function brokerConfig({
  name,
  listenUrl,
  advertisedUrl,
  entranceUrl,
  routes,
  pendingBytesMax,
  filesMax = Infinity,
  users = "",
}: BrokerPlan): string {
  const connectionsMax = Math.floor(filesMax * CLIENT_FILES_FRACTION);
  return [
    // The name is URL-encoded, because nats-server refuses spaces in it. The suffix tells clients that this
    // broker keeps them from reading each other's messages. They may then send passwords through it.
    `server_name: ${quoted(encodeURIComponent(name) + PRIVATE_BROKER_SUFFIX)}`,
    `listen: ${quoted(hostAndPort(listenUrl))}`,
    // This comment line records the NATS proxy's address. CLI commands that are given --data-dir read it.
    ...(entranceUrl === undefined ? [] : [`# entrance: ${entranceUrl}`]),
    ...(advertisedUrl === undefined ? [] : [`client_advertise: ${quoted(hostAndPort(advertisedUrl))}`]),
    `max_payload: ${MAX_PAYLOAD}`,
    ...(pendingBytesMax === undefined ? [] : [`max_pending: ${pendingBytesMax}`]),
    ...(connectionsMax < DEFAULT_CONNECTIONS_MAX ? [`max_connections: ${connectionsMax}`] : []),
    ...(routes === undefined ? [] : clusterLines(routes)),
    users,
  ].join("\n");
}

function clusterLines({
  cluster,
  peerUrl,
  advertisedPeerUrl,
  peers,
  tls,
  hidesBrokers,
  withoutPool,
  isLocked,
}: RoutesPlan): string[] {
  return [
    // These ping settings close a dead connection to a client or another broker within seconds. With the
    // defaults that takes minutes.
    "ping_interval: 2s",
    "ping_max: 2",
    "cluster {",
    `  name: ${quoted(cluster)}`,
    `  listen: ${quoted(hostAndPort(peerUrl))}`,
    ...(advertisedPeerUrl === undefined ? [] : [`  advertise: ${quoted(urlAuthority(advertisedPeerUrl))}`]),
    routesLine(peers),
    ...(hidesBrokers === true ? ["  no_advertise: true"] : []),
    ...(withoutPool === true ? ["  pool_size: -1"] : []),
    ...(isLocked === true ? [routeLockLine()] : []),
    ...(tls === undefined ? [] : tlsLines(tls)),
    "}",
  ];
}

function tlsLines({ cert, key, trustedCa, cipherSuites }: BrokerTls): string[] {
  return [
    "  tls {",
    `    cert_file: ${quoted(cert)}`,
    `    key_file: ${quoted(key)}`,
    `    ca_file: ${quoted(trustedCa)}`,
    "    verify: true",
    ...(cipherSuites === undefined ? [] : [`    cipher_suites: [${cipherSuites.map(quoted).join(", ")}]`]),
    `    timeout: ${HANDSHAKE_TIMEOUT_MS / 1000}`,
    "  }",
  ];
}

/** Returns the configuration with its list of routes replaced by `peers`. */
export function withRoutes(config: string, peers: readonly string[]): string {
  return config.replace(/^ {2}routes: .*$/m, () => routesLine(peers));
}

/**
 * Returns the configuration without the line that refuses all routes from other brokers (see
 * {@link RoutesPlan.isLocked}).
 */
export function withOpenRoutes(config: string): string {
  return config.replace(/^ {2}authorization \{ user: locked, .*\n/m, "");
}

/** Returns a configuration in which the broker neither accepts routes nor connects to other brokers. */
export function withLockedRoutes(config: string): string {
  return withOpenRoutes(config).replace(/^ {2}routes: .*$/m, () => `${routesLine([])}\n${routeLockLine()}`);
}

/**
 * Returns the configuration line that makes the broker refuse all routes. The line demands a random password
 * that nobody knows.
 */
function routeLockLine(): string {
  return `  authorization { user: locked, password: ${quoted(randomUUID())} }`;
}

function routesLine(peers: readonly string[]): string {
  return `  routes: [${peers.map((url) => quoted(`nats://${urlAuthority(url)}`)).join(", ")}]`;
}

function hostAndPort(url: string): string {
  return withZoneSeparator(urlAuthority(url), "%");
}

/** Returns the host and port of a URL, with an IPv6 zone escaped as `%25`, for use inside another URL. */
function urlAuthority(url: string): string {
  return withZoneSeparator(url.slice(url.indexOf("://") + 3).replace(/\/$/, ""), "%25");
}

/**
 * Quotes a string for the nats-server configuration. JSON has the same string syntax, except for `\uXXXX`
 * escapes, which are not needed here.
 */
export function quoted(text: string): string {
  return JSON.stringify(text);
}
