import { HANDSHAKE_MS } from "@quorate/tls";
import { PRIVATE_BROKER_SUFFIX } from "@quorate/wire";
import { brokerUsersText, quoted, type BrokerUsers } from "./broker-users";

export interface BrokerPlan {
  readonly name: string;
  /** Name of the cluster of brokers. Brokers refuse connections from another cluster. */
  readonly cluster: string;
  /** Listen address for this member and for applications: `nats://HOST:PORT`. */
  readonly listenUrl: string;
  /** Address that applications learn from other brokers: `SCHEME://HOST:PORT`. Default: `listenUrl`. */
  readonly advertisedUrl?: string | undefined;
  /** Address at which the member accepts applications for this broker. */
  readonly entranceUrl?: string | undefined;
  /** Listen address for the other brokers: `http(s)://HOST:PORT`. */
  readonly peerUrl: string;
  /** Address at which the other brokers reach this one. */
  readonly advertisedPeerUrl: string;
  /** Addresses of the other brokers. */
  readonly peers: readonly string[];
  readonly tls: BrokerTls | undefined;
  /** Users of this broker. Messages from other brokers are not checked again. */
  readonly users: BrokerUsers;
}

/** Paths of PEM files. */
export interface BrokerTls {
  readonly cert: string;
  readonly key: string;
  readonly trustedCa: string;
  /** By their names in nats-server. Default: its choice. */
  readonly cipherSuites?: readonly string[] | undefined;
}

/** Quorate sends at most 512 KiB in one message. The limit is higher for other clients of this broker. */
const MAX_PAYLOAD = "8MB";

/** Returns the nats-server configuration for a member's broker. The brokers of all members form a cluster. */
export function brokerConfig(plan: BrokerPlan): string {
  const { tls, advertisedUrl, entranceUrl } = plan;
  return [
    // The broker refuses spaces.
    `server_name: ${quoted(encodeURIComponent(plan.name) + PRIVATE_BROKER_SUFFIX)}`,
    `listen: ${quoted(hostAndPort(plan.listenUrl))}`,
    // Commands with --data-dir read this line.
    ...(entranceUrl === undefined ? [] : [`# entrance: ${entranceUrl}`]),
    ...(advertisedUrl === undefined ? [] : [`client_advertise: ${quoted(hostAndPort(advertisedUrl))}`]),
    `max_payload: ${MAX_PAYLOAD}`,
    // Closes a dead connection after some seconds, also one to another broker. By default that takes minutes.
    "ping_interval: 2s",
    "ping_max: 2",
    "cluster {",
    `  name: ${quoted(plan.cluster)}`,
    `  listen: ${quoted(hostAndPort(plan.peerUrl))}`,
    `  advertise: ${quoted(hostAndPort(plan.advertisedPeerUrl))}`,
    routesLine(plan.peers),
    ...(tls === undefined
      ? []
      : [
          "  tls {",
          `    cert_file: ${quoted(tls.cert)}`,
          `    key_file: ${quoted(tls.key)}`,
          `    ca_file: ${quoted(tls.trustedCa)}`,
          "    verify: true",
          ...(tls.cipherSuites === undefined
            ? []
            : [`    cipher_suites: [${tls.cipherSuites.map(quoted).join(", ")}]`]),
          `    timeout: ${HANDSHAKE_MS / 1000}`,
          "  }",
        ]),
    "}",
    brokerUsersText(plan.users),
  ].join("\n");
}

/** Returns a configuration in which the broker connects to other brokers than before. */
export function withRoutes(config: string, peers: readonly string[]): string {
  return config.replace(/^ {2}routes: .*$/m, () => routesLine(peers));
}

function routesLine(peers: readonly string[]): string {
  return `  routes: [${peers.map((url) => quoted(`nats://${hostAndPort(url)}`)).join(", ")}]`;
}

function hostAndPort(url: string): string {
  return url.slice(url.indexOf("://") + 3).replace(/\/$/, "");
}
