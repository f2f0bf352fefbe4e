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

/** The state of a whole cluster, as one gateway finds it. It needs no majority. Times are milliseconds since 1970. */
export interface Overview {
  readonly time: number;
  /** The name of the cluster. */
  readonly cluster: string;
  /** Empty if no member has answered yet. */
  readonly members: readonly MemberOverview[];
  readonly alarms: readonly { readonly type: string; readonly memberId: string }[];
  /** What healing does or waits for, as the leader says. Missing if there is nothing to heal. */
  readonly healing?: string | undefined;
  /** Why watches get no events through this gateway. Missing while they work. */
  readonly watchFault?: string | undefined;
  /** Set while this gateway has no connection to a broker. Members that don't answer it may then well be running. */
  readonly isWithoutBroker?: boolean | undefined;
  readonly serviceCounts: ServiceCounts;
  /** Missing until the gateway has heard a leader. */
  readonly lineage?: LineageFacts | undefined;
  /** Missing for users without the role root, because it names keys, users and clients. */
  readonly details?: OverviewDetails;
}

/** What the statuses of the members tell. `quorate doctor` has no more at etcd. */
export type BasicOverview = Omit<Overview, "cluster" | "serviceCounts"> &
  Partial<Pick<Overview, "serviceCounts">>;

/** Where a cluster's data come from, as far as its cluster id doesn't tell. */
export interface LineageFacts {
  /** Tells it from others with the same cluster id. */
  readonly mark?: number | undefined;
  /** The cluster from which a restore or a recovery has made it, with its id in hexadecimal, and the last revision that they share. */
  readonly source?:
    | {
        readonly clusterId: string;
        readonly mark?: number | undefined;
        readonly rollbacks?: number | undefined;
        readonly revision: number;
      }
    | undefined;
  /** It was made from another cluster, but its data don't say how. */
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
  /** The newest backup and verification that agents have reported, also agents that have ended within the last day. */
  readonly reportedBackups?: BackupRecency | undefined;
  /** Only with `isWithoutBroker`: the broker of the gateway's last connection. */
  readonly lostBroker?: BrokerFacts | undefined;
  /** The limits of prefixes and users that are used most, fullest first. */
  readonly quotas: readonly QuotaGauge[];
  /** The work queues, by name. Missing if there are none. */
  readonly queues?: readonly QueueFacts[] | undefined;
}

/** A member in an overview. */
export interface MemberOverview {
  /** In hexadecimal. */
  readonly id: string;
  readonly name: string;
  readonly clientUrls: readonly string[];
  /** Empty for a raft-node that runs alone. */
  readonly peerUrls: readonly string[];
  readonly role: ShownRole;
  /** From `--site`. Missing if the member has none, or if no member that answers has heard it. */
  readonly site?: string | undefined;
  /** Set for a learner that waits to take the place of a silent voter. */
  readonly isSpare?: boolean | undefined;
  /** Set for a learner that waits for a switch or a failover. */
  readonly isStandby?: boolean | undefined;
  /** Only for a standby, if the leader knows how much of the log it has. */
  readonly lag?: Lag | undefined;
  /** Set if the member was added, and has not published its name yet. */
  readonly isUnstarted?: boolean | undefined;
  /** Set if the leader says that this member would acknowledge no write now. */
  readonly absence?: Absence | undefined;
  /** Missing if the member doesn't answer. */
  readonly state?: MemberState | undefined;
  /** Only without `state`: since when the leader, or else this gateway, has not heard the member. It may be down for longer. */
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

/** What a member has answered. */
export interface MemberState {
  /** With the commit: `0.4.0+1a2b3c4d`. */
  readonly version: string;
  readonly clusterVersion: number;
  readonly revision: number;
  /** Committed entries that the member has not applied yet. */
  readonly lagEntries: number;
  /** Keys, values and history: what the quota limits. */
  readonly usedBytes: number;
  /** 0: no limit. */
  readonly quotaBytes: number;
  /** Why the member can't serve although it answers. */
  readonly fault?: string | undefined;
  /** Missing if the member couldn't collect them. */
  readonly machine?: MachineFacts | undefined;
}

/** The memory of a member and its broker. */
export interface MemoryFacts {
  readonly limitBytes: number;
  /** Set if the container or the machine has less than the least limit. */
  readonly availableBytes?: number | undefined;
  /** Resident bytes by their use. */
  readonly uses: Readonly<Record<string, number>>;
  /** True if it was near its limit in the last minute. */
  readonly wasShort: boolean;
}

/** What a member knows about its process and its machine. */
export interface MachineFacts {
  readonly process: ProcessFacts;
  /** The time of its response, by its own clock. */
  readonly time: number;
  readonly memoryBytes: number;
  /** Missing if the process has no memory limit. */
  readonly memory?: MemoryFacts | undefined;
  readonly disk?: { readonly freeBytes: number; readonly sizeBytes: number } | undefined;
  /** The median time of the last syncs of the log. Missing until there were enough of them. */
  readonly syncMs?: number | undefined;
  readonly space: SpaceFacts;
  /** The settings that should be equal on all members. */
  readonly settings: Readonly<Record<string, string>>;
  /** Set while this member meets another cluster of the same name. */
  readonly otherCluster?: OtherCluster | undefined;
  /** Its `--data-dir`. */
  readonly dataDir: string;
  /** The peer URLs that it advertises. */
  readonly peerUrls: readonly string[];
  /** The members that don't answer it, by their ids in hexadecimal. */
  readonly unreached: readonly string[];
  /** The round trips to the members that answer it, by their ids in hexadecimal. */
  readonly roundTripsMs: Readonly<Record<string, number>>;
  /** The peer URLs that it or other members have left. */
  readonly vacated?: readonly string[] | undefined;
  /** The last entry of its log, by which `quorate recover` ranks its copy. */
  readonly lastEntry: LogEnd;
  /** The identity of its cluster and of those that it replaces, with the cluster ids in hexadecimal. */
  readonly histories: readonly (Omit<Ancestor, "clusterId"> & { readonly clusterId: string })[];
  /** The revision of the backup or the copy from which a restore or `--force-new-cluster` has made its cluster. */
  readonly restoredRevision?: number | undefined;
  /** The members of such a cluster that have not taken part yet, by their ids in hexadecimal. */
  readonly awaitedMembers?: readonly string[] | undefined;
  /** Data that this member has quarantined, with writes that the cluster lacks. */
  readonly keptWrites?: readonly KeptWrites[] | undefined;
  /** At a recovered member: the former number of voters, while the cluster has fewer. */
  readonly expectedVoters?: number | undefined;
  /** Only at a voter of a cluster with a witness. */
  readonly witness?: WitnessFacts | undefined;
}

/** What one voter knows about the witness. */
export interface WitnessFacts {
  /** That of the store. */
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
  /** It has no leader, and lacks an entry that the witness calls committed. So it doesn't claim. */
  readonly isBehind?: true | undefined;
}

/** How the store of a member fills. */
export interface SpaceFacts {
  /** The mode of automatic compaction. Without one: "clients" if a client has compacted in the last hour, else "off". */
  readonly compaction: "off" | "clients" | "periodic" | "revision" | "space";
  /** The size without the history that the mode "space" may compact. */
  readonly keptBytes: number;
  /** The time until the store is full if it goes on growing as it did. Missing if it doesn't grow. */
  readonly secondsLeft?: number | undefined;
}

/** One of the `settings` of a member, and its value if it is off. */
export const COMPACTION_SETTING = "automatic compaction";
export const NO_COMPACTION = "none";

/** One of the `settings` of a member: "on" or "off". */
export const HEALING_SETTING = "option --auto-heal";

/** What a gateway knows about itself. */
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
  /** The addresses at which applications reach the broker that this gateway's member runs. Missing if it runs none. */
  readonly ownBrokerUrls?: readonly string[] | undefined;
  /** Some of the applications whose client library can't choose a gateway. */
  readonly queueGroupClients: readonly string[];
}

/** How the process of a gateway is protected. */
export interface GatewaySecurity {
  readonly openAddresses: readonly OpenAddressFacts[];
  /** Settings that make an address weaker than the others, also with users. */
  readonly weaknesses: readonly { readonly url: string; readonly text: string; readonly remedy: string }[];
  readonly hasAuditLog: boolean;
  readonly nodeVersion: string;
  /** Of the broker that it is connected to. */
  readonly brokerVersion?: string | undefined;
}

/** An address that demands neither a certificate nor a secret. */
export interface OpenAddressFacts {
  readonly url: string;
  readonly isFor: "clients" | "members" | "metrics";
}

/** What the active backup agent knows. */
export interface BackupFacts {
  readonly target: string;
  readonly late: boolean;
  readonly continuous: boolean;
  /** The age of the oldest write that no backup has, in milliseconds; 0: there is none. Missing until a member has answered. */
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
  /** Why the agent has no evidence that a restore would give the cluster's writes. */
  readonly unconfirmed?: string | undefined;
  /** Says that the target has lost its backups. The agent then makes none. */
  readonly loss?: string | undefined;
  /** The last verification since the agent's start, with its time in milliseconds since 1970. */
  readonly lastVerification?: { readonly at: number; readonly hasPassed: boolean } | undefined;
  /** The ids of this cluster's history, and of those of other clusters that have backups in the same target. */
  readonly histories?: { readonly own: string; readonly foreign: readonly string[] } | undefined;
  /** The backups in the target that are corrupt, incomplete or unreadable, and the id of the newest of them. */
  readonly unusable?: { readonly count: number; readonly newest: string } | undefined;
}

/** How recent the backups are. Times are milliseconds since 1970. */
export interface BackupRecency {
  readonly last?: { readonly id: string; readonly revision: number; readonly createdAt: number } | undefined;
  readonly lastVerification?: BackupFacts["lastVerification"];
}

/** What processes tell each other for overviews, by the kind of the note. A change that isn't an addition needs a new kind. */
export interface NoteContents {
  readonly machine: MachineFacts &
    Pick<OverviewDetails, "growingPrefix"> & {
      readonly credentials: readonly CredentialFacts[];
      /** The ids of the spares, in hexadecimal. */
      readonly spares: readonly string[];
      /** By their ids, in hexadecimal. Only a leader tells them. */
      readonly standbys: Readonly<Record<string, Pick<MemberOverview, "lag">>>;
      /** By the members' ids, in hexadecimal. Only a leader knows them. */
      readonly absences: Readonly<Record<string, Absence>>;
      /** The sites that it knows, with its own, by id in hexadecimal. */
      readonly sites: Readonly<Record<string, string>>;
      /** How long each silent member has not been heard, by id in hexadecimal. */
      readonly silentMs: Readonly<Record<string, number>>;
    };
  readonly gateway: GatewayFacts &
    Described & {
      readonly activity: Activity;
      readonly clientUrls: readonly string[];
    };
  readonly fanout: Described & {
    readonly name: string;
    readonly streams: number;
    readonly natsWatchers: readonly NamedWatchers[];
    /** Only gateways of 0.4.0 read it. Without it, their overview would call this fan-out outdated. */
    readonly canBeChosen: true;
  };
  /** Each separate service leaves this small note with all members, which keep it long after the service has ended. */
  readonly presence: {
    readonly kind: Exclude<ServiceOverview["kind"], "broker">;
    readonly name: string;
    readonly clientUrls?: readonly string[];
    readonly process: ProcessFacts;
    readonly credentials: readonly CredentialFacts[];
    readonly uptimeMs: number;
    /** True in the last note of an orderly stop. */
    readonly hasStopped: boolean;
    /** Only of a backup agent. */
    readonly backups?: BackupRecency | undefined;
  };
  readonly backups: BackupFacts &
    Described & { readonly active?: AgentFacts; readonly standby?: readonly AgentFacts[] };
}

interface Described {
  readonly process: ProcessFacts;
}

interface AgentFacts {
  readonly name: string;
  readonly startedAt: number;
}
