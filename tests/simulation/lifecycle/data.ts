import {
  checkTransitions,
  NO_RECORD,
  recordStatesOf,
  type Corruption,
  type DiskState,
  type RecoveryIntent,
  type MemberRecord,
} from "@quorate/lifecycle";
import type { ClusterIdentity, Lineage, LogEnd } from "@quorate/lineage";
import type { MemberId } from "@quorate/raft";
import {
  CLUSTER_VERSION_MAX,
  changeMembership,
  EMPTY_MEMBERSHIP,
  type Membership,
  type MembershipChange,
} from "@quorate/state-machine";

/** A log entry, with the state after it. */
export interface Entry {
  readonly term: number;
  readonly membership: Membership;
  readonly revision: number;
  /** The set of all puts so far, as a bit mask: each put of a seed is one bit. */
  readonly writes: bigint;
  /** When the last put was written. */
  readonly wroteAt?: number;
}

/** The log and the state of a raft-node. */
export interface NodeData {
  readonly memberId: MemberId;
  readonly clusterId: bigint;
  /** Which cluster these data really belong to. Only the checks read it. `undefined`: the log is empty. */
  origin: Origin | undefined;
  term: number;
  log: readonly Entry[];
  commit: number;
  starts: number;
  /** The last entry that was dropped from the log. The history of the keys begins there, too. */
  compacted?: number;
  /** When it last had a leader. */
  ledAt?: number;
}

/**
 * The true identity of a cluster: one bootstrap, restore, forced new cluster or recovery. Only the checks
 * know it.
 */
export interface Origin {
  readonly name: string;
  /**
   * The histories that the operator has replaced by this one with `quorate recover`. The first one is its
   * source.
   */
  replaces: readonly Origin[];
  /**
   * Set if the cluster was forced. It then replaces nothing, but what its source had replaced stays
   * abandoned.
   */
  forcedFrom?: Origin | undefined;
  /** Set once a member has run in it. */
  identity?: ClusterIdentity;
  /** Set if a recovery in place has made it. */
  inPlace?: Lineage;
  /** Clients don't write to it before this time. */
  usedFrom?: number;
  /** The acknowledged puts, as a bit mask. */
  acknowledged: bigint;
  /** The members that have voted or acknowledged an entry. */
  readonly voters: Set<MemberId>;
  /**
   * False once a member has forgotten a vote or an acknowledged entry, and nobody could know. Raft then
   * guarantees nothing.
   */
  hasRaftGuarantees: boolean;
}

/** A data directory. */
export interface Disk {
  record: MemberRecord;
  data?: NodeData | undefined;
  corruption?: Corruption | undefined;
  hasQuarantined?: boolean;
  /** The quarantined copies, as far as they can be read. */
  quarantined?: readonly Disk[];
  /** The restored data that `quorate recover` has staged. */
  stagedRestore?: Disk | undefined;
  /** The intent of a recovery in place that `quorate recover` has stored. */
  inPlaceIntent?: RecoveryIntent | undefined;
  /** What etcd's restore has left. The members of one restore share `data.origin`. */
  etcd?:
    | { readonly member: NonNullable<DiskState["etcd"]>; readonly mark: number; readonly data: NodeData }
    | undefined;
}

/** A member's directory, a backup, or quarantined data. */
export interface DataCopy {
  readonly name: string;
  readonly disk: Disk;
  readonly kind?: "backup" | "quarantined";
}

/**
 * Changes the record of a disk, and checks that the transition tables allow that.
 *
 * @param formerId The previous cluster of the disk's data, if they have just changed cluster.
 */
export function storeRecord(disk: Disk, record: MemberRecord, formerId = disk.data?.clusterId): void {
  const before = recordStatesOf(disk.record, formerId ?? disk.record.identity?.clusterId);
  const after = recordStatesOf(record, disk.data?.clusterId ?? record.identity?.clusterId);
  checkTransitions(before, after, record);
  disk.record = record;
}

export function emptyDisk(): Disk {
  return { record: NO_RECORD };
}

export function copyDisk(disk: Disk): Disk {
  return { ...disk, data: disk.data && { ...disk.data } };
}

const ENTRY_ZERO: Entry = { term: 0, membership: EMPTY_MEMBERSHIP, revision: 1, writes: 0n };

export function lastAppliedEntry({ log, commit }: NodeData): Entry {
  return log[commit - 1] ?? ENTRY_ZERO;
}

export function lastEntry({ log }: NodeData): Entry {
  return log.at(-1) ?? ENTRY_ZERO;
}

export function endOf(data: NodeData): LogEnd {
  return { term: lastEntry(data).term, index: data.log.length };
}

/** Returns the first entry of a cluster with these members, which inherits the keys of `from`. */
export function firstEntry(
  clusterId: bigint,
  members: Extract<MembershipChange, { kind: "found" }>["members"],
  from: Entry = ENTRY_ZERO,
  version = CLUSTER_VERSION_MAX,
): Entry {
  const founded = tryChangeMembership(EMPTY_MEMBERSHIP, { kind: "found", clusterId, members })!;
  return {
    ...from,
    term: 1,
    membership: tryChangeMembership(founded, { kind: "raise-version", version })!,
  };
}

/** @returns `undefined` if the state machine refuses the change. */
export function tryChangeMembership(
  membership: Membership,
  change: MembershipChange,
): Membership | undefined {
  const result = changeMembership(membership, { changeId: 0n, change });
  return result.ok ? result.membership : undefined;
}

export function includesWrites(writes: bigint, subset: bigint): boolean {
  return (writes & subset) === subset;
}
