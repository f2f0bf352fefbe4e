import { TLS_SETTINGS } from "@quorate/service";
import { join } from "node:path";
import { hexId } from "@quorate/base";
import {
  AUDIT_SETTINGS,
  INSPECTION_SETTINGS,
  KEEPALIVE_MS_MAX,
  LIMIT_SETTINGS,
  parseGatewayOptions,
  type GatewayProcessOptions,
} from "@quorate/kv-gateway";
import type { MemberId } from "@quorate/raft";
import { parseNodeOptions, type NodeOptions } from "@quorate/raft-node";
import { parseFanoutOptions, type FanoutProcessOptions } from "@quorate/watch-fanout";
import { memberDirectory } from "../takeover/member-directory";
import { brokerCredentialsPath } from "../folder/broker-files";
import type { MemberIdentity } from "../folder/member-file";
import { foundersOf, parseInitialCluster, type FounderIdentity } from "../folder/member-ids";
import { advertisedPeerUrls, durationMs, type MemberOptions } from "../options/member-options";

/** Settings of a member that follow from its options. */
export interface MemberSettings {
  /** Absolute path. */
  readonly dataDir: string;
  /** The raft-node's directory inside `dataDir`. */
  readonly nodeDir: string;
  readonly natsUrl: readonly string[];
  /** File with the secret for the broker; see BrokerSettings. */
  readonly brokerCredentials: string | undefined;
  /** All founding members, with the ids that etcd would give them. */
  readonly founders: readonly FounderIdentity[];
}

/** Longest wait for the broker at the start, in milliseconds. The broker starts at the same time. */
export const BROKER_WAIT_MS = 30_000;
/** The smallest interval that a gateway accepts. */
const PROGRESS_MS_MIN = 100;
// etcd's defaults, which 0 stands for in these flags.
const PROGRESS_MS_UNLESS_SET = 600_000;
const PINGS_MS_UNLESS_SET = 300_000;
const PROBE_MS_UNLESS_SET = 7_200_000;
const PROBE_TIMEOUT_MS_UNLESS_SET = 20_000;
/** The smallest interval of pings that a gateway accepts. */
const PROBE_MS_MIN = 1000;
/** The smallest interval of checks that a raft-node accepts. */
const CHECK_MS_MIN = 1000;
/** Stands for the name of a member, which may have characters that flags of the services don't take. */
const PLACEHOLDER = "member";

export function memberSettingsOf(options: MemberOptions): MemberSettings {
  const { name, initialCluster } = options;
  const dataDir = memberDirectory(options);
  return {
    dataDir,
    nodeDir: join(dataDir, "member"),
    brokerCredentials:
      options.natsUrl === undefined ? brokerCredentialsPath(dataDir, "member") : options.brokerCredentials,
    natsUrl: options.natsUrl ?? [reachable(options.listenNatsUrl)],
    founders: foundersOf(
      initialCluster === undefined
        ? [{ name, peerUrls: [...advertisedPeerUrls(options)].sort() }]
        : parseInitialCluster(initialCluster),
      options.initialClusterToken,
    ),
  };
}

/** Replaces the address for "all interfaces" by the one that a local client can connect to. */
function reachable(url: string): string {
  return url.replace("://0.0.0.0:", "://127.0.0.1:").replace("://[::]:", "://[::1]:");
}

/** Returns the directory for the certificate of `--auto-tls`. It is etcd's: a certificate that etcd made there stays in use. */
export function autoTlsDirectoryOf({ dataDir }: Pick<MemberSettings, "dataDir">): string {
  return join(dataDir, "fixtures", "client");
}

type Flags = Readonly<Record<string, string | undefined>>;

// The options of the services go through their own parsers, which check the limits.

export function nodeOptionsOf(
  options: MemberOptions,
  settings: MemberSettings,
  { cluster, clusterId, memberId, origin, hasRun }: MemberIdentity,
): NodeOptions {
  const founders = settings.founders.map((founder) => ({ ...founder, id: founder.id as MemberId }));
  const isFounder = origin === "founder" && founders.some(({ id }) => id === memberId);
  const ids = isFounder ? founders.map(({ id }) => id) : [memberId];
  const isJoining = origin === "joined" && !hasRun;
  const flags: Flags = {
    ...sharedFlags(options, settings),
    "member-id": hexId(memberId),
    cluster,
    "cluster-id": hexId(clusterId),
    "data-dir": settings.nodeDir,
    "initial-cluster": isJoining ? undefined : ids.map((id) => `${PLACEHOLDER}=${hexId(id)}`).join(),
    "initial-cluster-state": hasRun ? "existing" : isJoining ? "join" : "new",
    "client-urls": (options.advertiseClientUrls ?? options.listenClientUrls).join(),
    "peer-urls": advertisedPeerUrls(options).join(),
    "direct-connections": options.directConnections,
    "election-timeout-ms": String(options.electionTimeout),
    "auto-compaction-mode": options.autoCompactionMode,
    "auto-compaction-retention": options.autoCompactionRetention,
    "quota-backend-bytes": String(options.quotaBackendBytes),
    "alarm-clear": options.alarmClear,
    "log-keep-entries": String(options.snapshotCatchupEntries),
    anchor: options.anchor,
    "ballast-bytes": String(options.ballastBytes),
    "corrupt-check-time": intervalOf(options.corruptCheckTime),
    "initial-corrupt-check": ["on", "true"].includes(options.initialCorruptCheck) ? "on" : "off",
    "scrub-interval": intervalOf(options.scrubInterval),
  };
  const switches = [
    ...(options.forceNewCluster ? ["--force-new-cluster"] : []),
    ...(options.voidEntry === undefined ? [] : ["--void-entry", String(options.voidEntry)]),
  ];
  const parsed = parseNodeOptions([...asArguments(flags), ...switches], {});
  return { ...parsed, name: options.name, initialCluster: isFounder ? founders : [] };
}

export function gatewayOptionsOf(
  options: MemberOptions,
  settings: MemberSettings,
  memberId: bigint,
): GatewayProcessOptions {
  const flags: Flags = {
    ...sharedFlags(options, settings),
    ...sameFlags(options),
    cluster: options.cluster,
    "listen-client-url": options.listenClientUrls.join(),
    "listen-client-http-url": options.listenClientHttpUrls?.join(),
    "listen-metrics-url": options.listenMetricsUrls?.join(),
    "advertise-client-url": (options.advertiseClientUrls ?? options.listenClientUrls).join(),
    "home-member": hexId(memberId),
    "max-learners": String(options.maxLearners),
    "max-request-bytes": String(options.maxRequestBytes),
    "max-txn-ops": String(options.maxTxnOps),
    ...tokenFlags(options),
    "bcrypt-cost": String(options.bcryptCost),
    "strict-reconfig-check": options.strictReconfigCheck ? "on" : "off",
    "cors-origins": options.corsOrigins.join(),
    "enable-grpc-gateway": options.enableGrpcGateway,
    "host-whitelist": options.hostWhitelist.join(),
    "grpc-keepalive-min-time-ms": pingMs(options.grpcKeepaliveMinTime, PINGS_MS_UNLESS_SET),
    "grpc-keepalive-interval-ms": pingMs(options.grpcKeepaliveInterval, PROBE_MS_UNLESS_SET, PROBE_MS_MIN),
    "grpc-keepalive-timeout-ms": pingMs(options.grpcKeepaliveTimeout, PROBE_TIMEOUT_MS_UNLESS_SET),
    "election-timeout-ms": String(options.electionTimeout),
    "watch-progress-notify-ms": String(
      Math.max(PROGRESS_MS_MIN, durationMs(options.watchProgressNotifyInterval) || PROGRESS_MS_UNLESS_SET),
    ),
    "shutdown-delay-ms": String(options.shutdownDelayMs),
    "spool-directory": join(settings.dataDir, "spool"),
    "auto-tls-directory": autoTlsDirectoryOf(settings),
  };
  return { ...parseGatewayOptions(asArguments(flags), {}), name: options.name };
}

export function fanoutOptionsOf(options: MemberOptions, settings: MemberSettings): FanoutProcessOptions {
  const flags: Flags = {
    ...sharedFlags(options, settings),
    cluster: options.cluster,
    "event-subjects": options.eventSubjects,
    ...tokenFlags(options),
  };
  return { ...parseFanoutOptions(asArguments(flags), {}), name: options.name };
}

function sharedFlags(options: MemberOptions, { natsUrl, brokerCredentials }: MemberSettings): Flags {
  const { logLevel, brokerTrustedCaFile, brokerCertFile, brokerKeyFile } = options;
  return {
    name: PLACEHOLDER,
    "nats-url": natsUrl.join(),
    "broker-credentials": brokerCredentials,
    "broker-trusted-ca-file": brokerTrustedCaFile,
    "broker-cert-file": brokerCertFile,
    "broker-key-file": brokerKeyFile,
    "broker-wait-ms": String(BROKER_WAIT_MS),
    "log-level": logLevel,
  };
}

function tokenFlags({ authToken, authTokenTtl }: MemberOptions): Flags {
  return { "auth-token": authToken, "token-ttl-ms": String(1000 * authTokenTtl) };
}

/** Passes on options that have the same names in a member and in a gateway. */
function sameFlags(options: MemberOptions): Flags {
  const settings = { ...TLS_SETTINGS, ...LIMIT_SETTINGS, ...AUDIT_SETTINGS, ...INSPECTION_SETTINGS };
  return Object.fromEntries(
    Object.keys(settings).map((name) => {
      const value = options[name as keyof typeof settings];
      const flag = name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
      return [flag, value === false ? undefined : value === true ? "" : value?.toString()];
    }),
  );
}

/** Returns a duration of etcd's flags for pings, in milliseconds. */
function pingMs(given: string, unlessSet: number, min = 1): string {
  return String(Math.min(KEEPALIVE_MS_MAX, Math.max(min, Math.round(durationMs(given) || unlessSet))));
}

/** Returns an interval of checks for a raft-node. 0 means never. */
function intervalOf(given: string): string {
  const milliseconds = durationMs(given);
  return milliseconds === 0 ? "0" : `${Math.max(CHECK_MS_MIN, milliseconds)}ms`;
}

function asArguments(flags: Flags): string[] {
  return Object.entries(flags).flatMap(([flag, value]) =>
    value === undefined ? [] : [value === "" ? `--${flag}` : `--${flag}=${value}`],
  );
}
