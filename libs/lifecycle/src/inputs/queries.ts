import type { ClusterIdentity, LogEnd } from "@quorate/lineage";
import type { MemberRole } from "@quorate/quorum";
import type { Voter } from "../record";
import type { AdmissionRequest, AdmissionVerdict } from "./admission";
import type { Corruption } from "./disk-state";
import type {
  QueriedInitialMember,
  BrokerName,
  PeerServerInfo,
  ServerInfoFailure,
  PeerLeaderNotice,
  SideReport,
} from "./messages";

/**
 * A request for information from the lifecycle's decision logic to its host, the code that does the disk and
 * network I/O. Each query costs time, so it is made only when a decision needs the response. `about` names
 * the field of {@link QueryResponses} that receives the response.
 */
export type HostQuery =
  | {
      readonly about: "serverInfos";
      readonly urls: readonly string[];
      readonly purpose: ProbePurpose;
      /**
       * The URLs whose probes get a longer timeout, because a slow broker there must not be mistaken for an
       * absent one.
       */
      readonly urlsWithLongTimeout?: readonly string[];
    }
  | { readonly about: "callers" | "notices" | "members" | "voters" | "log" | "backups" | "initialBackup" }
  | { readonly about: "storedPeerUrls"; readonly self: bigint }
  /**
   * Asks the running members for their member lists. The members in `requiredIds` are queried in any case.
   */
  | { readonly about: "reports"; readonly requiredIds?: readonly bigint[] }
  | { readonly about: "initialMembers"; readonly self: bigint }
  /**
   * Asks the leader to add this member to the cluster. A dry run changes nothing, and is granted if the real
   * request would be granted now.
   */
  | {
      readonly about: "admission" | "dryRun";
      readonly leader: PeerLeaderNotice;
      readonly request: AdmissionRequest;
    }
  | {
      readonly about: "runHistory";
      readonly self: bigint;
      readonly peerIds: readonly bigint[];
      readonly clusterIdentity: ClusterIdentity;
    }
  /**
   * Reads this member's own data. `fork` is the last log entry of this cluster that a recovery has carried
   * over into a new cluster.
   */
  | { readonly about: "ownData"; readonly fromIndex: number | undefined; readonly fork?: LogEnd | undefined }
  | { readonly about: "diskSpace"; readonly part: Corruption["part"] };

/**
 * Why peer URLs are probed for their server info (NATS `INFO`). The purpose decides how long the probe waits.
 * - "check": waits only briefly.
 * - "start": like "check", but also probes this member's own addresses, at which this process doesn't listen
 *   yet.
 * - "find": waits for all addresses.
 * - "join": waits until the first member responds.
 */
export type ProbePurpose = "start" | "check" | "find" | "join";

/** The host's response to each kind of {@link HostQuery}. */
export interface QueryResponses {
  readonly serverInfos: readonly (PeerServerInfo | ServerInfoFailure)[];
  /** The brokers that have dialed this process lately, and are not connected to it. */
  readonly callers: readonly BrokerName[];
  /**
   * The split-brain reports that members of other clusters have sent in their connection attempts. The host
   * returns them together with `callers`.
   */
  readonly sideReports: readonly SideReport[];
  readonly initialMembers: readonly QueriedInitialMember[];
  /** The leader notices of all members that run on the same brokers, of whatever cluster. */
  readonly notices: readonly PeerLeaderNotice[];
  /** The member list, as a majority confirms it. */
  readonly members: MemberList | "unconfirmed";
  /** The member list as each running member has applied it. */
  readonly reports: readonly MemberReport[];
  /**
   * Whether this member has run before, according to its peers. "has-founded" means that the replicated
   * member list shows no start of it, but the bootstrap agreement lists a data directory for it. "unknown"
   * means that no queried peer lists this member.
   */
  readonly runHistory: "has-run" | "has-founded" | "never-ran" | "unknown";
  readonly admission: AdmissionVerdict & { readonly requestedId: bigint };
  readonly dryRun: AdmissionVerdict;
  readonly ownData: OwnData | "unreadable";
  /**
   * The ids in this member's Raft log, and the log's last entry. Reading them costs much less than `ownData`.
   * `readAt` is the time of the reading, in milliseconds since 1970.
   */
  readonly log:
    | {
        readonly memberId: bigint;
        readonly cluster: string;
        readonly clusterId: bigint;
        readonly last: LogEnd;
        readonly readAt: number;
      }
    | "unreadable";
  /** This member's peer URLs in the member list of its own data. None if the data can't be read. */
  readonly storedPeerUrls: readonly string[];
  /** The voters as this member's own data list them. None if the data can't be read. */
  readonly voters: readonly Voter[];
  /**
   * Whether the disk has room to keep the old data aside and fetch the data again. If not, `problem` says
   * why.
   */
  readonly diskSpace: { readonly problem: string | undefined };
  /** What `--backup-target` has under the name of this cluster. */
  readonly backups: ListedBackups | { readonly kind: "unreadable"; readonly problem: string };
  /**
   * The result of checking `--initial-backup`. The result is "allowed" if the backup's store has no later
   * backups, except those that the operator has chosen to ignore.
   */
  readonly initialBackup: "allowed" | OldInitialBackup;
}

/**
 * Describes an `--initial-backup` that is not, or may not be, the cluster's newest backup. If the newest
 * backup is known, `newest` is its id. Otherwise `doubt` explains why the newest backup can't be determined.
 */
export interface OldInitialBackup {
  readonly kind: "old-initial-backup";
  readonly backupId: string;
  readonly last: NonNullable<ListedBackups["last"]>;
  readonly newest?: string;
  readonly doubt?: string;
}

/** The result of listing the backup target. Times are in milliseconds since 1970. */
export interface ListedBackups {
  readonly kind: "listed";
  /** The latest backup, whether it can be restored or not. `undefined`: there is none. */
  readonly last: { readonly id: string; readonly time: number; readonly timeText: string } | undefined;
  readonly listedAt: number;
}

/** An entry of the member list. */
export interface ListedMember {
  readonly id: bigint;
  readonly name?: string;
  readonly peerUrls: readonly string[];
  /**
   * The member's client URLs. A member publishes them at its first start, so an empty list means that it has
   * never run.
   */
  readonly clientUrls: readonly string[];
  readonly role: MemberRole;
}

export interface MemberList {
  readonly clusterId: bigint;
  readonly members: readonly ListedMember[];
}

/** The member list as one running member has applied it. */
export interface MemberReport extends MemberList {
  readonly memberId: bigint;
  readonly appliedIndex: number;
}

/**
 * A summary of a stopped member's data, as they would be with every log entry applied. Times are in
 * milliseconds since 1970.
 */
export interface OwnData {
  readonly last: LogEnd;
  readonly committed: LogEnd;
  readonly revision: number;
  /** The first revision that may have been written by a log entry at or after the query's `fromIndex`. */
  readonly fromRevision: number | undefined;
  /** The last time at which the member saw an election or a write. */
  readonly lastSawLeaderAt?: number | undefined;
  /** Whether the member is a learner, both at `committed` and at the end of its log. */
  readonly isLearner?: boolean | undefined;
  /** Set if a recovery created the member's cluster, and the log has no client write since that recovery. */
  readonly isUnused?: boolean | undefined;
  /**
   * The `fork` of the query: the log entry at which a recovered cluster branched off from this member's
   * cluster.
   */
  readonly fork?: LogEnd | undefined;
  /** Set if this member's log certainly lacks the entry `fork`, at which a recovered cluster branched off. */
  readonly lacksFork?: boolean | undefined;
  /**
   * The latest possible time of the last client write after the log entry `fork`. `undefined` if the log has
   * no client write after that entry.
   */
  readonly lastWriteAt?: number | undefined;
}
