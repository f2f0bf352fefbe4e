import { tmpdir } from "node:os";
import { checkTokenSettings, TOKEN_SETTINGS } from "@quorate/tokens";
import {
  defineOptions,
  integer,
  listenUrl,
  listOf,
  matching,
  oneOf,
  type BrokenRule,
  type OptionsOf,
  processName,
  QUORATE_VERSION,
  SERVICE_OPTIONS,
  text,
  checkTlsSettings,
  TLS_SETTINGS,
  MEMORY_SETTINGS,
} from "@quorate/service";
import { REQUEST_BYTES_LIMIT } from "@quorate/state-machine";
import { AUDIT_SETTINGS, checkAuditSettings } from "./settings/audit-settings";
import { AUTH_SETTINGS } from "./settings/auth-settings";
import { ACCESS_SETTINGS } from "./settings/access-settings";
import { checkInspectionSettings, INSPECTION_SETTINGS } from "./settings/inspection-settings";
import { LIMIT_SETTINGS } from "./settings/limit-settings";

/** The default of `--max-request-bytes`, as in etcd. */
const REQUEST_BYTES_MAX = 1.5 * 1024 * 1024;

/** The largest `--max-txn-ops`. */
const TXN_OPS_LIMIT = 100_000;
/** etcd's default. */
const TXN_OPS_MAX = 128;
/** The largest value of the `--grpc-keepalive-*` options: 24 days. */
export const KEEPALIVE_MS_MAX = 2 ** 31 - 1;

/** The options that `quorate member` has under the same names. */
export const GATEWAY_SETTINGS = {
  ...TLS_SETTINGS,
  ...MEMORY_SETTINGS,
  requestTimeoutMs: {
    schema: integer(100, 600_000),
    description: "Longest time that a request may take, even if its client would wait longer",
    unit: "ms",
    default: 7000,
  },
  maxRequestBytes: {
    schema: integer(1, REQUEST_BYTES_LIMIT),
    description:
      "Largest write request; a larger one is refused. Give all members and gateways the same value",
    unit: "bytes",
    default: REQUEST_BYTES_MAX,
  },
  maxTxnOps: {
    schema: integer(1, TXN_OPS_LIMIT),
    description: "Largest number of compares, and of operations in a branch, of a transaction",
    default: TXN_OPS_MAX,
  },
  maxLearners: {
    schema: integer(0, 64),
    description: "Largest number of learners in the cluster; MemberAdd refuses more",
    default: 1,
  },
  ...AUTH_SETTINGS,
  ...AUDIT_SETTINGS,
  ...ACCESS_SETTINGS,
  ...INSPECTION_SETTINGS,
  ...LIMIT_SETTINGS,
  readPreference: {
    schema: oneOf("auto", "spread", "leader"),
    description:
      "Which members answer linearizable reads. spread: all in turn. leader: the leader. auto: the leader while there are few reads, otherwise the home member",
    default: "auto",
  },
  writeBatchesInFlight: {
    schema: integer(1, 64),
    description: "Batches of writes that may wait for the leader at once",
    default: 2,
  },
  readBatchesInFlight: {
    schema: integer(1, 64),
    description: "Batches of reads that may wait for an answer at once",
    default: 4,
  },
  queueCallsMax: {
    schema: integer(1, 1_000_000),
    description:
      "Requests of one kind that may wait in the gateway; beyond this limit, the client with the largest share of the queue is refused with 'too many requests'",
    default: 20_000,
  },
  queueBytesMax: {
    schema: integer(2 * 1024 * 1024, Number.MAX_SAFE_INTEGER).optional(),
    description:
      "Total size of the waiting requests of one kind; beyond this limit, the client with the largest share of the queue is refused with 'too many requests'. Unless given: by --memory-limit, up to 128 MiB",
    unit: "bytes",
  },
  largeAnswerBytesMax: {
    schema: integer(1024 * 1024, Number.MAX_SAFE_INTEGER).optional(),
    description:
      "Total size of the Range answers above about 2 MiB that may be in memory at once; others wait. An answer takes up to twice its size in memory. Watch responses for large revisions have a second budget of this size; a revision that exceeds it is read twice. Unless given: by --memory-limit, up to 512 MiB",
    unit: "bytes",
  },
  watchStreamWindowBytes: {
    schema: integer(64 * 1024, 16 * 1024 * 1024).optional(),
    description:
      "Largest size of the events that are in flight to one watch stream, or wait for its client. Unless given: by --memory-limit, up to 1 MiB",
    unit: "bytes",
  },
  watchStreamWatchersMax: {
    schema: integer(1, 10_000_000),
    description:
      "Largest number of watchers on one watch stream. A client process usually has one stream for all its watchers",
    default: 100_000,
  },
  shutdownGraceMs: {
    schema: integer(0, 600_000),
    description: "How long running requests may still take after --shutdown-delay-ms",
    unit: "ms",
    default: 3000,
  },
} as const;

/** Returns one sentence for each of {@link GATEWAY_SETTINGS} that can't be used with the given listen addresses. */
export function checkGatewaySettings(
  settings: OptionsOf<typeof GATEWAY_SETTINGS>,
  urls: readonly string[],
): BrokenRule[] {
  return [
    ...checkTlsSettings(settings, [...urls, ...(settings.listenPageUrls ?? [])]),
    ...checkTokenSettings(settings),
    ...checkInspectionSettings(settings),
    ...checkAuditSettings(settings),
  ];
}

/** The options of the process: flags, or `QUORATE_…` variables. */
export const parseGatewayOptions = defineOptions({
  name: "quorate-kv-gateway",
  description: "Serves the key-value API of a Quorate cluster over gRPC and HTTP/JSON (as etcd v3) and NATS.",
  version: QUORATE_VERSION,
  options: {
    name: processName("kv-gateway"),
    ...SERVICE_OPTIONS,
    listenClientUrl: {
      schema: listOf(listenUrl),
      description: "Addresses for etcd clients; gRPC and HTTP/JSON share them",
      default: ["http://127.0.0.1:2379"],
    },
    listenClientHttpUrl: {
      schema: listOf(listenUrl).optional(),
      description:
        "Addresses for HTTP clients alone. With them, --listen-client-url serves only gRPC, as in etcd",
    },
    listenMetricsUrl: {
      schema: listOf(listenUrl).optional(),
      description: "Further addresses that serve only the metrics and health pages",
    },
    ...GATEWAY_SETTINGS,
    autoTlsDirectory: {
      schema: text().optional(),
      description:
        "Directory in which the certificate of --auto-tls is kept. Unless given, each start makes a new certificate",
    },
    advertiseClientUrl: {
      schema: listOf(matching(/(?:https?|unixs?):\/\/\S+/, "a URL such as http://10.0.0.1:2379")),
      description: "Client URLs that are reported for the home member if its raft-node reports none",
      default: ["http://127.0.0.1:2379"],
    },
    homeMember: {
      schema: matching(/[0-9a-fA-F]{0,16}/, "up to 16 hexadecimal digits"),
      description:
        "Id of the home member: Status describes it, and serializable reads ask it first. If that member leaves the cluster, the voter with this gateway's --advertise-client-url becomes the home member. Empty: the leader",
      default: "",
    },
    tokenTtlMs: TOKEN_SETTINGS.tokenTtlMs,
    grpcKeepaliveMinTimeMs: {
      schema: integer(0, KEEPALIVE_MS_MAX),
      description:
        "Shortest time between the pings of an HTTP/2 client. A client that sends them faster is disconnected",
      unit: "ms",
      default: 5000,
    },
    grpcKeepaliveIntervalMs: {
      schema: integer(1000, KEEPALIVE_MS_MAX),
      description: "How long an HTTP/2 connection may be silent before the gateway sends a ping",
      unit: "ms",
      default: 7_200_000,
    },
    grpcKeepaliveTimeoutMs: {
      schema: integer(1, KEEPALIVE_MS_MAX),
      description: "How long the gateway waits for the answer to its ping before it closes the connection",
      unit: "ms",
      default: 20_000,
    },
    strictReconfigCheck: {
      schema: oneOf("on", "off"),
      description:
        "Refuse changes of members after which too few reachable members would be left for a majority",
      default: "on",
    },
    electionTimeoutMs: {
      schema: integer(10, 60_000),
      description:
        "The raft-nodes' --election-timeout-ms. The shortest lease TTL is 1.5 times as long. After a change of leader, the old leader has this long to answer",
      unit: "ms",
      default: 1000,
    },
    watchProgressNotifyMs: {
      schema: integer(100, 86_400_000),
      description: "Interval of progress notifications to watchers that asked for them",
      unit: "ms",
      default: 600_000,
    },
    shutdownDelayMs: {
      schema: integer(0, 600_000),
      description:
        "How long requests are still served after SIGTERM, while /readyz and grpc.health.v1 already fail. Load balancers use this time to move clients to other gateways",
      unit: "ms",
      default: 1000,
    },
    spoolDirectory: {
      schema: matching(/.+/, "a path"),
      description:
        "Directory in which Maintenance.Snapshot builds a snapshot before it is sent; needs up to twice the size of the state",
      default: tmpdir(),
    },
  },
  check: (options) =>
    checkGatewaySettings(options, [
      ...options.listenClientUrl,
      ...(options.listenClientHttpUrl ?? []),
      ...(options.listenMetricsUrl ?? []),
    ]),
});

export type GatewayProcessOptions = ReturnType<typeof parseGatewayOptions>;
