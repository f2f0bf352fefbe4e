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
 * A query that a decision makes of its host. Each costs time, so it is made only when a decision needs the
 * response. `about` names the field of {@link QueryResponses} that takes the response.
 */
export type HostQuery =
  | {
      readonly about: "serverInfos";
      readonly urls: readonly string[];
      readonly purpose: ProbePurpose;
      /**
       * The URLs for which the probe must wait, because a slow broker there must not be taken for an absent
       * one.
       */
      readonly waitsFor?: readonly string[];
    }
  | { readonly about: "callers" | "notices" | "members" | "voters" | "log" | "backups" | "initialBackup" }
  | { readonly about: "storedPeerUrls"; readonly self: bigint }
  /** `requiredIds` are the members to query in any case. */
  | { readonly about: "reports"; readonly requiredIds?: readonly bigint[] }
  | { readonly about: "initialMembers"; readonly self: bigint }
  /**
   * Asks the leader for admission. A dry run changes nothing, and is granted if the member would be admitted
   * now.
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
  /** `fork` is the log entry at which a successor has branched off this cluster. */
  | { readonly about: "ownData"; readonly fromIndex: number | undefined; readonly fork?: LogEnd | undefined }
  | { readonly about: "diskSpace"; readonly part: Corruption["part"] };

/**
 * Why peer URLs are probed for their server info, which decides how long the probe waits. "check" doesn't
 * wait long. "find" waits for all addresses, and "join" for the first member. "start" is a check that also
 * probes this member's own addresses, at which this process doesn't listen yet.
 */
export type ProbePurpose = "start" | "check" | "find" | "join";

/** The host's response to each kind of {@link HostQuery}. */
export interface QueryResponses {
  readonly serverInfos: readonly (PeerServerInfo | ServerInfoFailure)[];
  /** The brokers that have dialed this process lately, and are not connected to it. */
  readonly callers: readonly BrokerName[];
  /**
   * What members of other clusters have reported in those connection attempts. It arrives together with
   * `callers`.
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
   * Whether this member has run before. "has-founded" means that the log doesn't say so, but the bootstrap
   * agreement names a directory of this member. "unknown" means that no queried member lists it.
   */
  readonly runHistory: "has-run" | "has-founded" | "never-ran" | "unknown";
  readonly admission: AdmissionVerdict & { readonly requestedId: bigint };
  readonly dryRun: AdmissionVerdict;
  readonly ownData: OwnData | "unreadable";
  /**
   * The owner and the end of this member's log, which costs much less than `ownData`. `readAt` is in
   * milliseconds since 1970.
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
  /** Whether there is disk space for a quarantine and a new copy of the data. If not, `problem` says why. */
  readonly diskSpace: { readonly problem: string | undefined };
  /** What `--backup-target` has under the name of this cluster. */
  readonly backups: ListedBackups | { readonly kind: "unreadable"; readonly problem: string };
  /**
   * The result of checking `--initial-backup`. It is "allowed" if its store has no later backups, except
   * those that the operator has chosen to ignore.
   */
  readonly initialBackup: "allowed" | OldInitialBackup;
}

/**
 * An `--initial-backup` that is not, or may not be, the newest state. Either `newest` is the id of the newest
 * backup, or `doubt` says why the backups don't show which that is.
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
  /** A member publishes its client URLs at its first start. So a member that has some has run. */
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
 * The data of a stopped member, with every entry of its log applied. Times are in milliseconds since 1970.
 */
export interface OwnData {
  readonly last: LogEnd;
  readonly committed: LogEnd;
  readonly revision: number;
  /** The first revision that the entries from the query's `fromIndex` on may have written. */
  readonly fromRevision: number | undefined;
  /** The last time at which the member saw an election or a write. */
  readonly lastSawLeaderAt?: number | undefined;
  /** Whether the member is a learner, both at `committed` and at the end of its log. */
  readonly isLearner?: boolean | undefined;
  /** Set if a recovery has made the member's cluster, and the log has no client write since. */
  readonly isUnused?: boolean | undefined;
  /** The fork that the query named. */
  readonly fork?: LogEnd | undefined;
  /** Set if the log certainly lacks the entry at `fork`. */
  readonly lacksFork?: boolean | undefined;
  /**
   * An upper bound for the time of the last client write after `fork`. `undefined` if the log has no such
   * write.
   */
  readonly lastWriteAt?: number | undefined;
}
