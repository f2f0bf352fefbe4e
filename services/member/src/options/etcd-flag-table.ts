/**
 * How etcd reads the value of a flag. A "switch" is a boolean flag, and never takes the next argument as its
 * value. All other kinds do. A "text" flag with an empty value counts as not given.
 */
export type FlagKind = "switch" | "text" | "integer" | "duration";

/** What one of etcd's flags does when it is given to a Quorate member. */
export type FlagEffect =
  /**
   * The flag is supported. It maps to the member's option of the same name, or to the option named in `as`.
   */
  | { readonly kind: "works"; readonly as?: string; readonly note: string }
  /**
   * The flag has no effect. The member starts, and logs `why` as a warning.
   *
   * For a boolean flag, `always` is the value that matches how Quorate always behaves. Giving the flag that
   * value causes no warning.
   */
  | { readonly kind: "ignored"; readonly why: string; readonly always: boolean }
  /**
   * The flag is refused. The member doesn't start, because it would behave differently from what the operator
   * expects.
   */
  | {
      readonly kind: "refused";
      readonly why: string;
      /**
       * The values, in lower case, that leave the feature off. With such a value, the flag is ignored instead
       * of refused.
       */
      readonly harmless: readonly string[];
      /** Set if the flag is refused only for a member without data. A member with data ignores it. */
      readonly onlyWithoutData?: true;
    };

export interface EtcdFlag {
  /** The kind of value that the flag takes. */
  readonly value: FlagKind;
  readonly effect: FlagEffect;
}

function supportedFlag(kind: FlagKind, note = "", optionName?: string): EtcdFlag {
  return {
    value: kind,
    effect: { kind: "works", note, ...(optionName !== undefined && { as: optionName }) },
  };
}

function ignoredFlag(kind: FlagKind, why: string, isAlwaysOn = false): EtcdFlag {
  return { value: kind, effect: { kind: "ignored", why, always: isAlwaysOn } };
}

function refusedFlag(kind: FlagKind, why: string, harmlessValues: readonly string[]): EtcdFlag {
  return { value: kind, effect: { kind: "refused", why, harmless: harmlessValues } };
}

function discoveryFlag(kind: FlagKind): EtcdFlag {
  const why = "name all initial members in --initial-cluster, or use --discovery-srv";
  return { value: kind, effect: { kind: "refused", why, harmless: [], onlyWithoutData: true } };
}

const NO_DISCOVERY_SERVICE_REASON = "it is only for a discovery service, which a member doesn't use";
const NOT_A_PROXY_REASON = "a member is never a proxy";
const NO_V2_API_REASON = "the API of etcd 2 is not served";
const NO_DEFRAGMENTATION = "there is nothing to defragment";
const LEASES_ALWAYS_CHECKPOINTED =
  "the remaining time of a lease with a TTL above two minutes is always saved once a minute";
const DIFFERENT_STORAGE_ENGINE = "the store is another one than etcd's";
const NO_SUCH_PEER_OPTION = "brokers and direct connections lack this option";
const TRACING_SET_BY_OTEL = "tracing is set by OTEL_* variables";
const USE_CORRUPT_CHECK_TIME = "--corrupt-check-time compares the members";
const NO_CONNECTIONS_TO_SELF = "a member doesn't connect to its own client addresses";
const SLOW_REQUESTS_IN_METRICS = "metrics and traces show slow requests";
const ZERO_MEANS_DEFAULT_NOTE = "0 means the default.";
const OBSOLETE_IN_ETCD_REASON = "it has no effect in etcd either";

/**
 * All flags of etcd 3.4 to 3.7 and their effect in Quorate, grouped as in `etcd --help`. Many flags have the
 * prefix `experimental-` in some etcd versions. They are listed without it, and both spellings are accepted.
 */
export const ETCD_FLAGS = {
  Member: {
    name: supportedFlag("text"),
    "data-dir": supportedFlag(
      "text",
      "`NAME.quorate` unless given. If only a directory `NAME.etcd` exists, it is taken.",
    ),
    "wal-dir": supportedFlag(
      "text",
      "Where an etcd kept its log, if the member takes over etcd's data. Its own log is in `--data-dir`.",
    ),
    "snapshot-count": ignoredFlag(
      "integer",
      "--snapshot-catchup-entries sets how many applied entries the log keeps",
    ),
    "snapshot-catchup-entries": supportedFlag("integer"),
    "heartbeat-interval": supportedFlag("integer", "Only checked against `--election-timeout`."),
    "election-timeout": supportedFlag("integer", "At least 100 ms: a shorter one is raised."),
    "initial-election-tick-advance": ignoredFlag("switch", "a new member waits for a leader first"),
    "listen-peer-urls": supportedFlag("text"),
    "listen-client-urls": supportedFlag("text"),
    "listen-client-http-urls": supportedFlag("text"),
    "max-snapshots": ignoredFlag("integer", "a member keeps no files of old snapshots"),
    "max-wals": ignoredFlag("integer", "a member keeps no files of old logs"),
    "quota-backend-bytes": supportedFlag(
      "integer",
      "8 GiB unless given. It limits keys, values and history, not a file.",
    ),
    "backend-batch-interval": ignoredFlag("duration", DIFFERENT_STORAGE_ENGINE),
    "backend-batch-limit": ignoredFlag("integer", DIFFERENT_STORAGE_ENGINE),
    "backend-bbolt-freelist-type": ignoredFlag("text", DIFFERENT_STORAGE_ENGINE),
    "max-txn-ops": supportedFlag("integer"),
    "max-request-bytes": supportedFlag("integer", "Up to 16 MiB: a larger value is lowered."),
    "max-concurrent-streams": supportedFlag("integer", "20,000 unless given."),
    "enable-grpc-gateway": supportedFlag(
      "switch",
      "On unless it is `false`, also with a configuration file.",
    ),
    "grpc-keepalive-min-time": supportedFlag("duration"),
    "grpc-keepalive-interval": supportedFlag("duration"),
    "grpc-keepalive-timeout": supportedFlag("duration"),
    "socket-reuse-port": ignoredFlag("switch", "a port that is in use is an error"),
    "socket-reuse-address": ignoredFlag("switch", "addresses can always be used again at once", true),
    "raft-read-timeout": ignoredFlag("duration", NO_SUCH_PEER_OPTION),
    "raft-write-timeout": ignoredFlag("duration", NO_SUCH_PEER_OPTION),
    "memory-mlock": ignoredFlag("switch", "memory is never locked"),
    "max-learners": supportedFlag("integer", "Up to 64: a larger value is lowered."),
  },
  Clustering: {
    "initial-advertise-peer-urls": supportedFlag("text", "`--listen-peer-urls` unless given."),
    "initial-cluster": supportedFlag("text"),
    "initial-cluster-state": supportedFlag("text"),
    "initial-cluster-token": supportedFlag(
      "text",
      "It also names the cluster on the brokers. Members that join or take over learn the name from the others.",
    ),
    "advertise-client-urls": supportedFlag("text", "`--listen-client-urls` unless given."),
    discovery: discoveryFlag("text"),
    "discovery-endpoints": discoveryFlag("text"),
    "discovery-srv": supportedFlag("text"),
    "discovery-srv-name": supportedFlag("text"),
    "discovery-token": ignoredFlag("text", NO_DISCOVERY_SERVICE_REASON),
    "discovery-fallback": ignoredFlag("text", NO_DISCOVERY_SERVICE_REASON),
    "discovery-proxy": ignoredFlag("text", NO_DISCOVERY_SERVICE_REASON),
    "discovery-dial-timeout": ignoredFlag("duration", NO_DISCOVERY_SERVICE_REASON),
    "discovery-request-timeout": ignoredFlag("duration", NO_DISCOVERY_SERVICE_REASON),
    "discovery-keepalive-time": ignoredFlag("duration", NO_DISCOVERY_SERVICE_REASON),
    "discovery-keepalive-timeout": ignoredFlag("duration", NO_DISCOVERY_SERVICE_REASON),
    "discovery-insecure-transport": ignoredFlag("switch", NO_DISCOVERY_SERVICE_REASON),
    "discovery-insecure-skip-tls-verify": ignoredFlag("switch", NO_DISCOVERY_SERVICE_REASON),
    "discovery-cert": ignoredFlag("text", NO_DISCOVERY_SERVICE_REASON),
    "discovery-key": ignoredFlag("text", NO_DISCOVERY_SERVICE_REASON),
    "discovery-cacert": ignoredFlag("text", NO_DISCOVERY_SERVICE_REASON),
    "discovery-user": ignoredFlag("text", NO_DISCOVERY_SERVICE_REASON),
    "discovery-password": ignoredFlag("text", NO_DISCOVERY_SERVICE_REASON),
    "strict-reconfig-check": supportedFlag(
      "switch",
      "A learner must always have caught up before it is promoted.",
    ),
    "pre-vote": ignoredFlag("switch", "Pre-Vote is always on", true),
    "auto-compaction-retention": supportedFlag("text"),
    "auto-compaction-mode": supportedFlag("text"),
    "set-member-localaddr": ignoredFlag("switch", NO_SUCH_PEER_OPTION),
    "wait-cluster-ready-timeout": ignoredFlag("duration", "a member serves once it knows a leader"),
    "enable-v2": ignoredFlag("switch", NO_V2_API_REASON),
    "enable-v2v3": ignoredFlag("text", NO_V2_API_REASON),
    "v2-deprecation": ignoredFlag("text", NO_V2_API_REASON),
  },
  Security: {
    "cert-file": supportedFlag("text"),
    "key-file": supportedFlag("text"),
    "client-cert-auth": supportedFlag("switch"),
    "client-cert-file": ignoredFlag("text", NO_CONNECTIONS_TO_SELF),
    "client-key-file": ignoredFlag("text", NO_CONNECTIONS_TO_SELF),
    "client-crl-file": supportedFlag("text"),
    "client-cert-allowed-hostname": supportedFlag("text"),
    "trusted-ca-file": supportedFlag("text"),
    "auto-tls": supportedFlag("switch"),
    "peer-cert-file": supportedFlag("text"),
    "peer-key-file": supportedFlag("text"),
    "peer-client-cert-auth": supportedFlag("switch"),
    "peer-client-cert-file": supportedFlag("text"),
    "peer-client-key-file": supportedFlag("text"),
    "peer-trusted-ca-file": supportedFlag("text"),
    "peer-cert-allowed-cn": supportedFlag("text"),
    "peer-cert-allowed-hostname": supportedFlag("text"),
    "peer-auto-tls": supportedFlag("switch"),
    "peer-crl-file": supportedFlag("text"),
    "peer-skip-client-san-verification": supportedFlag("switch"),
    "self-signed-cert-validity": supportedFlag("integer", ZERO_MEANS_DEFAULT_NOTE),
    "cipher-suites": supportedFlag("text"),
    "tls-min-version": supportedFlag("text"),
    "tls-max-version": supportedFlag("text"),
    cors: supportedFlag("text", "", "cors-origins"),
    "host-whitelist": supportedFlag("text"),
  },
  Auth: {
    "auth-token": supportedFlag("text"),
    "auth-token-ttl": supportedFlag("integer", ZERO_MEANS_DEFAULT_NOTE),
    "bcrypt-cost": supportedFlag("integer", "A cost below 4 means the default."),
  },
  "Profiling and monitoring": {
    "listen-metrics-urls": supportedFlag("text"),
    metrics: ignoredFlag("text", "all metrics are always served"),
    "enable-pprof": ignoredFlag("switch", "there are no profiles of Go"),
    "enable-distributed-tracing": ignoredFlag("switch", TRACING_SET_BY_OTEL),
    "distributed-tracing-address": ignoredFlag("text", TRACING_SET_BY_OTEL),
    "distributed-tracing-service-name": ignoredFlag("text", TRACING_SET_BY_OTEL),
    "distributed-tracing-instance-id": ignoredFlag("text", TRACING_SET_BY_OTEL),
    "distributed-tracing-sampling-rate": ignoredFlag("integer", TRACING_SET_BY_OTEL),
    "warning-apply-duration": ignoredFlag("duration", SLOW_REQUESTS_IN_METRICS),
    "warning-unary-request-duration": ignoredFlag("duration", SLOW_REQUESTS_IN_METRICS),
  },
  Logging: {
    "log-level": supportedFlag("text", "`panic` and `fatal` show errors, too."),
    "log-outputs": supportedFlag("text", "Standard output unless given, not standard error."),
    "log-output": supportedFlag("text", "", "log-outputs"),
    "log-format": supportedFlag("text", "Text in a terminal, JSON elsewhere, unless given."),
    logger: supportedFlag("text", "`zap` gives JSON, unless `--log-format` is given."),
    debug: supportedFlag("switch", "The same as `--log-level debug`.", "log-level"),
    "log-package-levels": ignoredFlag("text", "use --log-level"),
    "disable-log-sampling": ignoredFlag("switch", "repeated lines are always aggregated and counted"),
    "enable-log-rotation": ignoredFlag("switch", "use a program such as logrotate with copytruncate"),
    "log-rotation-config-json": ignoredFlag("text", "use a program such as logrotate with copytruncate"),
  },
  "Checks and compaction": {
    "corrupt-check-time": supportedFlag(
      "duration",
      "6h unless given. 1s at least: a shorter time is raised.",
    ),
    "initial-corrupt-check": supportedFlag("switch"),
    "compact-hash-check-enabled": ignoredFlag("switch", USE_CORRUPT_CHECK_TIME),
    "compact-hash-check-time": ignoredFlag("duration", USE_CORRUPT_CHECK_TIME),
    "compaction-batch-limit": ignoredFlag("integer", DIFFERENT_STORAGE_ENGINE),
    "compaction-sleep-interval": ignoredFlag("duration", DIFFERENT_STORAGE_ENGINE),
    "bootstrap-defrag-threshold-megabytes": ignoredFlag("integer", NO_DEFRAGMENTATION),
    "stop-grpc-service-on-defrag": ignoredFlag("switch", NO_DEFRAGMENTATION),
    "watch-progress-notify-interval": supportedFlag("duration"),
    "enable-lease-checkpoint": ignoredFlag("switch", LEASES_ALWAYS_CHECKPOINTED),
    "enable-lease-checkpoint-persist": ignoredFlag("switch", LEASES_ALWAYS_CHECKPOINTED),
    "txn-mode-write-with-shared-buffer": ignoredFlag("switch", DIFFERENT_STORAGE_ENGINE),
    "downgrade-check-time": ignoredFlag("duration", "Quorate refuses `etcdctl downgrade`"),
  },
  Unsafe: {
    "force-new-cluster": supportedFlag(
      "switch",
      "It acts only once: later starts ignore it. To force again, first start the member without it. The cluster gets a new id.",
    ),
    "unsafe-no-fsync": ignoredFlag("switch", "a write is always synced before it is acknowledged"),
  },
  "Proxy of etcd 2": {
    proxy: refusedFlag("text", `${NOT_A_PROXY_REASON}; run a kv-gateway for that`, ["off"]),
    "proxy-failure-wait": ignoredFlag("integer", NOT_A_PROXY_REASON),
    "proxy-refresh-interval": ignoredFlag("integer", NOT_A_PROXY_REASON),
    "proxy-dial-timeout": ignoredFlag("integer", NOT_A_PROXY_REASON),
    "proxy-write-timeout": ignoredFlag("integer", NOT_A_PROXY_REASON),
    "proxy-read-timeout": ignoredFlag("integer", NOT_A_PROXY_REASON),
  },
  "Left from etcd 2": {
    "cluster-active-size": ignoredFlag("switch", OBSOLETE_IN_ETCD_REASON),
    "cluster-remove-delay": ignoredFlag("switch", OBSOLETE_IN_ETCD_REASON),
    "cluster-sync-interval": ignoredFlag("switch", OBSOLETE_IN_ETCD_REASON),
    config: ignoredFlag("switch", OBSOLETE_IN_ETCD_REASON),
    force: ignoredFlag("switch", OBSOLETE_IN_ETCD_REASON),
    "max-result-buffer": ignoredFlag("switch", OBSOLETE_IN_ETCD_REASON),
    "max-retry-attempts": ignoredFlag("switch", OBSOLETE_IN_ETCD_REASON),
    "peer-heartbeat-interval": ignoredFlag("switch", OBSOLETE_IN_ETCD_REASON),
    "peer-election-timeout": ignoredFlag("switch", OBSOLETE_IN_ETCD_REASON),
    "retry-interval": ignoredFlag("switch", OBSOLETE_IN_ETCD_REASON),
    snapshot: ignoredFlag("switch", OBSOLETE_IN_ETCD_REASON),
    v: ignoredFlag("switch", OBSOLETE_IN_ETCD_REASON),
    vv: ignoredFlag("switch", OBSOLETE_IN_ETCD_REASON),
  },
} as const satisfies Readonly<Record<string, Readonly<Record<string, EtcdFlag>>>>;

/** The descriptions of the etcd flags that are handled separately, before all other flags. */
export const ETCD_COMMAND_FLAGS = {
  "config-file":
    "A YAML file in etcd's format. Other flags and variables are ignored then, with a warning. One for security that the file doesn't fulfil is refused.",
  "feature-gates": "`InitialCorruptCheck` works. The others have no effect.",
  version: "Prints the version of etcd whose API is served.",
  help: "`quorate member run --help` and `etcd --help` print the options. `quorate member --help` lists subcommands.",
} as const;

const ETCD_FLAG_BY_NAME: ReadonlyMap<string, EtcdFlag> = new Map(
  Object.values(ETCD_FLAGS).flatMap((group): [string, EtcdFlag][] => Object.entries(group)),
);

/**
 * Looks up one of etcd's flags.
 *
 * @param name The flag's name, without dashes and without the prefix `experimental-`.
 */
export function etcdFlag(name: string): EtcdFlag | undefined {
  return ETCD_FLAG_BY_NAME.get(name);
}
