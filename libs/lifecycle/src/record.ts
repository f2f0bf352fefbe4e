import type { Ancestor, Fork, Lineage, RecoveryId } from "./lineage";
import type { KeptWrites } from "./advice/remedy";

/** What a data directory says about its member. */
export interface MemberRecord {
  /** Drawn at the first start. Directories of a restore and of the oldest builds have none. */
  readonly directoryId?: string | undefined;
  /** Whether the member may have voted with this directory. Before that its log is empty, and no other member relies on it. */
  readonly hasBegun: boolean;
  /** `undefined`: the founders or the cluster have not said yet who this member is. */
  readonly identity?: Identity | undefined;
  /** Counts only for its own cluster id: see {@link lineageOf}. */
  readonly lineage?: Lineage | undefined;
  /** Only for a founder. */
  readonly agreement?: Agreement | undefined;
  /** The id under which this directory has asked to join. It is stored before the first request, and overrides `--member-id`. */
  readonly admission?: { readonly memberId: bigint; readonly isGranted: boolean } | undefined;
  /** Set once the member must never vote with these data again. */
  readonly retirement?: Retirement | undefined;
  /** Peer URLs of a recovered cluster that this member shall join, whatever its flags say. */
  readonly rejoin?: readonly string[] | undefined;
  /** The peer URLs of the cluster that a recovery has replaced. A claim is answered there, even if the operator has removed those members. */
  readonly predecessorPeers?: readonly string[] | undefined;
  /** The recovery that was cancelled, while this member goes back to the former cluster. Brokers of that recovery don't attract it. */
  readonly cancelled?: RecoveryId | undefined;
  /**
   * The id of this member's cluster, if it was restored on purpose although a recovery has replaced a cluster with that id. Neither of
   * them stops the other. Earlier builds also set this in a split brain.
   */
  readonly rivalId?: bigint | undefined;
  /** This member's own peer URLs at its last start. A copy of the folder on another machine looks for its original there. */
  readonly peerUrls?: readonly string[] | undefined;
  /** Peer URLs of members from before a recovery. The broker keeps calling them, so that none of them begins an empty cluster. */
  readonly formerPeers?: readonly string[] | undefined;
  /** The last start has marked a restored database of etcd, if the folder had one. So one without a mark has come since. */
  readonly marksRestores?: boolean | undefined;
  /** When that database was written, in milliseconds. A backup from before the mark has the same time, and is no new restore. */
  readonly restoredAt?: number | undefined;
  /** Addresses that this member or others have left. If these data are a copy, their original may run there: see `moves.ts`. */
  readonly vacated?: readonly Vacated[] | undefined;
  /** The cluster that this member has left by `--force-new-cluster`, under the same name. A majority of its voters may still serve. */
  readonly forcedFrom?: { readonly clusterId: bigint; readonly voters: readonly Voter[] } | undefined;
  /** An order that an earlier build has stored at the source of a failover. The next start turns it into a succession. */
  readonly failoverOrder?: FailoverOrder | undefined;
  /** The ids of clusters that were proposed to this member in a failover, and may have begun. The next failover replaces them too. */
  readonly proposals?: readonly bigint[] | undefined;
  /** A cluster that has replaced this one. Shared brokers don't greet, so the running member notes it for its next start. */
  readonly successor?: Lineage | undefined;
  /** Set while the data are made those of the cluster after a recovery. See `succession.ts`. */
  readonly succession?: Succession | undefined;
  /** This member has followed a recovery with its data, and must still ask the leader for its place. */
  readonly mayBeUnlisted?: boolean | undefined;
  /** The former cluster has served on, at these peer URLs. The next start checks whether this member may go back. See `meeting.ts`. */
  readonly outlivedBy?: readonly string[] | undefined;
  /** That check has found a client's write in the log, which the state may not show yet. */
  readonly isUsed?: boolean | undefined;
  readonly split?: Split | undefined;
}

export interface FailoverOrder extends RecoveryId {
  /** The end of its log at that time, and the revision that it had applied. */
  readonly held: Fork;
  /** See `proposals`. */
  readonly abandoned?: readonly bigint[] | undefined;
}

export interface Succession {
  readonly lineage: Lineage;
  /** The source writes the recovery into its log. The others get that entry from it. */
  readonly isSource: boolean;
  /** The sites that vote afterwards. Default: the voters stay. */
  readonly sites?: readonly string[] | undefined;
  /** The source's addresses. Default: those in the list of members. */
  readonly peerUrls?: readonly string[] | undefined;
  readonly formerPeers?: readonly string[] | undefined;
  readonly mayBeUnlisted?: boolean | undefined;
}

/** A split brain: this member's cluster and another one each have writes that the other lacks. */
export interface Split {
  /** This member's cluster. */
  readonly clusterId: bigint;
  readonly rival: RecoveryId & Pick<Ancestor, "nextRevision">;
  /** This side has stopped serving: its Raft stands still, until `quorate recover --keep` has chosen a side. */
  readonly isHeld: boolean;
}

export interface Vacated {
  readonly memberId: bigint;
  readonly url: string;
}

export interface Voter {
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/** The record of a directory that has none. */
export const NO_RECORD: MemberRecord = { hasBegun: false };

export interface Identity {
  readonly name: string;
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /** The name of the cluster. */
  readonly cluster: string;
  /** Decides how the first start creates the data. */
  readonly origin: "founder" | "joined";
  /** Whether a member has run in this folder. From then on, missing data are lost data. */
  readonly hasRun: boolean;
  /** The last known peer URLs of the other members. */
  readonly peers: readonly string[];
  /** The last start had `--force-new-cluster`, with this token. `clusterId` equals the member's own once the flag has done its work. */
  readonly forced?: { readonly clusterId: bigint; readonly token?: string | undefined } | undefined;
}

/** The agreement of the founders before the cluster began. */
export interface Agreement {
  readonly clusterId: bigint;
  /** The data directory of each founder, by member id. A founder with another directory has lost its disk since then. */
  readonly directories: ReadonlyMap<bigint, string>;
  /** A founder had `--initial-backup`, so none may begin without data. */
  readonly hasInitialBackup?: boolean | undefined;
}

/** Why undamaged data must not be used any more. */
export interface Retirement {
  /**
   * - "rolled-back": another member knows a later start, so this disk has forgotten votes and entries.
   * - "diverged": the leader lacks entries that this member knows to be committed.
   * - "removed": healing has given its place to another member while it was away.
   * - "replaced": `quorate recover` or a failover has made another cluster.
   */
  readonly cause: "rolled-back" | "diverged" | "removed" | "replaced";
  /** The cluster in which the data are retired. The retirement doesn't hold in another cluster that `--force-new-cluster` makes of them. */
  readonly clusterId: bigint;
  /** For "diverged": the first entry that the leader lacks, if it is known. */
  readonly fromIndex?: number | undefined;
  /** Set if the data have writes that the cluster lacks. This note moves with the data when they are set aside. */
  readonly kept?: Omit<KeptWrites, "path"> | undefined;
}

/** Returns the lineage of a member of this cluster. What the record says about another cluster is left over from other data. */
export function lineageOf({ lineage }: MemberRecord, clusterId: bigint): Lineage {
  return lineage?.clusterId === clusterId ? lineage : { clusterId, ancestors: [] };
}

export function splitOf({ split }: MemberRecord, clusterId: bigint): Split | undefined {
  return split?.clusterId === clusterId ? split : undefined;
}
