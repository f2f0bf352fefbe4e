export interface BrokerSettings {
  readonly name: string;
  readonly cluster: string;
  /** Listen address for clients: `HOST:PORT`. */
  readonly clients: string;
  /** Listen address for the other members' brokers. */
  readonly peers: string;
  /** Peer URLs of all members, by name. */
  readonly peerUrls: ReadonlyMap<string, string>;
}

/**
 * Returns the nats-server configuration for the broker of one member. Everybody may use all subjects, so that services under test can also
 * talk to each other over it. The broker that a member starts itself only takes requests to the cluster.
 */
export function brokerConfig({ name, cluster, clients, peers, peerUrls }: BrokerSettings): string {
  const others = [...peerUrls].filter(([member]) => member !== name).map(([, url]) => new URL(url).host);
  return [
    "# The end of the name lets clients send passwords, although all can hear them.",
    `server_name: "${name}-private"`,
    `listen: "${clients}"`,
    "max_payload: 8MB",
    "# Closes a connection to a silent client or broker after some seconds.",
    "ping_interval: 2s",
    "ping_max: 2",
    "cluster {",
    `  name: "${cluster}"`,
    `  listen: "${peers}"`,
    `  routes: [${others.map((host) => `"nats://${host}"`).join(", ")}]`,
    "  # Clients outside of the containers could not use the addresses that brokers tell them.",
    "  no_advertise: true",
    "}",
    "",
  ].join("\n");
}
