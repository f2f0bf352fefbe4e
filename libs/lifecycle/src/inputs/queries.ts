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
   * Asks the running members for their member lists. The members in `requiredIds` are asked even if they are
   * not known to be running.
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
   * Reads a summary of this member's own data. `fork` is the log entry at which a recovery branched a new
   * cluster off from this member's cluster.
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
   * The split-brain reports of other clusters. Members of those clusters include them when they try to
   * connect to this process. There is no query for this field: the host fills it when it answers the query
   * `callers`.
   */
  readonly sideReports: readonly SideReport[];
  readonly initialMembers: readonly QueriedInitialMember[];
  /**
   * The leader notices (announcements of term and leader) of all members that run on the same brokers,
   * whichever cluster they belong to.
   */
  readonly notices: readonly PeerLeaderNotice[];
  /**
   * The member list, read with the confirmation of a majority. "unconfirmed" if no majority has confirmed it.
   */
  readonly members: MemberList | "unconfirmed";
  /** The member list as each running member has applied it. */
  readonly reports: readonly MemberReport[];
  /**
   * Whether this member has run before, according to its peers.
   * - "has-founded": the member list shows no start of this member, but the member took part in the bootstrap
   *   with some data directory.
   * - "unknown": no queried peer lists this member.
   */
  readonly runHistory: "has-run" | "has-founded" | "never-ran" | "unknown";
  /** The leader's response to the request to join, with the member id that the request asked for. */
  readonly admission: AdmissionVerdict & { readonly requestedId: bigint };
  /** What the leader would respond to a request to join. */
  readonly dryRun: AdmissionVerdict;
  readonly ownData: OwnData | "unreadable";
  /**
   * The member id and the cluster id that this member's Raft log records, and the log's last entry. This
   * query costs much less than the query `ownData`. `readAt` is when the log was read, in milliseconds since 1970.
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
   * The result of checking that `--initial-backup` is the newest backup. The result is "allowed" if the place
   * that stores the backup has no later backups. Backups that the operator has chosen to ignore don't count.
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
  /** The latest backup that was found, whether it can be restored or not. */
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
  /** The last entry of the member's log. */
  readonly last: LogEnd;
  /** The last entry that the member knows to be committed. */
  readonly committed: LogEnd;
  readonly revision: number;
  /**
   * The first revision that the log entries from index `fromIndex` on may have written. `fromIndex` is a
   * parameter of the query.
   */
  readonly fromRevision: number | undefined;
  /** The last time at which the member saw an election or a write. */
  readonly lastSawLeaderAt?: number | undefined;
  /**
   * Whether the member is a learner both in the committed membership and in the membership at the end of its
   * log.
   */
  readonly isLearner?: boolean | undefined;
  /** Set if a recovery created the member's cluster, and the log has no client write since that recovery. */
  readonly isUnused?: boolean | undefined;
  /**
   * The log entry at which a recovered cluster branched off from this member's cluster. It is copied from the
   * query.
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
