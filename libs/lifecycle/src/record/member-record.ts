/**
 * What a data directory says about its member.
 *
 * The record has five state machines, each in a file of its own. They are independent: a member that follows
 * one recovery may at the same time be retired by the next, or be a side of a split brain. The rest of the
 * record is plain data without states.
 *
 * The record is stored as it is, so its field names are a format: see `RECORD` in libs/member-directory.
 */
import type { Lineage } from "@quorate/lineage";
import type { Addresses } from "./addresses";
import type { Cancellation } from "./cancellation";
import type { BootstrapAgreement, Identity } from "./identity";
import type { Membership } from "./membership";
import type { Recovery } from "./recovery";
import type { Retired, Retirement } from "./retirement";
import type { Side, SplitBrain } from "./split-brain";

export interface MemberRecord {
  readonly membership: Membership;
  /** Whether the data may still vote. Read it with {@link retirementIn}, which checks the cluster id. */
  readonly retirement: Retirement;
  readonly recovery: Recovery;
  readonly cancellation: Cancellation;
  /**
   * Whether the member is in a split brain. Read it with {@link splitBrainIn}, which checks the cluster id.
   */
  readonly splitBrain: SplitBrain;

  /**
   * A random id of this data directory, generated at the first start. It may be missing, as after a restore.
   */
  readonly directoryId?: string | undefined;
  /** The member's name and ids. `undefined` until the bootstrap or the cluster has assigned them. */
  readonly identity?: Identity | undefined;
  /**
   * The identity and ancestry of the member's cluster. Read it with {@link lineageOf}, which checks the
   * cluster id.
   */
  readonly lineage?: Lineage | undefined;
  /** The bootstrap agreement. Only an initial member has one. */
  readonly agreement?: BootstrapAgreement | undefined;
  readonly addresses: Addresses;
  /**
   * A successor that the running member has detected on shared brokers. It is stored because the next start
   * could not find it by an address.
   */
  readonly notedSuccessor?: Lineage | undefined;
  /**
   * The cluster ids of failovers that were proposed to this member, and may have begun. The next failover
   * replaces them too.
   */
  readonly proposedFailovers?: readonly bigint[] | undefined;
  readonly etcdRestore: EtcdRestore;
}

/** What a member knows about a restore with etcd's tools into its directory. */
export interface EtcdRestore {
  /**
   * Set if the restore has brought back a cluster id that a recovery had replaced. These data are here on
   * purpose, and don't yield to that recovery.
   */
  readonly revivedClusterId?: bigint | undefined;
  /**
   * Set if the last start put a marker on the restored database, if the directory had one. A database without
   * the marker then arrived later.
   */
  readonly isMarked?: boolean | undefined;
  /**
   * When that database was written, in milliseconds. A backup from before the marker has the same time, and
   * is no new restore.
   */
  readonly writtenAt?: number | undefined;
}

export const NONE = { state: "none" } as const;

/** The record of an empty directory. */
export const NO_RECORD: MemberRecord = {
  membership: { state: "blank" },
  retirement: NONE,
  recovery: NONE,
  cancellation: NONE,
  splitBrain: NONE,
  addresses: {},
  etcdRestore: {},
};

/** The record of a directory that a restore has filled, before its identity and lineage are added. */
export const ACTIVE_RECORD: MemberRecord = { ...NO_RECORD, membership: { state: "active" } };

// Data can move to another cluster while the record stays. So the next three functions ignore what the record
// says about any other cluster.

export function lineageOf({ lineage }: MemberRecord, clusterId: bigint): Lineage {
  return lineage?.clusterId === clusterId ? lineage : { clusterId, ancestors: [] };
}

export function retirementIn(
  { retirement }: MemberRecord,
  clusterId: bigint | undefined,
): Retired | undefined {
  return retirement.state !== "none" && retirement.clusterId === clusterId ? retirement : undefined;
}

export function splitBrainIn({ splitBrain }: MemberRecord, clusterId: bigint | undefined): Side | undefined {
  return splitBrain.state !== "none" && splitBrain.clusterId === clusterId ? splitBrain : undefined;
}

/** Returns the other side, if this member is fenced by a split brain. */
export function fencedBy(record: MemberRecord, clusterId: bigint | undefined): Side["otherSide"] | undefined {
  const side = splitBrainIn(record, clusterId);
  return side?.state === "fenced" ? side.otherSide : undefined;
}
