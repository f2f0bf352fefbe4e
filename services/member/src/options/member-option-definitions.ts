import {
  BROKER_OPTIONS,
  integer,
  listenUrl,
  listOf,
  LOG_OPTIONS,
  matching,
  oneOf,
  onOrOff,
  SERVICE_OPTIONS,
  text,
} from "@quorate/options";
import { GATEWAY_SETTINGS } from "@quorate/kv-gateway";
import { NODE_SETTINGS } from "@quorate/raft-node";
import { FANOUT_SETTINGS } from "@quorate/watch-fanout";

const NAME_AND_PEER_URL_PATTERN = /[^,=]+=(?:https?:\/\/[^\s,=/]+:\d+|unixs?:\/\/[^\s,=]+)/;

/**
 * The options of `quorate member`. Options that etcd has too use etcd's names. The options of the services
 * inside a member are spread in from their `…_SETTINGS` objects, and need no entry here.
 */
export const MEMBER_OPTIONS = {
  name: {
    schema: matching(/[^,=\p{Cc}]{1,255}/u, "up to 255 characters without , and ="),
    description: "Name of this member",
    default: "default",
  },
  dataDir: {
    schema: text().optional(),
    description: "Data directory; NAME.quorate unless given, or NAME.etcd if only that exists",
  },
  walDir: {
    schema: text().optional(),
    description:
      "Directory of an etcd's log, for a member that takes over the data of that etcd. Quorate's own log is in --data-dir",
  },
  advertiseClientUrls: {
    schema: listOf(listenUrl).optional(),
    description: "Client URLs of this member in the list of members; --listen-client-urls unless given",
  },
  listenPeerUrls: {
    schema: listOf(listenUrl),
    description: "Addresses at which this member's broker accepts the other members' brokers",
    default: ["http://localhost:2380"],
  },
  initialAdvertisePeerUrls: {
    schema: listOf(listenUrl).optional(),
    description: "Peer URLs at which the other members reach this one; --listen-peer-urls unless given",
  },
  movedFrom: {
    schema: listenUrl.optional(),
    description:
      "The peer URL that this member has left for good. Lets it start at a new one that the member list doesn't have, as when the cluster has no quorum for member update. Never give it to a copy of a member",
  },
  initialCluster: {
    schema: matching(
      new RegExp(`${NAME_AND_PEER_URL_PATTERN.source}(?:,${NAME_AND_PEER_URL_PATTERN.source})*`),
      "NAME=PEER_URL,NAME=PEER_URL,...",
    ).optional(),
    description:
      "All initial members or, for a member that joins, the members of the running cluster; this member alone unless given",
  },
  join: {
    schema: listOf(listenUrl).optional(),
    description:
      "Peer URLs of running members, in place of --initial-cluster. Without data, this member adds itself to their cluster. Those members need --auto-heal, and --join turns it on for this member",
  },
  discoverySrv: {
    schema: text().optional(),
    description:
      "Domain whose SRV records name the initial members, in place of --initial-cluster: _etcd-server-ssl._tcp or _etcd-server._tcp",
  },
  discoverySrvName: {
    schema: text().optional(),
    description: "Suffix of the services that --discovery-srv asks for: _etcd-server-NAME._tcp",
  },
  initialClusterState: {
    // "join" means the same as "existing". It is accepted because the raft-node uses that name, and
    // `member add` prints it.
    schema: oneOf("new", "existing", "join"),
    description:
      "What an empty data directory means: bootstrap a new cluster (new), or join a running cluster to which this member was added (existing)",
    default: "new",
  },
  initialClusterToken: {
    schema: matching(/.*/s, "any text"),
    description:
      "Names a new cluster, and keeps clusters apart. It is part of every NATS subject; a token with more than 64 characters, or others than letters, digits, _ and -, is turned into a name that the log shows. On the command line also --cluster",
    default: "etcd-cluster",
  },
  forceNewCluster: {
    schema: onOrOff(),
    description:
      "UNSAFE, after permanent quorum loss: this survivor becomes the only member of a new cluster. The flag acts only once: later starts ignore it. To force again, first start without it",
    default: false,
  },
  listenNatsUrl: {
    schema: matching(
      /off|(?:nats|tls):\/\/(?:[^\s/:,[\]@]+|\[[0-9a-fA-F:]+\]):\d{1,5}/,
      "nats://HOST:PORT, tls://HOST:PORT or off",
    ).optional(),
    description:
      "Address of this member's broker for applications. Unless given: nats://127.0.0.1:4222, or the next free port, and only with a secret if clients need certificates or have only unix sockets. With tls://, the certificates and rules of --listen-client-urls count here, too",
  },
  natsClients: {
    schema: text().optional(),
    description:
      "Directory with the secrets of the applications that may use this member's broker, as quorate broker-config --clients writes them. The broker then refuses all other applications",
  },
  natsInboxes: {
    schema: oneOf("private", "shared"),
    description:
      "shared is INSECURE: NATS clients without a secret may subscribe to all of _INBOX, and so hear each other's answers and tokens",
    default: "private",
  },
  natsUrl: {
    schema: SERVICE_OPTIONS.natsUrl.schema.optional(),
    mayHoldPassword: true,
    description:
      "Addresses of brokers that run already. This member then starts none, and peer URLs are only names. The variable is ETCD_NATS_URL: QUORATE_NATS_URL is left to the client commands",
  },
  ...BROKER_OPTIONS,
  brokerWaitMs: SERVICE_OPTIONS.brokerWaitMs,
  heartbeatInterval: {
    schema: integer(1, 60_000),
    description:
      "Taken from etcd's flags, and only checked: --election-timeout must be at least 5 times as long. A leader always sends ten heartbeats per election timeout",
    unit: "ms",
    default: 100,
  },
  electionTimeout: {
    schema: integer(100, 50_000),
    description:
      "How long a follower waits for its leader before an election: a random time from this value to twice this value",
    unit: "ms",
    default: 1000,
  },
  ...NODE_SETTINGS,
  ...GATEWAY_SETTINGS,
  listenClientUrls: { ...GATEWAY_SETTINGS.listenClientUrls, default: ["http://localhost:2379"] },
  shutdownDelayMs: { ...GATEWAY_SETTINGS.shutdownDelayMs, default: 0 },
  ...FANOUT_SETTINGS,
  peerAutoTls: {
    schema: onOrOff(),
    description:
      "Encrypt connections between brokers with a certificate that this member makes itself. Nobody checks such certificates",
    default: false,
  },
  peerCertAllowedCn: {
    schema: listOf(text()).optional(),
    description: "Allowed common names: the certificate of another member must have one of them",
  },
  peerCertAllowedHostname: {
    schema: listOf(text()).optional(),
    description: "Allowed host names: the certificate of another member must have one of them",
  },
  peerSkipClientSanVerification: {
    schema: onOrOff(),
    description:
      "Accept a member's certificate from any address, also from one that it doesn't name. For members behind NAT or a proxy",
    default: false,
  },
  peerCrlFile: {
    schema: text().optional(),
    description: "File with the revoked certificates of members (CRL), as PEM or DER",
  },
  peerClientCertFile: {
    schema: text().optional(),
    description:
      "PEM file with the certificate for connections to other members; --peer-cert-file unless given",
  },
  peerClientKeyFile: {
    schema: text().optional(),
    description: "PEM file with the private key of --peer-client-cert-file",
  },
  peerCertFile: {
    schema: text().optional(),
    description: "PEM file with the certificate of this member's broker, for connections between brokers",
  },
  peerKeyFile: {
    schema: text().optional(),
    description: "PEM file with the private key of --peer-cert-file",
  },
  peerTrustedCaFile: {
    schema: text().optional(),
    description: "PEM file with the CA that signs the brokers' certificates",
  },
  peerClientCertAuth: {
    schema: onOrOff(),
    description:
      "Require certificates of brokers that connect (mTLS between members); --peer-trusted-ca-file alone already does",
    default: false,
  },
  spoolDirectory: {
    schema: text().optional(),
    description:
      "Directory in which a snapshot for a client is built; needs up to twice the size of the state. spool in --data-dir unless given",
  },
  ...LOG_OPTIONS,
  logger: {
    schema: matching(/.*/s, "any text").optional(),
    description: "etcd's choice of a logger: with zap, the logs are JSON in a terminal too",
  },
} as const;
