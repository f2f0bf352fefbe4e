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
 * The state of a whole cluster, as one gateway sees it. It is available without a quorum. Times are
 * milliseconds since 1970.
 */
export interface Overview {
  readonly time: number;
  /** The name of the cluster. */
  readonly cluster: string;
  /** Empty if no member has answered yet. */
  readonly members: readonly MemberOverview[];
  readonly alarms: readonly { readonly type: string; readonly memberId: string }[];
  /**
   * What auto-healing is doing or waiting for, as the leader reports it. Missing if there is nothing to heal.
   */
  readonly healing?: string | undefined;
  /** Why watches get no events through this gateway. Missing while they work. */
  readonly watchFault?: string | undefined;
  /**
   * Set while this gateway has no connection to a broker. Members that seem unresponsive may then well be
   * running.
   */
  readonly isWithoutBroker?: boolean | undefined;
  readonly serviceCounts: ServiceCounts;
  /** The cluster's origin. Missing until the gateway has received a message from a leader. */
  readonly lineage?: LineageFacts | undefined;
  /**
   * The details for administrators. Missing for users without the role root, because they name keys, users
   * and clients.
   */
  readonly details?: OverviewDetails;
}

/**
 * The part of an overview that can be built from the members' statuses alone. It is all that `quorate doctor`
 * has for an etcd cluster.
 */
export type BasicOverview = Omit<Overview, "cluster" | "serviceCounts"> &
  Partial<Pick<Overview, "serviceCounts">>;

/** The origin of a cluster's data, beyond what its cluster id says. */
export interface LineageFacts {
  /** A nonce that distinguishes this cluster from others with the same cluster id. */
  readonly mark?: number | undefined;
  /**
   * The cluster from which this one was restored or recovered, with its id in hexadecimal, and the last
   * revision that the two share.
   */
  readonly source?:
    | {
        readonly clusterId: string;
        readonly mark?: number | undefined;
        readonly rollbacks?: number | undefined;
        readonly revision: number;
      }
    | undefined;
  /** Set if the cluster was made from another cluster, but its data don't record how. */
  readonly hasUnknownSource?: boolean;
}

/** The part of an overview that only administrators get. */
export interface OverviewDetails {
  readonly activity: Activity;
  readonly gateways: readonly GatewayFacts[];
  /** The watchers of NATS clients, which no gateway counts. */
  readonly natsWatchers: readonly NamedWatchers[];
  /** The names of the fan-outs that clients can't choose. Only gateways of 0.4.0 send it. */
  readonly earlierFanouts?: readonly string[] | undefined;
  /** Gateways, fan-outs, brokers and backup agents. */
  readonly services: readonly ServiceOverview[];
  /** The credentials of members and services that have an expiry. */
  readonly credentials: readonly OwnedCredential[];
  /** The prefix or key that has got most of the written bytes lately, if there is one. */
  readonly growingPrefix?: string | undefined;
  /** Missing if no backup agent runs. */
  readonly backups?: BackupFacts | undefined;
  /**
   * The newest backup and verification that any agent has reported, including agents that have exited within
   * the last day.
   */
  readonly reportedBackups?: BackupRecency | undefined;
  /** Only with `isWithoutBroker`: the broker of the gateway's last connection. */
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
  /** Empty for a raft-node that runs alone. */
  readonly peerUrls: readonly string[];
  readonly role: ShownRole;
  /** The member's `--site`. Missing if it has none, or if no responding member knows it. */
  readonly site?: string | undefined;
  /** Set for a spare: a learner that waits to replace an unresponsive voter. */
  readonly isSpare?: boolean | undefined;
  /** Set for a standby: a learner that waits for a site switch or a failover. */
  readonly isStandby?: boolean | undefined;
  /** The replication lag. Only for a standby, and only if the leader knows how much of the log it has. */
  readonly lag?: Lag | undefined;
  /** Set if the member was added, and has not published its name yet. */
  readonly isUnstarted?: boolean | undefined;
  /** Why the member would acknowledge no write now, as the leader reports it. Missing if it would. */
  readonly absence?: Absence | undefined;
  /** The member's own status. Missing if the member doesn't respond. */
  readonly state?: MemberState | undefined;
  /**
   * Only without `state`: since when the member has been unresponsive to the leader, or else to this gateway.
   * It may have been down for longer.
   */
  readonly silentSince?: number | undefined;
}

/** What a standby would lose if it failed over now. */
export interface Lag {
  /** The age of the oldest write that is not on its disk. */
  readonly seconds: number;
  readonly revisions: number;
}

/**
 * Why a member acknowledges no writes.
 * - "unheard": the leader's Raft gets no responses from it.
 * - "stalled": it answers heartbeats, but its log doesn't grow.
 * - "snapshot": it needs a snapshot first.
 */
export type Absence = "unheard" | "stalled" | "snapshot";

/** The status that a member reports about itself. */
export interface MemberState {
  /** The member's version, with the commit: `0.4.0+1a2b3c4d`. */
  readonly version: string;
  readonly clusterVersion: number;
  readonly revision: number;
  /** Committed entries that the member has not applied yet. */
  readonly lagEntries: number;
  /** The size of keys, values and history, which the quota limits. */
  readonly usedBytes: number;
  /** The storage quota. 0 means no limit. */
  readonly quotaBytes: number;
  /** Why the member can't serve although it answers. */
  readonly fault?: string | undefined;
  /** The status of the member's process and machine. Missing if the member couldn't collect it. */
  readonly machine?: MachineFacts | undefined;
}

/** The memory of a member and its broker. */
export interface MemoryFacts {
  readonly limitBytes: number;
  /** The memory of the container or the machine. Only set if that is below the smallest supported limit. */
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
  readonly memoryBytes: number;
  /** Missing if the process has no memory limit. */
  readonly memory?: MemoryFacts | undefined;
  readonly disk?: { readonly freeBytes: number; readonly sizeBytes: number } | undefined;
  /** The median latency of the log's recent fsyncs. Missing until there were enough of them. */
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
  /** The former peer URLs that this member or others have moved away from. */
  readonly vacated?: readonly string[] | undefined;
  /** The last entry of the member's log. `quorate recover` picks the most up-to-date replica by it. */
  readonly lastEntry: LogEnd;
  /**
   * The lineage: the identity of the member's cluster, and of the clusters that it has replaced. The cluster
   * ids are in hexadecimal.
   */
  readonly histories: readonly (Omit<Ancestor, "clusterId"> & { readonly clusterId: string })[];
  /**
   * If the cluster comes from a restore or from `--force-new-cluster`: the revision of the backup or replica
   * that it started from.
   */
  readonly restoredRevision?: number | undefined;
  /** The members of such a cluster that have not joined it yet, by their ids in hexadecimal. */
  readonly awaitedMembers?: readonly string[] | undefined;
  /** Data that this member has quarantined, with writes that the cluster lacks. */
  readonly keptWrites?: readonly KeptWrites[] | undefined;
  /** After a recovery: the former number of voters. Only set while the cluster has fewer. */
  readonly expectedVoters?: number | undefined;
  /** The state of the witness. Only a voter of a cluster with a witness reports it. */
  readonly witness?: WitnessFacts | undefined;
}

/** What one voter knows about the witness. */
export interface WitnessFacts {
  /** The address of the store that holds the witness's object. */
  readonly address: string;
  /**
   * - "open": either half of the voters could claim the object.
   * - "claimed": one half has done so, and needs no other voter.
   * - "changing": the object is open, but not all voters know it yet.
   * - "missing", "unknown": the store doesn't have the object, or a voter can't read or write there.
   * - "none": the voters have no object yet.
   * - "idle": an odd number of voters needs none.
   */
  readonly state: "open" | "claimed" | "changing" | "missing" | "unknown" | "none" | "idle";
  /** The address of the object. */
  readonly object?: string | undefined;
  /** The ids of the voters that have claimed it, in hexadecimal. */
  readonly half?: readonly string[] | undefined;
  /** Why this voter can't use the store. */
  readonly failure?: string | undefined;
  /**
   * Set if this voter has no leader, and lacks an entry that the witness records as committed. It then
   * doesn't claim the witness.
   */
  readonly isBehind?: true | undefined;
}

/** How fast the store of a member fills, and how it is compacted. */
export interface SpaceFacts {
  /**
   * The mode of automatic compaction. Without one: "clients" if a client has compacted in the last hour, else
   * "off".
   */
  readonly compaction: "off" | "clients" | "periodic" | "revision" | "space";
  /** The size of the store without the history that the compaction mode "space" may remove. */
  readonly keptBytes: number;
  /** The time until the store is full if it goes on growing as it did. Missing if it doesn't grow. */
  readonly secondsLeft?: number | undefined;
}

/** The key in a member's `settings` for automatic compaction. Its value is `NO_COMPACTION` if that is off. */
export const COMPACTION_SETTING = "automatic compaction";
export const NO_COMPACTION = "none";

/** The key in a member's `settings` for auto-healing. Its value is "on" or "off". */
export const HEALING_SETTING = "option --auto-heal";

/** The status that a gateway reports about itself. */
export interface GatewayFacts {
  readonly name: string;
  readonly watchers: number;
  /** Revisions by which the slowest watch client is behind. */
  readonly watchLag: number;
  readonly certificates: readonly {
    readonly flag: string;
    readonly path: string;
    readonly expiresAt: number;
  }[];
  readonly security: GatewaySecurity;
  /**
   * The addresses at which applications reach the broker that this gateway's member runs. Missing if it runs
   * none.
   */
  readonly ownBrokerUrls?: readonly string[] | undefined;
  /**
   * A sample of the applications that reach a gateway through the NATS queue group, because their client
   * library can't choose one.
   */
  readonly queueGroupClients: readonly string[];
}

/** The security-relevant settings of a gateway's process. */
export interface GatewaySecurity {
  readonly openAddresses: readonly OpenAddressFacts[];
  /** The settings that make one address less secure than the others, even with authentication enabled. */
  readonly weaknesses: readonly { readonly url: string; readonly text: string; readonly remedy: string }[];
  readonly hasAuditLog: boolean;
  readonly nodeVersion: string;
  /** The version of the broker that the gateway is connected to. */
  readonly brokerVersion?: string | undefined;
}

/** A listen address that requires neither a client certificate nor a secret. */
export interface OpenAddressFacts {
  readonly url: string;
  readonly isFor: "clients" | "members" | "metrics";
}

/** The status of the backups, as the active backup agent reports it. */
export interface BackupFacts {
  readonly target: string;
  readonly late: boolean;
  readonly continuous: boolean;
  /**
   * The age of the oldest write that no backup has, in milliseconds; 0: there is none. Missing until a member
   * has answered.
   */
  readonly lagMs?: number | undefined;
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
  /** Why the agent can't confirm that a restore would contain the cluster's writes. Missing if it can. */
  readonly unconfirmed?: string | undefined;
  /** Set if the target has lost its backups, with an explanation. The agent then makes no new ones. */
  readonly loss?: string | undefined;
  /** The last verification since the agent's start, with its time in milliseconds since 1970. */
  readonly lastVerification?: { readonly at: number; readonly hasPassed: boolean } | undefined;
  /**
   * The ids of this cluster's history, and of those of other clusters that have backups in the same target.
   */
  readonly histories?: { readonly own: string; readonly foreign: readonly string[] } | undefined;
  /**
   * The backups in the target that are corrupt, incomplete or unreadable, and the id of the newest of them.
   */
  readonly unusable?: { readonly count: number; readonly newest: string } | undefined;
}

/** How recent the backups are. Times are milliseconds since 1970. */
export interface BackupRecency {
  readonly last?: { readonly id: string; readonly revision: number; readonly createdAt: number } | undefined;
  readonly lastVerification?: BackupFacts["lastVerification"];
}

/**
 * The status reports that processes exchange for overviews, by kind. Members of different releases read them,
 * so any change but an added field needs a new kind.
 */
export interface StatusReports {
  readonly machine: MachineFacts &
    Pick<OverviewDetails, "growingPrefix"> & {
      readonly credentials: readonly CredentialFacts[];
      /** The ids of the spares, in hexadecimal. */
      readonly spares: readonly string[];
      /** The lag of each standby, by its id in hexadecimal. Only a leader reports it. */
      readonly standbys: Readonly<Record<string, Pick<MemberOverview, "lag">>>;
      /** Why members acknowledge no writes, by their ids in hexadecimal. Only a leader reports it. */
      readonly absences: Readonly<Record<string, Absence>>;
      /** The site of each member as far as this member knows it, including its own, by id in hexadecimal. */
      readonly sites: Readonly<Record<string, string>>;
      /** How long each unresponsive member has been so, by id in hexadecimal. */
      readonly silentMs: Readonly<Record<string, number>>;
    };
  readonly gateway: GatewayFacts &
    WithProcess & {
      readonly activity: Activity;
      readonly clientUrls: readonly string[];
    };
  readonly fanout: WithProcess & {
    readonly name: string;
    readonly streams: number;
    readonly natsWatchers: readonly NamedWatchers[];
    /** Only gateways of 0.4.0 read it. Without it, their overview would call this fan-out outdated. */
    readonly canBeChosen: true;
  };
  /**
   * A small heartbeat that each separate service sends to all members. They retain it long after the service
   * has exited.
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
    /** Only a backup agent sets this. */
    readonly backups?: BackupRecency | undefined;
  };
  readonly backups: BackupFacts &
    WithProcess & { readonly active?: AgentStatus; readonly standby?: readonly AgentStatus[] };
}

interface WithProcess {
  readonly process: ProcessFacts;
}

interface AgentStatus {
  readonly name: string;
  readonly startedAt: number;
}
