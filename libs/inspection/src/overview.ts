import type { KeptWrites, OtherCluster } from "@quorate/lifecycle";
import type { Ancestor, LogEnd } from "@quorate/lineage";
import type { Activity } from "./activity";
import type {
  BrokerFacts,
  CredentialFacts,
  OwnedCredential,
  ProcessFacts,
  ServiceCounts,
  ServiceOverview,
} from "./processes";
import type { QueueFacts } from "./queues";
import type { QuotaGauge } from "./quotas";
import type { ShownRole } from "./shown-role";
import type { NamedWatchers } from "./watchers";

/**
 * The state of a whole cluster, as one gateway sees it. A gateway can produce an overview even without a
 * quorum. Times are milliseconds since 1970.
 */
export interface Overview {
  /** When the gateway built this overview. */
  readonly time: number;
  /** The name of the cluster. */
  readonly cluster: string;
  /** The cluster's members. Empty if no member has responded to the gateway yet. */
  readonly members: readonly MemberOverview[];
  readonly alarms: readonly { readonly type: string; readonly memberId: string }[];
  /**
   * What auto-healing is doing or waiting for, as the leader reports it. Missing if there is nothing to heal.
   */
  readonly healing?: string | undefined;
  /** Why watches get no events through this gateway. Missing while watches work. */
  readonly watchFault?: string | undefined;
  /**
   * Set while this gateway has no connection to a broker. Members that seem unresponsive may then still be
   * running.
   */
  readonly isWithoutBroker?: boolean | undefined;
  readonly serviceCounts: ServiceCounts;
  /**
   * Where the cluster's data came from, such as a restore or a recovery. Missing until the gateway has
   * received a message from a leader.
   */
  readonly lineage?: LineageFacts | undefined;
  /**
   * The details for administrators. Missing for users without the role root, because the details name keys,
   * users and clients.
   */
  readonly details?: OverviewDetails;
}

/**
 * The part of a cluster overview that can be built from the members' statuses alone. For an etcd cluster,
 * `quorate doctor` has only this part.
 */
export type BasicOverview = Omit<Overview, "cluster" | "serviceCounts"> &
  Partial<Pick<Overview, "serviceCounts">>;

/**
 * Describes where a cluster's data came from (its lineage). The cluster id alone can't show that, because
 * different clusters can have the same id.
 */
export interface LineageFacts {
  /**
   * A nonce that is part of this cluster's identity. It distinguishes clusters that have the same cluster id.
   */
  readonly mark?: number | undefined;
  /**
   * The cluster from which this cluster was restored or recovered. `clusterId` is in hexadecimal, and
   * `revision` is the last revision that both clusters share.
   */
  readonly source?:
    | {
        readonly clusterId: string;
        readonly mark?: number | undefined;
        readonly rollbacks?: number | undefined;
        readonly revision: number;
      }
    | undefined;
  /** Set if the cluster was created from another cluster's data, but the data don't record that source. */
  readonly hasUnknownSource?: boolean;
}

/** The part of an overview that only administrators get. */
export interface OverviewDetails {
  /** The recent requests of clients. */
  readonly activity: Activity;
  readonly gateways: readonly GatewayFacts[];
  /**
   * The watcher counts of NATS clients. These clients connect directly to fan-out processes, so the gateways'
   * counts don't include them.
   */
  readonly natsWatchers: readonly NamedWatchers[];
  /**
   * The names of fan-out processes that run an older release. A client can't address one of those fan-outs by
   * its name. Only gateways of version 0.4.0 send this field.
   */
  readonly earlierFanouts?: readonly string[] | undefined;
  /** Gateways, fan-outs, brokers and backup agents. */
  readonly services: readonly ServiceOverview[];
  /** The credentials of members and services that have an expiry. */
  readonly credentials: readonly OwnedCredential[];
  /** The key prefix or single key that has received most of the recently written bytes, if there is one. */
  readonly growingPrefix?: string | undefined;
  /** Missing if no backup agent runs. */
  readonly backups?: BackupFacts | undefined;
  /**
   * The newest backup and the newest backup verification that any backup agent has reported. Agents that have
   * exited within the last day count too.
   */
  readonly reportedBackups?: BackupRecency | undefined;
  /** The broker to which the gateway was last connected. Set only with `isWithoutBroker`. */
  readonly lostBroker?: BrokerFacts | undefined;
  /** The most used quotas of prefixes and users, sorted by the used fraction of their limit. */
  readonly quotas: readonly QuotaGauge[];
  /** The work queues, by name. Missing if there are none. */
  readonly queues?: readonly QueueFacts[] | undefined;
}

/** A member in an overview. */
export interface MemberOverview {
  /** The member id, in hexadecimal. */
  readonly id: string;
  readonly name: string;
  readonly clientUrls: readonly string[];
  /** The member's peer URLs. Empty for a raft-node that runs as a separate process. */
  readonly peerUrls: readonly string[];
  readonly role: ShownRole;
  /** The member's `--site`. Missing if the member has no site, or if no responding member knows the site. */
  readonly site?: string | undefined;
  /** Set for a spare: a learner that waits to replace an unresponsive voter. */
  readonly isSpare?: boolean | undefined;
  /** Set for a standby: a learner that waits for a site switch or a failover. */
  readonly isStandby?: boolean | undefined;
  /**
   * The replication lag of a standby member. Missing for other members, and if the leader doesn't know how
   * much of the log the standby has.
   */
  readonly lag?: Lag | undefined;
  /** Set if the member was added, and has not published its name yet. */
  readonly isUnstarted?: boolean | undefined;
  /**
   * Why the member can't acknowledge writes now, as the leader reports it. Missing if the member acknowledges
   * writes.
   */
  readonly absence?: Absence | undefined;
  /** The member's own status. Missing if the member doesn't respond. */
  readonly state?: MemberState | undefined;
  /**
   * The time since which the member has not responded to the leader. If that time is unknown, the time since
   * which it has not responded to this gateway. The member may have been down for longer. Set only if `state`
   * is missing.
   */
  readonly silentSince?: number | undefined;
}

/**
 * The replication lag of a standby member: the writes that would be lost in a failover to that standby now.
 */
export interface Lag {
  /** The age of the oldest write that is not yet on the standby's disk. */
  readonly seconds: number;
  /** The number of revisions that the standby lacks. */
  readonly revisions: number;
}

/**
 * Why a member acknowledges no writes.
 * - "unheard": the leader gets no Raft responses from the member.
 * - "stalled": the member answers heartbeats, but its log doesn't grow.
 * - "snapshot": the member needs a snapshot first.
 */
export type Absence = "unheard" | "stalled" | "snapshot";

/** The status that a member reports about itself. */
export interface MemberState {
  /** The member's version, with the commit: `0.5.0+1a2b3c4d`. */
  readonly version: string;
  readonly clusterVersion: number;
  readonly revision: number;
  /** Committed entries that the member has not applied yet. */
  readonly lagEntries: number;
  /** The size of keys, values and history, which the quota limits. */
  readonly usedBytes: number;
  /** The storage quota. 0 means no limit. */
  readonly quotaBytes: number;
  /** Why the member can't serve requests, although it responds to status queries. */
  readonly fault?: string | undefined;
  /** The status of the member's process and machine. Missing if the member couldn't collect it. */
  readonly machine?: MachineFacts | undefined;
}

/** The memory of a member and its broker. */
export interface MemoryFacts {
  readonly limitBytes: number;
  /**
   * The memory of the container or the machine. Set only if that memory is below the smallest supported
   * memory limit.
   */
  readonly availableBytes?: number | undefined;
  /** The resident bytes, broken down by what uses them. */
  readonly uses: Readonly<Record<string, number>>;
  /** True if the member was near its memory limit in the last minute. */
  readonly wasShort: boolean;
}

/** What a member knows about its process and its machine. */
export interface MachineFacts {
  readonly process: ProcessFacts;
  /** When the member responded, by its own clock. */
  readonly time: number;
  /** The memory that the member's process uses. */
  readonly memoryBytes: number;
  /** The member's memory limit and usage. Missing if the process has no memory limit. */
  readonly memory?: MemoryFacts | undefined;
  readonly disk?: { readonly freeBytes: number; readonly sizeBytes: number } | undefined;
  /** The median latency of the log's recent fsyncs. Missing until enough fsyncs have been measured. */
  readonly syncMs?: number | undefined;
  readonly space: SpaceFacts;
  /** The settings that should be equal on all members. */
  readonly settings: Readonly<Record<string, string>>;
  /** Set while this member detects another cluster with the same name. */
  readonly otherCluster?: OtherCluster | undefined;
  /** The member's `--data-dir`. */
  readonly dataDir: string;
  /** The peer URLs that the member advertises. */
  readonly peerUrls: readonly string[];
  /** The ids of the members that don't respond to this member, in hexadecimal. */
  readonly unreached: readonly string[];
  /** The round-trip time to each responding member, by its id in hexadecimal. */
  readonly roundTripsMs: Readonly<Record<string, number>>;
  /**
   * Peer URLs that are no longer in use, because this member or another member has moved to a new address.
   */
  readonly vacated?: readonly string[] | undefined;
  /**
   * The last entry of the member's log. `quorate recover` compares these entries to pick the most up-to-date
   * replica.
   */
  readonly lastEntry: LogEnd;
  /**
   * The lineage: the identity of the member's cluster, and of the clusters that it has replaced. The cluster
   * ids are in hexadecimal.
   */
  readonly histories: readonly (Omit<Ancestor, "clusterId"> & { readonly clusterId: string })[];
  /**
   * The revision of the backup or replica from which the cluster started. Set only if the cluster was created
   * by a restore or by `--force-new-cluster`.
   */
  readonly restoredRevision?: number | undefined;
  /** The hexadecimal ids of the members that have not yet joined the restored cluster. */
  readonly awaitedMembers?: readonly string[] | undefined;
  /**
   * Describes old data that this member has quarantined (moved to a separate directory). Only data with
   * writes that the cluster lacks are listed.
   */
  readonly keptWrites?: readonly KeptWrites[] | undefined;
  /**
   * The number of voters that the cluster had before its recovery. Set only while the cluster has fewer
   * voters than that.
   */
  readonly expectedVoters?: number | undefined;
  /** The state of the witness. Only a voter of a cluster with a witness reports it. */
  readonly witness?: WitnessFacts | undefined;
}

/**
 * One voter's view of the witness: the external store that breaks the tie when exactly half of the voters can
 * be reached.
 */
export interface WitnessFacts {
  /**
   * The address of the external store that holds the witness object (the tie-breaker that half of the voters
   * may claim).
   */
  readonly address: string;
  /**
   * The state of the witness object (the tie-breaker that half of the voters may claim).
   *
   * - "open": either half of the voters could claim the object.
   * - "claimed": one half has claimed the object, and needs no other voter.
   * - "changing": the object is open, but not all voters know about it yet.
   * - "missing", "unknown": the store doesn't have the object, or a voter can't read or write there.
   * - "none": the voters have no object yet.
   * - "idle": the number of voters is odd, so no object is needed.
   */
  readonly state: "open" | "claimed" | "changing" | "missing" | "unknown" | "none" | "idle";
  /** The address of the witness object. */
  readonly object?: string | undefined;
  /** The hexadecimal ids of the voters that have claimed the witness object. */
  readonly half?: readonly string[] | undefined;
  /** Why this voter can't use the witness's store. */
  readonly failure?: string | undefined;
  /**
   * Set if this voter has no leader, and lacks a log entry that the witness records as committed. Such a
   * voter doesn't claim the witness.
   */
  readonly isBehind?: true | undefined;
}

/** How fast the store of a member fills, and how it is compacted. */
export interface SpaceFacts {
  /**
   * The mode of automatic compaction. If automatic compaction is disabled, the value is "clients" if a client
   * has compacted in the last hour, and "off" otherwise.
   */
  readonly compaction: "off" | "clients" | "periodic" | "revision" | "space";
  /**
   * The bytes that compaction in the mode "space" has to keep: the store's size minus the removable history.
   */
  readonly keptBytes: number;
  /** The time until the store is full at its recent growth rate. Missing if the store isn't growing. */
  readonly secondsLeft?: number | undefined;
}

/**
 * The key in a member's `settings` for automatic compaction. The value is `NO_COMPACTION` if automatic
 * compaction is off.
 */
export const COMPACTION_SETTING = "automatic compaction";
export const NO_COMPACTION = "none";

/** The key in a member's `settings` for auto-healing. Its value is "on" or "off". */
export const HEALING_SETTING = "option --auto-heal";

/** The status that a gateway reports about itself. */
export interface GatewayFacts {
  readonly name: string;
  /** The number of watchers that the gateway serves. */
  readonly watchers: number;
  /** Revisions by which the slowest watch client is behind. */
  readonly watchLag: number;
  /** The gateway's TLS certificates, each with the command-line flag that names its file. */
  readonly certificates: readonly {
    readonly flag: string;
    readonly path: string;
    readonly expiresAt: number;
  }[];
  readonly security: GatewaySecurity;
  /**
   * The URLs at which applications reach the NATS broker that is embedded in this gateway's member. Missing
   * if the member runs no broker.
   */
  readonly ownBrokerUrls?: readonly string[] | undefined;
  /**
   * Some of the applications whose client library can't address a specific gateway. Their requests go to the
   * NATS queue group of all gateways instead.
   */
  readonly queueGroupClients: readonly string[];
}

/** The security-relevant settings of a gateway's process. */
export interface GatewaySecurity {
  readonly openAddresses: readonly OpenAddressFacts[];
  /**
   * The settings that make one listen address, or the gateway's broker, less secure than the gateway's other
   * addresses. Enabling authentication doesn't remove these weaknesses.
   */
  readonly weaknesses: readonly { readonly url: string; readonly text: string; readonly remedy: string }[];
  readonly hasAuditLog: boolean;
  readonly nodeVersion: string;
  /** The version of the broker that the gateway is connected to. */
  readonly brokerVersion?: string | undefined;
}

/** A listen address that requires neither a client certificate nor a secret. */
export interface OpenAddressFacts {
  readonly url: string;
  /** What the address serves: clients, other members, or metrics. */
  readonly isFor: "clients" | "members" | "metrics";
}

/** The status of the backups, as the active backup agent reports it. */
export interface BackupFacts {
  /** Where the backups are stored: an S3 address or a directory. */
  readonly target: string;
  /** True if a backup is overdue. */
  readonly late: boolean;
  readonly continuous: boolean;
  /**
   * The age of the oldest write that isn't backed up yet, in milliseconds, or 0 if every write is backed up.
   * Missing until a member has responded to the backup agent.
   */
  readonly lagMs?: number | undefined;
  /** The newest backup. */
  readonly last?:
    | {
        readonly id?: string;
        readonly revision: number;
        readonly createdAt: number;
        readonly bytes: number;
        readonly encrypted?: boolean;
      }
    | undefined;
  readonly lastFailure?: { readonly reason: string } | undefined;
  /**
   * Why the backup agent can't confirm that the backups contain the cluster's writes. Missing if the agent
   * has confirmed that.
   */
  readonly unconfirmed?: string | undefined;
  /**
   * A message that says that the backups have vanished from the backup target. While it is set, the agent
   * makes no new backups.
   */
  readonly loss?: string | undefined;
  /** The last verification since the agent's start, with its time in milliseconds since 1970. */
  readonly lastVerification?: { readonly at: number; readonly hasPassed: boolean } | undefined;
  /**
   * The ids of the backup histories in the target. A history is the set of backups of one cluster. `own` is
   * this cluster's history, and `foreign` lists the histories of other clusters.
   */
  readonly histories?: { readonly own: string; readonly foreign: readonly string[] } | undefined;
  /**
   * The number of corrupt, incomplete or unreadable backups in the target, and the id of the newest such
   * backup.
   */
  readonly unusable?: { readonly count: number; readonly newest: string } | undefined;
}

/** How recent the backups are. Times are milliseconds since 1970. */
export interface BackupRecency {
  readonly last?: { readonly id: string; readonly revision: number; readonly createdAt: number } | undefined;
  readonly lastVerification?: BackupFacts["lastVerification"];
}

/**
 * Maps each kind of status report to its content. Processes exchange these reports to build a cluster
 * overview. The reader of a report may run another release, so fields may only be added. Any other change
 * needs a new kind of report.
 */
export interface StatusReports {
  readonly machine: MachineFacts &
    Pick<OverviewDetails, "growingPrefix"> & {
      readonly credentials: readonly CredentialFacts[];
      /** The hexadecimal ids of the spare members (learners that wait to replace a failed voter). */
      readonly spares: readonly string[];
      /**
       * The replication lag of each standby member, by hexadecimal member id. Only the leader reports these
       * lags.
       */
      readonly standbys: Readonly<Record<string, Pick<MemberOverview, "lag">>>;
      /**
       * Why members acknowledge no writes, by hexadecimal member id. Only the leader reports these reasons.
       */
      readonly absences: Readonly<Record<string, Absence>>;
      /** The site of each member as far as this member knows it, including its own, by id in hexadecimal. */
      readonly sites: Readonly<Record<string, string>>;
      /**
       * For how many milliseconds each unresponsive member has been unresponsive, by hexadecimal member id.
       */
      readonly silentMs: Readonly<Record<string, number>>;
    };
  readonly gateway: GatewayFacts &
    WithProcess & {
      readonly activity: Activity;
      readonly clientUrls: readonly string[];
    };
  readonly fanout: WithProcess & {
    readonly name: string;
    /** The number of open watch streams. */
    readonly streams: number;
    readonly natsWatchers: readonly NamedWatchers[];
    /**
     * Says that clients can address this fan-out by its name. Only gateways of version 0.4.0 read this field.
     * Without the field, they would report this fan-out as outdated.
     */
    readonly canBeChosen: true;
  };
  /**
   * A small heartbeat from a service that runs as a separate process. The service sends it to all members.
   * They keep the last heartbeat long after the service has exited.
   */
  readonly presence: {
    readonly kind: Exclude<ServiceOverview["kind"], "broker">;
    readonly name: string;
    readonly clientUrls?: readonly string[];
    readonly process: ProcessFacts;
    readonly credentials: readonly CredentialFacts[];
    readonly uptimeMs: number;
    /** True in the last report of a graceful shutdown. */
    readonly hasStopped: boolean;
    /** How recent the backups are. Only a backup agent sets this field. */
    readonly backups?: BackupRecency | undefined;
  };
  readonly backups: BackupFacts &
    WithProcess & { readonly active?: AgentStatus; readonly standby?: readonly AgentStatus[] };
}

interface WithProcess {
  readonly process: ProcessFacts;
}

/** Identifies a running backup agent. */
interface AgentStatus {
  readonly name: string;
  readonly startedAt: number;
}
