import { tmpdir } from "node:os";
import { MEMORY_SETTINGS } from "@quorate/memory";
import {
  checkClientCertificates,
  checkLogOutputs,
  checkTlsSettings,
  defineOptions,
  integer,
  listenUrl,
  listOf,
  matching,
  oneOf,
  onOrOff,
  processNameOption,
  SERVICE_OPTIONS,
  text,
  TLS_SETTINGS,
  type BrokenRule,
  type OptionsOf,
} from "@quorate/options";
import { QUORATE_VERSION } from "@quorate/telemetry";
import { checkTokenSettings } from "@quorate/tokens";
import { REQUEST_BYTES_LIMIT } from "@quorate/state-machine";
import { DEFAULT_CLIENT_URL } from "./routing/home-member-resolver";
import { AUDIT_SETTINGS, checkAuditSettings } from "./settings/audit-settings";
import { AUTH_SETTINGS } from "./settings/auth-settings";
import { ACCESS_SETTINGS } from "./settings/access-settings";
import { checkInspectionSettings, INSPECTION_SETTINGS } from "./settings/inspection-settings";
import { INTERVAL_SETTINGS } from "./settings/interval-settings";
import { LIMIT_SETTINGS } from "./settings/limit-settings";

/** The default of `--max-request-bytes`, as in etcd. */
const DEFAULT_MAX_REQUEST_BYTES = 1.5 * 1024 * 1024;

/** The highest allowed value of `--max-txn-ops`. */
const HIGHEST_MAX_TXN_OPS = 100_000;
/** The default of `--max-txn-ops`, as in etcd. */
const DEFAULT_MAX_TXN_OPS = 128;

/** The gateway's settings that `quorate member` also accepts, under the same names. */
export const GATEWAY_SETTINGS = {
  listenClientUrls: {
    schema: listOf(listenUrl),
    description: "Addresses for etcd clients; gRPC and HTTP/JSON share them",
    default: [DEFAULT_CLIENT_URL],
  },
  listenClientHttpUrls: {
    schema: listOf(listenUrl).optional(),
    description:
      "Addresses for HTTP clients alone. With them, --listen-client-urls serves only gRPC, as in etcd",
  },
  listenMetricsUrls: {
    schema: listOf(listenUrl).optional(),
    description: "Further addresses that serve only the metrics and health endpoints",
  },
  ...TLS_SETTINGS,
  ...MEMORY_SETTINGS,
  requestTimeoutMs: {
    schema: integer(100, 600_000),
    description:
      "Longest time that a request may take, even if its client would wait longer. Locks, campaigns, hashes and physical compactions may take longer",
    unit: "ms",
    default: 7000,
  },
  maxRequestBytes: {
    schema: integer(1, REQUEST_BYTES_LIMIT),
    description:
      "Largest write request; a larger one is refused. Give all members and gateways the same value",
    unit: "bytes",
    default: DEFAULT_MAX_REQUEST_BYTES,
  },
  maxTxnOps: {
    schema: integer(1, HIGHEST_MAX_TXN_OPS),
    description: "Largest number of compares, and of operations in a branch, of a transaction",
    default: DEFAULT_MAX_TXN_OPS,
  },
  maxLearners: {
    schema: integer(0, 64),
    description: "Largest number of learners in the cluster; MemberAdd refuses more",
    default: 1,
  },
  strictReconfigCheck: {
    schema: onOrOff(),
    description:
      "Refuse to add or remove a member if too few members would answer afterwards. Without it, such a change can stop the cluster",
    default: true,
  },
  ...INTERVAL_SETTINGS,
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
  shutdownDelayMs: {
    schema: integer(0, 600_000),
    description:
      "How long requests are still served after SIGTERM, while /readyz and grpc.health.v1 already fail. Load balancers use this time to move clients to other gateways",
    unit: "ms",
    default: 1000,
  },
  shutdownGraceMs: {
    schema: integer(0, 600_000),
    description: "How long running requests may still take after --shutdown-delay-ms",
    unit: "ms",
    default: 3000,
  },
} as const;

/**
 * Validates the values of {@link GATEWAY_SETTINGS}, and returns an error for each invalid setting.
 *
 * @param otherUrls Additional addresses that are served with the same TLS certificate.
 */
export function checkGatewaySettings(
  settings: OptionsOf<typeof GATEWAY_SETTINGS>,
  otherUrls: readonly string[] = [],
): BrokenRule[] {
  const {
    listenClientUrls,
    listenClientHttpUrls = [],
    listenMetricsUrls = [],
    listenPageUrls = [],
  } = settings;
  const clientUrls = [listenClientUrls, listenClientHttpUrls, listenPageUrls, otherUrls].flat();
  return [
    ...checkTlsSettings(settings, [...clientUrls, ...listenMetricsUrls]),
    ...checkClientCertificates(settings, clientUrls),
    ...checkTokenSettings(settings),
    ...checkInspectionSettings(settings),
    ...checkAuditSettings(settings),
  ];
}

/** The options of the process: flags, or `QUORATE_…` variables. */
export const parseGatewayOptions = defineOptions({
  name: "quorate kv-gateway",
  description: "Serves the key-value API of a Quorate cluster over gRPC and HTTP/JSON (as etcd v3) and NATS.",
  version: QUORATE_VERSION,
  options: {
    name: processNameOption("kv-gateway"),
    ...SERVICE_OPTIONS,
    ...GATEWAY_SETTINGS,
    autoTlsDirectory: {
      schema: text().optional(),
      description:
        "Directory in which the certificate of --auto-tls is kept. Unless given, each start makes a new certificate",
    },
    advertiseClientUrls: {
      schema: listOf(matching(/(?:https?|unixs?):\/\/\S+/, "a URL such as http://10.0.0.1:2379")),
      description: "Client URLs that are reported for the home member if its raft-node reports none",
      default: [DEFAULT_CLIENT_URL],
    },
    homeMember: {
      schema: matching(/[^,=\p{Cc}]{0,255}/u, "the name or the hexadecimal id of a member"),
      description:
        "The member that Status describes, and that serializable reads ask first. After a healing, the gateway finds it again by its name or its client URL. If it is not given or not in the cluster, Status describes the leader",
      default: "",
    },
    electionTimeoutMs: {
      flag: "election-timeout",
      schema: integer(10, 60_000),
      description:
        "The raft-nodes' --election-timeout. The shortest lease TTL is 1.5 times as long. After a change of leader, the old leader has this long to answer",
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
  check: (options) => [...checkGatewaySettings(options), ...checkLogOutputs(options.logOutputs)],
});

export type GatewayProcessOptions = ReturnType<typeof parseGatewayOptions>;
