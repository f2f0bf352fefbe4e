import { parseHexId, splitLogin } from "@quorate/base";
import type { Lineage } from "@quorate/lineage";
import { MEMORY_SETTINGS } from "@quorate/memory";
import {
  BROKER_OPTIONS,
  checkLogOutputs,
  checkProbeOptions,
  defineOptions,
  flagName,
  integer,
  listOf,
  LOG_OPTIONS,
  matching,
  oneOf,
  onOrOff,
  parseDurationMs,
  PROBE_OPTIONS,
  SERVICE_OPTIONS,
  text,
  type Environment,
  type LogSettings,
  type OptionsOf,
  type TlsSettings,
} from "@quorate/options";
import { DIRECT_SETTINGS } from "@quorate/service";
import type { Flags, RequestedRole } from "@quorate/lifecycle";
import { parseClusterName, type ClusterName } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import { QUORATE_VERSION } from "@quorate/telemetry";
import type { BrokerSettings } from "@quorate/transport-nats";
import { whyAddressIsInvalid } from "@quorate/witness";
import { DEFAULT_LEADER_PRIORITY } from "./sites/placements";
import type { AlarmClearing } from "./space/space-alarm";
import { parseAutoCompaction, type AutoCompaction } from "./space/auto-compaction";
import {
  checkOmittedMembers,
  checkStartSettings,
  hasGivenId,
  parseInitialMembers,
  requestedRoleOf,
  START_SETTINGS,
  type InitialMember,
  type StartSettings,
} from "./start-settings";

/** The options of a raft-node once the lifecycle has determined its member id and cluster id. */
export interface NodeOptions extends ParsedNodeOptions {
  readonly memberId: MemberId;
  readonly clusterId: bigint;
  /**
   * The cluster's lineage as stored in the member's record, without the cluster id. Default: the cluster
   * replaces no other cluster, and has no nonce to tell it from a cluster with the same id.
   */
  readonly lineage?: Omit<Lineage, "clusterId"> | undefined;
}

/** The validated options of a raft-node, as the user has given them. Times are in milliseconds. */
export interface ParsedNodeOptions extends BrokerSettings, LogSettings, TlsSettings, Partial<StartSettings> {
  readonly name: string;
  readonly cluster: ClusterName;
  /** The ids from `--member-id` and `--cluster-id`, if these flags are set. */
  readonly givenIds?: Flags["explicitIds"];
  /** The value of `--join`: a member without data adds itself to the running cluster. */
  readonly mustJoin: boolean;
  readonly dataDir: string;
  readonly initialCluster: readonly InitialMember[];
  readonly initialClusterState: "new" | "join" | "existing";
  /**
   * Makes this member the only member of a new cluster, after the old cluster has permanently lost its
   * majority. See `startup/force-new-cluster/`.
   */
  readonly forceNewCluster: boolean;
  /**
   * True if the raft-node runs inside `quorate member`. The embedded broker of that command rejects former
   * members.
   */
  readonly isInMember?: boolean;
  /**
   * The log index from `--void-entry`. If requests in that entry fail to apply, they are skipped, so that the
   * cluster can go on. See `apply/`.
   */
  readonly voidEntry?: number | undefined;
  readonly clientUrls: readonly string[];
  /** The advertised peer URLs. If there are none, the member list shows the URLs of the brokers. */
  readonly peerUrls: readonly string[];
  /** Whether members use direct links beside the broker. See `DIRECT_SETTINGS`. */
  readonly directConnections: string;
  /** The memory limit of the process in bytes. See `memoryBudget`. */
  readonly memoryLimit?: number | undefined;
  readonly electionTimeoutMs: number;
  /** How many committed entries may wait to be applied. Beyond that, proposals are refused. */
  readonly applyBacklogMax: number;
  /** How many read requests may wait at once. Further reads are refused. */
  readonly readsMax: number;
  /** The automatic compaction. `undefined`: history is kept until a client compacts. */
  readonly autoCompaction: AutoCompaction | undefined;
  /** The storage quota. Infinity: no quota. */
  readonly quotaBytes: number;
  /**
   * Whether an alarm ends by itself once its cause is gone ("auto"), or only when an operator disarms it
   * ("manual").
   */
  readonly alarmClear: AlarmClearing;
  readonly autoHeal: boolean;
  /** How long a voter must be unresponsive before a spare replaces it, such as "1m". */
  readonly autoHealAfter: string;
  /** How often healing may replace a member of the same name within an hour. */
  readonly autoHealLimit: number;
  /** This member's failure domain, such as a rack, a zone or a data centre. */
  readonly site?: string | undefined;
  /** A leader transfers the leadership to a voter with a higher priority. */
  readonly leaderPriority: number;
  /** If true, this member stays a learner until a site switch or failover gives its site the votes. */
  readonly standby: boolean;
  /** The address of the witness: external storage that breaks the tie between two halves of the voters. */
  readonly witness?: string | undefined;
  /** The role that this member requests when it joins a cluster that has no member of its name. */
  readonly requestedRole: RequestedRole;
  /** How long to wait for a broker at the start. */
  readonly brokerWaitMs: number;
  /** How many applied log entries to keep for lagging followers. See `RaftOptions`. */
  readonly logKeepEntries: number;
  /** The maximum total size of the applied log entries that are kept for lagging followers. */
  readonly logKeepBytes: number;
  /**
   * When the anchor file, which records where the log ends, is synced to disk. "strict": before each
   * acknowledgement. "lagging": shortly afterwards.
   */
  readonly anchor: "lagging" | "strict";
  readonly snapshotBytesPerSecond: number;
  /** The size of the ballast file, which reserves disk space. 0: no file. */
  readonly ballastBytes: number;
  /** How often the leader compares the hashes of all members. `undefined`: never. */
  readonly corruptCheckMs: number | undefined;
  /** Whether the member compares its key-values with those of the other members before it serves. */
  readonly initialCorruptCheck: "on" | "off";
  /**
   * The time in which the background scrub reads all data on disk once, to detect corruption. `undefined`: no
   * scrub.
   */
  readonly scrubIntervalMs: number | undefined;
  /** The URLs of the health and metrics endpoints. Empty: they are not served. */
  readonly listenMetricsUrls: readonly string[];
}

/**
 * The default storage quota. etcd's default is 2 GiB, and most users raise it to 8 GiB, above which etcd gets
 * slow. Quorate's store has no such slowdown, so its default is 8 GiB.
 */
const DEFAULT_QUOTA_BYTES = 8 * 1024 ** 3;

const hexIdSchema = matching(/[0-9a-fA-F]{1,16}/, "1 to 16 hexadecimal digits, not 0");
const initialMemberSchema = matching(
  /[A-Za-z0-9_.-]{1,64}(?:=(?:[0-9a-fA-F]{1,16}|https?:\/\/[^\s=/]+:\d+))?/,
  "NAME, NAME=PEER_URL or NAME=ID, with a name of letters, digits, _, . and -",
);
/**
 * The schema of `--join`. In `quorate member` this flag takes peer URLs. A separate raft-node reaches its
 * peers through shared brokers and needs no URL, so it reads any URL as true.
 */
const joinFlagSchema = matching(/true|false|1|0|https?:\/\/\S+/, "true or false").transform(
  (value) => value !== "false" && value !== "0",
);

/** The settings that `quorate raft-node` and `quorate member` both accept, under the same names. */
export const NODE_SETTINGS = {
  ...START_SETTINGS,
  quotaBackendBytes: {
    schema: integer(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
    description:
      "Largest size of keys, values and history. At this size writes are refused and the alarm NOSPACE is raised. 0: 8 GiB; negative: no limit",
    unit: "bytes",
    default: 0,
  },
  alarmClear: {
    schema: oneOf("auto", "manual"),
    description:
      "How the alarm NOSPACE ends: by itself once less than 90% of the quota is used (auto), or only when it is disarmed, as in etcd (manual)",
    default: "auto",
  },
  autoCompactionMode: {
    schema: oneOf("periodic", "revision", "space").optional(),
    description:
      "What automatic compaction keeps: a time (periodic, the default), a number of revisions (revision), or as much as fits into the quota (space)",
  },
  autoCompactionRetention: {
    schema: text().optional(),
    description:
      "How much history automatic compaction keeps. Mode periodic: a time such as 10m or 1h30m, or a number of hours. Mode revision: a number of revisions. In both, 0 is the default: no automatic compaction. Mode space: the minimum time, 5m by default",
  },
  defaultAutoCompactionMode: {
    schema: oneOf("none", "space"),
    description:
      "The mode if neither --auto-compaction-mode nor --auto-compaction-retention is given, for files that others extend",
    default: "none",
  },
  autoHeal: {
    schema: onOrOff(),
    description:
      "Self-healing: if its data are lost or corrupt, this member replaces itself while the others are a healthy majority. Corrupt data are quarantined, never deleted",
    default: false,
  },
  autoHealAfter: {
    schema: text(),
    description:
      "How long a voter must be silent before a spare takes its place, such as 30s or 10m. The leader's value counts",
    default: "1m",
  },
  autoHealLimit: {
    schema: integer(1, 100),
    description:
      "How often healing may replace a member of the same name within an hour. The leader's value counts",
    default: 3,
  },
  site: {
    schema: matching(/[A-Za-z0-9_.-]{1,64}/, "1 to 64 letters, digits, _, . and -").optional(),
    description:
      "Where this member is, such as a rack, a zone or a data centre. Reports say whether the cluster survives the loss of each site, and a spare replaces a voter of its own site first",
  },
  standby: {
    schema: onOrOff(),
    description:
      "Stay a learner with all data, until `quorate site switch` or `quorate site failover` gives this member's site the votes. A voter keeps its vote. Without --site, the site is named standby",
    default: false,
  },
  leaderPriority: {
    schema: integer(0, 1000),
    description:
      "A leader hands over to a voter with a higher priority that has kept up for a while. 0: as soon as it can. Elections don't change",
    default: DEFAULT_LEADER_PRIORITY,
  },
  witness: {
    schema: text().optional(),
    description:
      "Tie-breaker that keeps an even number of voters available after the loss of half of them: s3://BUCKET/PREFIX, or file:///DIRECTORY that all voters share. The leader's value counts, until the cluster has a witness or `quorate witness` changes it",
  },
  ...DIRECT_SETTINGS,
  ...MEMORY_SETTINGS,
  applyBacklogMax: {
    schema: integer(1, 1_000_000),
    description:
      "Committed entries that may wait to be applied; beyond it, proposals are refused with 'too many requests'",
    default: 5000,
  },
  readsMax: {
    schema: integer(1, 1_000_000),
    description: "Read requests that may wait at once; more are refused with 'too many requests'",
    default: 10_000,
  },
  snapshotCatchupEntries: {
    schema: integer(1, 100_000_000),
    description:
      "Applied log entries that are kept for followers that lag. A follower that lags further gets a snapshot",
    default: 5000,
  },
  corruptCheckTime: {
    schema: text(),
    description:
      "How often the leader compares the key-values of all members by their hashes, such as 30m or 6h; 0: never",
    default: "6h",
  },
  initialCorruptCheck: {
    schema: oneOf("on", "off", "true", "false"),
    preset: "on",
    description: "Compare this member's key-values with the other members' before it serves",
    default: "off",
  },
  scrubInterval: {
    schema: text(),
    description:
      "Time in which a member reads all its data on disk once (a scrub), to find corruption early, such as 24h; 0: never",
    default: "24h",
  },
  logKeepBytes: {
    schema: integer(1, 2 ** 50),
    description:
      "Largest total size of the applied log entries that are kept for followers that lag. The limit is four times as high during a snapshot, and up to half of the store's size while a member catches up",
    unit: "bytes",
    default: 256 * 1024 * 1024,
  },
  anchor: {
    schema: oneOf("lagging", "strict"),
    description:
      "When the anchor file, which notes where the log ends, is synced: within 100 ms or 1000 entries (lagging), or before each acknowledgement, at the cost of another sync (strict)",
    default: "lagging",
  },
  snapshotBytesPerSecond: {
    schema: integer(1024, 2 ** 40),
    description: "Highest rate at which this member fetches a snapshot",
    unit: "bytes per second",
    default: 64 * 1024 * 1024,
  },
  ballastBytes: {
    schema: integer(0, 2 ** 40),
    description:
      "Size of the ballast file, which is deleted if a start finds the disk full. The file is written when the disk has four times this size free. 0: no file",
    unit: "bytes",
    default: 64 * 1024 * 1024,
  },
  voidEntry: {
    schema: integer(1, Number.MAX_SAFE_INTEGER).optional(),
    description:
      "UNSAFE: index of a log entry that waits to be applied. Drops those requests of the entry that the members can't apply, although an unreachable member may have acknowledged them",
  },
} as const;

type NodeSettings = OptionsOf<typeof NODE_SETTINGS>;

const NODE_OPTIONS = {
  name: {
    schema: matching(/[A-Za-z0-9_.-]{1,64}/, "1 to 64 letters, digits, _, . and -"),
    description: "Name of this member",
  },
  cluster: {
    alias: SERVICE_OPTIONS.cluster.alias,
    schema: matching(/[A-Za-z0-9_-]{1,64}/, "1 to 64 letters, digits, _ and -"),
    description: "Name of the cluster; part of every NATS subject",
  },
  dataDir: { schema: text(), description: "Data directory; each member needs its own" },
  natsUrl: {
    schema: listOf(text()),
    description: "Addresses of the NATS servers (brokers)",
    default: ["nats://127.0.0.1:4222"],
  },
  ...BROKER_OPTIONS,
  initialCluster: {
    schema: listOf(initialMemberSchema).optional(),
    description: "All initial members, the same for each of them; this member alone unless given",
  },
  join: {
    schema: joinFlagSchema.optional(),
    preset: "true",
    description:
      "In place of --initial-cluster: without data, this member adds itself to the cluster that runs on the brokers. Its members need --auto-heal, and --join turns it on for this member",
  },
  initialClusterState: {
    schema: oneOf("new", "join", "existing").optional(),
    description:
      "What an empty data directory means: bootstrap a new cluster (new, the default), or join a running cluster to which this member was added (existing, or join). With --member-id, existing is the default, and means lost data",
  },
  memberId: {
    schema: hexIdSchema.optional(),
    description:
      "Id of this member, with --cluster-id and NAME=ID in --initial-cluster. Unless given, a raft-node makes its ids itself, or reads them from its data",
  },
  clusterId: { schema: hexIdSchema.optional(), description: "Id of the cluster, with --member-id" },
  forceNewCluster: {
    schema: onOrOff(),
    description:
      "UNSAFE, for one start after permanent quorum loss: this survivor becomes the only member of a new cluster. Needs a new --cluster-id if that is given. Prefer quorate recover",
    default: false,
  },
  clientUrls: {
    flag: "advertise-client-urls",
    schema: listOf(text()).optional(),
    description: "Client URLs of this member in the list of members: where its gateway listens",
  },
  peerUrls: {
    flag: "initial-advertise-peer-urls",
    schema: listOf(text()).optional(),
    description:
      "Peer URLs of this member in the list of members, where they are only names; the brokers' addresses unless given",
  },
  electionTimeoutMs: {
    flag: "election-timeout",
    schema: integer(100, 60_000),
    description:
      "How long a follower waits for its leader before an election: a random time from this value to twice this value",
    unit: "ms",
    default: 1000,
  },
  ...NODE_SETTINGS,
  brokerWaitMs: SERVICE_OPTIONS.brokerWaitMs,
  ...PROBE_OPTIONS,
  ...LOG_OPTIONS,
} as const;

const parseFlags = defineOptions({
  name: "quorate raft-node",
  description: "One member of a Quorate cluster: its Raft log and its copy of the state.",
  version: QUORATE_VERSION,
  options: NODE_OPTIONS,
  check: (options) => [
    ...checkProbeOptions(options),
    ...checkLogOutputs(options.logOutputs),
    ...checkNodeSettings(options),
    ...checkStartSettings(options),
    ...(options.memberId === undefined
      ? checkInitialClusterByNames(options)
      : checkInitialClusterByIds(options.memberId, options)),
  ],
});

function checkInitialClusterByNames(options: OptionsOf<typeof NODE_OPTIONS>): string[] {
  const { name, cluster, initialCluster = [name], initialClusterState: state = "new" } = options;
  if (options.clusterId !== undefined || initialCluster.some(hasGivenId))
    return [
      "--member-id is required with --cluster-id, and with NAME=ID in --initial-cluster. A raft-node needs none of these ids",
    ];
  const initialMembers = parseInitialMembers(initialCluster, cluster);
  if (
    (["name", "id"] as const).some(
      (uniqueField) =>
        new Set(initialMembers.map((member) => member[uniqueField])).size < initialMembers.length,
    )
  )
    return ["--initial-cluster names a member or a peer URL twice"];
  if (
    state === "new" &&
    options.join !== true &&
    !initialMembers.some((initialMember) => initialMember.name === name)
  )
    return [
      `--initial-cluster does not name ${name}, which is --name. To add it to a running cluster, use --join`,
    ];
  return checkOmittedMembers(options.initialClusterWithout, initialMembers);
}

function checkInitialClusterByIds(memberId: string, options: OptionsOf<typeof NODE_OPTIONS>): string[] {
  const problems: string[] = [];
  const initialMemberIds = parseInitialMembers(options.initialCluster ?? [], options.cluster).map(
    ({ id }) => id,
  );
  if (parseHexId(memberId) === 0n) problems.push("--member-id must not be 0");
  if (options.clusterId === undefined) problems.push("--cluster-id is required with --member-id");
  if (options.initialClusterWithout !== undefined)
    problems.push("--initial-cluster-without needs initial members without --member-id");
  if (new Set(initialMemberIds).size < initialMemberIds.length)
    problems.push("--initial-cluster names one id twice");
  const isInitialMember = initialMemberIds.includes(parseHexId(memberId) as MemberId);
  if (options.initialClusterState === "join") {
    if (isInitialMember)
      problems.push("--initial-cluster names this member, which joins: it cannot be among the first");
  } else if (!isInitialMember && options.join !== true) {
    problems.push("--initial-cluster does not name this member's --member-id");
  }
  return problems;
}

/**
 * @throws {ConfigurationError} lists all invalid options.
 * @throws {InformationRequest} for `--help` and `--version`.
 */
export function parseNodeOptions(argv: readonly string[], env: Environment): ParsedNodeOptions {
  const { memberId, clusterId, ...parsedFlags } = parseFlags(argv, env);
  const { name, cluster, peerUrls, join: mustJoin = false } = parsedFlags;
  const givenIds =
    memberId === undefined
      ? undefined
      : { memberId: parseHexId(memberId), clusterId: parseHexId(clusterId!) };
  const clusterState = mustJoin
    ? "join"
    : (parsedFlags.initialClusterState ?? (givenIds ? "existing" : "new"));
  const initialCluster = parseInitialMembers(
    parsedFlags.initialCluster ?? (clusterState === "new" ? [name] : []),
    cluster,
  );
  return {
    ...parsedFlags,
    ...parseStoreOptions(parsedFlags),
    givenIds,
    mustJoin,
    initialCluster,
    initialClusterState: clusterState,
    autoHeal: parsedFlags.autoHeal || mustJoin,
    // The role "return" lets a process only replace its own earlier identity. It is used if the ids are given
    // as flags, so that a standby that an operator has removed doesn't add itself again.
    requestedRole: givenIds === undefined || mustJoin ? requestedRoleOf(parsedFlags) : "return",
    cluster: parseClusterName(cluster),
    listenMetricsUrls: parsedFlags.listenMetricsUrls ?? [],
    clientUrls: parsedFlags.clientUrls ?? [],
    peerUrls: peerUrls ?? initialCluster.find((initialMember) => initialMember.name === name)?.peerUrls ?? [],
  };
}
parseNodeOptions.variables = parseFlags.variables;

/** Validates the {@link NODE_SETTINGS}, and returns one error message for each invalid setting. */
export function checkNodeSettings(settings: NodeSettings): string[] {
  const isAutoHealAfterValid = (parseDurationMs(settings.autoHealAfter) ?? 0) >= INTERVAL_MS_MIN;
  const errorMessages = isAutoHealAfterValid
    ? []
    : ["--auto-heal-after needs a time such as 30s or 10m, 1s at least"];
  for (const name of ["corruptCheckTime", "scrubInterval"] as const)
    if (parseDurationMs(settings[name]) === undefined)
      errorMessages.push(`--${flagName(name)} needs a time such as 30m or 24h, or 0`);
  const witnessProblem = settings.witness === undefined ? undefined : whyAddressIsInvalid(settings.witness);
  if (witnessProblem !== undefined) errorMessages.push(`--witness: ${witnessProblem}`);
  if (readAutoCompaction(settings) !== "invalid") return errorMessages;
  return [
    ...errorMessages,
    settings.autoCompactionMode === "revision"
      ? "--auto-compaction-retention needs a number of revisions in this mode"
      : "--auto-compaction-retention needs a time such as 10m or 1h30m, 1s at least, or a number of hours",
  ];
}

/**
 * Returns the peer URLs for the member list. Members communicate through the broker, so a member without a
 * peer URL shows the broker's address, without credentials.
 */
export function peerUrlsForMemberList({
  peerUrls,
  natsUrl,
}: Pick<NodeOptions, "peerUrls" | "natsUrl">): readonly string[] {
  return peerUrls.length > 0 ? peerUrls : natsUrl.map((url) => splitLogin(url).address);
}

/**
 * Parses the settings for the quota, compaction, log retention and corruption checks. They mean the same as
 * in etcd, except for the default quota.
 */
export function parseStoreOptions(
  settings: NodeSettings,
): Pick<
  NodeOptions,
  | "autoCompaction"
  | "quotaBytes"
  | "logKeepEntries"
  | "corruptCheckMs"
  | "initialCorruptCheck"
  | "scrubIntervalMs"
> {
  const autoCompaction = readAutoCompaction(settings);
  return {
    autoCompaction: autoCompaction === "invalid" ? undefined : autoCompaction,
    quotaBytes: settings.quotaBackendBytes < 0 ? Infinity : settings.quotaBackendBytes || DEFAULT_QUOTA_BYTES,
    logKeepEntries: settings.snapshotCatchupEntries,
    corruptCheckMs: parseIntervalMs(settings.corruptCheckTime),
    initialCorruptCheck: ["on", "true"].includes(settings.initialCorruptCheck) ? "on" : "off",
    scrubIntervalMs: parseIntervalMs(settings.scrubInterval),
  };
}

function readAutoCompaction(settings: NodeSettings): ReturnType<typeof parseAutoCompaction> {
  const { autoCompactionMode: mode, autoCompactionRetention: retention } = settings;
  const defaultsToSpaceMode = retention === undefined && settings.defaultAutoCompactionMode === "space";
  return parseAutoCompaction(mode ?? (defaultsToSpaceMode ? "space" : "periodic"), retention);
}

/** The shortest time that the options for healing, corruption checks and scrubs can be set to. */
const INTERVAL_MS_MIN = 1000;

/**
 * Parses an interval such as "30m" into milliseconds, and clamps it to at least `INTERVAL_MS_MIN`.
 *
 * @returns `undefined` for "0", which means never.
 */
function parseIntervalMs(duration: string): number | undefined {
  const intervalMs = parseDurationMs(duration) ?? 0;
  return intervalMs === 0 ? undefined : Math.max(INTERVAL_MS_MIN, intervalMs);
}
