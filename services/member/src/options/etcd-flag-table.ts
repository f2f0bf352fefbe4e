/**
 * How etcd reads the value of a flag. A switch never takes the next argument as its value; all other flags
 * do. An empty text is the same as no flag.
 */
export type FlagKind = "switch" | "text" | "integer" | "duration";

export type FlagEffect =
  /** The member has an option of the same name, or the one that `as` names. */
  | { readonly kind: "works"; readonly as?: string; readonly note: string }
  /**
   * The member starts, and logs a warning with the reason, unless a switch asks for what always applies here.
   */
  | { readonly kind: "ignored"; readonly why: string; readonly always: boolean }
  /** The member doesn't start, because it would do something else than its user expects. */
  | {
      readonly kind: "refused";
      readonly why: string;
      /** Values that ask for nothing, in lower case. With them, the flag is ignored. */
      readonly harmless: readonly string[];
      /** The flag only counts for a member without data. */
      readonly onlyWithoutData?: true;
    };

export interface EtcdFlag {
  readonly value: FlagKind;
  readonly effect: FlagEffect;
}

function works(value: FlagKind, note = "", as?: string): EtcdFlag {
  return { value, effect: { kind: "works", note, ...(as !== undefined && { as }) } };
}

function ignored(value: FlagKind, why: string, always = false): EtcdFlag {
  return { value, effect: { kind: "ignored", why, always } };
}

function refused(value: FlagKind, why: string, harmless: readonly string[]): EtcdFlag {
  return { value, effect: { kind: "refused", why, harmless } };
}

function discovery(value: FlagKind): EtcdFlag {
  const why = "name all initial members in --initial-cluster, or use --discovery-srv";
  return { value, effect: { kind: "refused", why, harmless: [], onlyWithoutData: true } };
}

const NO_DISCOVERY = "it is only for a discovery service, which a member doesn't use";
const NO_PROXY = "a member is never a proxy";
const NO_V2 = "the API of etcd 2 is not served";
const NO_DEFRAGMENTATION = "there is nothing to defragment";
const LEASES = "the remaining time of a lease with a TTL above two minutes is always saved once a minute";
const OTHER_STORE = "the store is another one than etcd's";
const PEER_TRAFFIC = "brokers and direct connections lack this option";
const TRACING = "tracing is set by OTEL_* variables";
const HASH_CHECK = "--corrupt-check-time compares the members";
const OWN_CONNECTIONS = "a member doesn't connect to its own client addresses";
const SLOW_REQUESTS = "metrics and traces show slow requests";
const ZERO_IS_DEFAULT = "0 means the default.";
const OBSOLETE = "it has no effect in etcd either";

/**
 * All flags of etcd 3.4 to 3.7 and their effect here, in the groups of `etcd --help`. Many had the prefix
 * `experimental-` in some versions; they stand here without it, and both spellings are taken.
 */
export const ETCD_FLAGS = {
  Member: {
    name: works("text"),
    "data-dir": works(
      "text",
      "`NAME.quorate` unless given. If only a directory `NAME.etcd` exists, it is taken.",
    ),
    "wal-dir": works(
      "text",
      "Where an etcd kept its log, if the member takes over etcd's data. Its own log is in `--data-dir`.",
    ),
    "snapshot-count": ignored(
      "integer",
      "--snapshot-catchup-entries sets how many applied entries the log keeps",
    ),
    "snapshot-catchup-entries": works("integer"),
    "heartbeat-interval": works("integer", "Only checked against `--election-timeout`."),
    "election-timeout": works("integer", "At least 100 ms: a shorter one is raised."),
    "initial-election-tick-advance": ignored("switch", "a new member waits for a leader first"),
    "listen-peer-urls": works("text"),
    "listen-client-urls": works("text"),
    "listen-client-http-urls": works("text"),
    "max-snapshots": ignored("integer", "a member keeps no files of old snapshots"),
    "max-wals": ignored("integer", "a member keeps no files of old logs"),
    "quota-backend-bytes": works(
      "integer",
      "8 GiB unless given. It limits keys, values and history, not a file.",
    ),
    "backend-batch-interval": ignored("duration", OTHER_STORE),
    "backend-batch-limit": ignored("integer", OTHER_STORE),
    "backend-bbolt-freelist-type": ignored("text", OTHER_STORE),
    "max-txn-ops": works("integer"),
    "max-request-bytes": works("integer", "Up to 16 MiB: a larger value is lowered."),
    "max-concurrent-streams": works("integer", "20,000 unless given."),
    "enable-grpc-gateway": works("switch", "On unless it is `false`, also with a configuration file."),
    "grpc-keepalive-min-time": works("duration"),
    "grpc-keepalive-interval": works("duration"),
    "grpc-keepalive-timeout": works("duration"),
    "socket-reuse-port": ignored("switch", "a port that is in use is an error"),
    "socket-reuse-address": ignored("switch", "addresses can always be used again at once", true),
    "raft-read-timeout": ignored("duration", PEER_TRAFFIC),
    "raft-write-timeout": ignored("duration", PEER_TRAFFIC),
    "memory-mlock": ignored("switch", "memory is never locked"),
    "max-learners": works("integer", "Up to 64: a larger value is lowered."),
  },
  Clustering: {
    "initial-advertise-peer-urls": works("text", "`--listen-peer-urls` unless given."),
    "initial-cluster": works("text"),
    "initial-cluster-state": works("text"),
    "initial-cluster-token": works(
      "text",
      "It also names the cluster on the brokers. Members that join or take over learn the name from the others.",
    ),
    "advertise-client-urls": works("text", "`--listen-client-urls` unless given."),
    discovery: discovery("text"),
    "discovery-endpoints": discovery("text"),
    "discovery-srv": works("text"),
    "discovery-srv-name": works("text"),
    "discovery-token": ignored("text", NO_DISCOVERY),
    "discovery-fallback": ignored("text", NO_DISCOVERY),
    "discovery-proxy": ignored("text", NO_DISCOVERY),
    "discovery-dial-timeout": ignored("duration", NO_DISCOVERY),
    "discovery-request-timeout": ignored("duration", NO_DISCOVERY),
    "discovery-keepalive-time": ignored("duration", NO_DISCOVERY),
    "discovery-keepalive-timeout": ignored("duration", NO_DISCOVERY),
    "discovery-insecure-transport": ignored("switch", NO_DISCOVERY),
    "discovery-insecure-skip-tls-verify": ignored("switch", NO_DISCOVERY),
    "discovery-cert": ignored("text", NO_DISCOVERY),
    "discovery-key": ignored("text", NO_DISCOVERY),
    "discovery-cacert": ignored("text", NO_DISCOVERY),
    "discovery-user": ignored("text", NO_DISCOVERY),
    "discovery-password": ignored("text", NO_DISCOVERY),
    "strict-reconfig-check": works("switch", "A learner must always have caught up before it is promoted."),
    "pre-vote": ignored("switch", "Pre-Vote is always on", true),
    "auto-compaction-retention": works("text"),
    "auto-compaction-mode": works("text"),
    "set-member-localaddr": ignored("switch", PEER_TRAFFIC),
    "wait-cluster-ready-timeout": ignored("duration", "a member serves once it knows a leader"),
    "enable-v2": ignored("switch", NO_V2),
    "enable-v2v3": ignored("text", NO_V2),
    "v2-deprecation": ignored("text", NO_V2),
  },
  Security: {
    "cert-file": works("text"),
    "key-file": works("text"),
    "client-cert-auth": works("switch"),
    "client-cert-file": ignored("text", OWN_CONNECTIONS),
    "client-key-file": ignored("text", OWN_CONNECTIONS),
    "client-crl-file": works("text"),
    "client-cert-allowed-hostname": works("text"),
    "trusted-ca-file": works("text"),
    "auto-tls": works("switch"),
    "peer-cert-file": works("text"),
    "peer-key-file": works("text"),
    "peer-client-cert-auth": works("switch"),
    "peer-client-cert-file": works("text"),
    "peer-client-key-file": works("text"),
    "peer-trusted-ca-file": works("text"),
    "peer-cert-allowed-cn": works("text"),
    "peer-cert-allowed-hostname": works("text"),
    "peer-auto-tls": works("switch"),
    "peer-crl-file": works("text"),
    "peer-skip-client-san-verification": works("switch"),
    "self-signed-cert-validity": works("integer", ZERO_IS_DEFAULT),
    "cipher-suites": works("text"),
    "tls-min-version": works("text"),
    "tls-max-version": works("text"),
    cors: works("text", "", "cors-origins"),
    "host-whitelist": works("text"),
  },
  Auth: {
    "auth-token": works("text"),
    "auth-token-ttl": works("integer", ZERO_IS_DEFAULT),
    "bcrypt-cost": works("integer", "A cost below 4 means the default."),
  },
  "Profiling and monitoring": {
    "listen-metrics-urls": works("text"),
    metrics: ignored("text", "all metrics are always served"),
    "enable-pprof": ignored("switch", "there are no profiles of Go"),
    "enable-distributed-tracing": ignored("switch", TRACING),
    "distributed-tracing-address": ignored("text", TRACING),
    "distributed-tracing-service-name": ignored("text", TRACING),
    "distributed-tracing-instance-id": ignored("text", TRACING),
    "distributed-tracing-sampling-rate": ignored("integer", TRACING),
    "warning-apply-duration": ignored("duration", SLOW_REQUESTS),
    "warning-unary-request-duration": ignored("duration", SLOW_REQUESTS),
  },
  Logging: {
    "log-level": works("text", "`panic` and `fatal` show errors, too."),
    "log-outputs": works("text", "Standard output unless given, not standard error."),
    "log-output": works("text", "", "log-outputs"),
    "log-format": works("text", "Text in a terminal, JSON elsewhere, unless given."),
    logger: works("text", "`zap` gives JSON, unless `--log-format` is given."),
    debug: works("switch", "The same as `--log-level debug`.", "log-level"),
    "log-package-levels": ignored("text", "use --log-level"),
    "disable-log-sampling": ignored("switch", "repeated lines are always aggregated and counted"),
    "enable-log-rotation": ignored("switch", "use a program such as logrotate with copytruncate"),
    "log-rotation-config-json": ignored("text", "use a program such as logrotate with copytruncate"),
  },
  "Checks and compaction": {
    "corrupt-check-time": works("duration", "6h unless given. 1s at least: a shorter time is raised."),
    "initial-corrupt-check": works("switch"),
    "compact-hash-check-enabled": ignored("switch", HASH_CHECK),
    "compact-hash-check-time": ignored("duration", HASH_CHECK),
    "compaction-batch-limit": ignored("integer", OTHER_STORE),
    "compaction-sleep-interval": ignored("duration", OTHER_STORE),
    "bootstrap-defrag-threshold-megabytes": ignored("integer", NO_DEFRAGMENTATION),
    "stop-grpc-service-on-defrag": ignored("switch", NO_DEFRAGMENTATION),
    "watch-progress-notify-interval": works("duration"),
    "enable-lease-checkpoint": ignored("switch", LEASES),
    "enable-lease-checkpoint-persist": ignored("switch", LEASES),
    "txn-mode-write-with-shared-buffer": ignored("switch", OTHER_STORE),
    "downgrade-check-time": ignored("duration", "Quorate refuses `etcdctl downgrade`"),
  },
  Unsafe: {
    "force-new-cluster": works(
      "switch",
      "It works once, until a start without it. The cluster gets a new id.",
    ),
    "unsafe-no-fsync": ignored("switch", "a write is always synced before it is acknowledged"),
  },
  "Proxy of etcd 2": {
    proxy: refused("text", `${NO_PROXY}; run a kv-gateway for that`, ["off"]),
    "proxy-failure-wait": ignored("integer", NO_PROXY),
    "proxy-refresh-interval": ignored("integer", NO_PROXY),
    "proxy-dial-timeout": ignored("integer", NO_PROXY),
    "proxy-write-timeout": ignored("integer", NO_PROXY),
    "proxy-read-timeout": ignored("integer", NO_PROXY),
  },
  "Left from etcd 2": {
    "cluster-active-size": ignored("switch", OBSOLETE),
    "cluster-remove-delay": ignored("switch", OBSOLETE),
    "cluster-sync-interval": ignored("switch", OBSOLETE),
    config: ignored("switch", OBSOLETE),
    force: ignored("switch", OBSOLETE),
    "max-result-buffer": ignored("switch", OBSOLETE),
    "max-retry-attempts": ignored("switch", OBSOLETE),
    "peer-heartbeat-interval": ignored("switch", OBSOLETE),
    "peer-election-timeout": ignored("switch", OBSOLETE),
    "retry-interval": ignored("switch", OBSOLETE),
    snapshot: ignored("switch", OBSOLETE),
    v: ignored("switch", OBSOLETE),
    vv: ignored("switch", OBSOLETE),
  },
} as const satisfies Readonly<Record<string, Readonly<Record<string, EtcdFlag>>>>;

/** Flags that are handled before all others. */
export const ETCD_COMMAND_FLAGS = {
  "config-file":
    "A YAML file in etcd's format. Other flags and variables are ignored then, with a warning. One for security that the file doesn't fulfil is refused.",
  "feature-gates": "`InitialCorruptCheck` works. The others have no effect.",
  version: "Prints the version of etcd whose API is served.",
  help: "`quorate member run --help` and `etcd --help` print the options. `quorate member --help` lists subcommands.",
} as const;

const BY_NAME: ReadonlyMap<string, EtcdFlag> = new Map(
  Object.values(ETCD_FLAGS).flatMap((group): [string, EtcdFlag][] => Object.entries(group)),
);

/** @param name Without dashes, and without the prefix `experimental-`. */
export function etcdFlag(name: string): EtcdFlag | undefined {
  return BY_NAME.get(name);
}
