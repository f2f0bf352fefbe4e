import type { Lineage, Fork } from "./lineage";
import type { KeptWrites } from "./remedy";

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
  /**
   * The id of this member's cluster, if that cluster has gone on although `quorate recover` has replaced it. Both clusters may then have
   * writes that the other lacks, so only a person may end one of them.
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
  /** A failover has chosen this member as its source. The next start begins it, or drops it. */
  readonly failoverOrder?: FailoverOrder | undefined;
  /** A cluster that has failed over from this one. Shared brokers don't greet, so the running member notes it for its next start. */
  readonly successor?: Lineage | undefined;
  /** Set while the data are made those of the cluster after a failover. See `failover.ts`. */
  readonly succession?: Succession | undefined;
}

export interface FailoverOrder {
  /** The new one. */
  readonly clusterId: bigint;
  /** In milliseconds since 1970. */
  readonly orderedAt: number;
  /** The end of its log at that time, and the revision that it had applied. */
  readonly held: Fork;
  /** The clusters of earlier orders whose source fell silent. If one of them has begun and returns, it must give way. The newest comes first. */
  readonly abandoned?: readonly bigint[] | undefined;
}

export interface Succession {
  readonly lineage: Lineage;
  /** The source writes the failover into its log. The others get that entry from it. */
  readonly isSource: boolean;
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

/** Derives a cluster's mark from its founders' random directory ids, by FNV-1a. So all founders get the same mark without a vote. */
export function lineageMarkOf(directories: Agreement["directories"]): number {
  let hash = 0x811c9dc5;
  for (const character of [...directories.values()].sort().join())
    hash = Math.imul(hash ^ character.charCodeAt(0), 0x01000193);
  return hash >>> 0 || 1;
}
