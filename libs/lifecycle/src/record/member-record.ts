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
  /**
   * Whether the data are retired: intact, but barred from voting. Read this field with {@link retirementIn},
   * which checks the cluster id.
   */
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
  /**
   * The bootstrap agreement: the cluster id and the data directories on which the initial members agreed.
   * Only an initial member has it.
   */
  readonly agreement?: BootstrapAgreement | undefined;
  readonly addresses: Addresses;
  /**
   * The lineage of a successor cluster (one that a recovery created to replace this member's cluster) that
   * the running member has seen on external brokers. It is stored for the next start, which could not find
   * that cluster by probing peer URLs.
   */
  readonly notedSuccessor?: Lineage | undefined;
  /**
   * The cluster ids of site failovers that were proposed to this member. Such a failover may have created its
   * cluster already, so the next failover replaces these clusters too.
   */
  readonly proposedFailovers?: readonly bigint[] | undefined;
  readonly etcdRestore: EtcdRestore;
}

/** What a member knows about a restore with etcd's tools into its directory. */
export interface EtcdRestore {
  /**
   * Set if the restore has brought back the id of a cluster that a recovery had replaced. The operator
   * restored these data on purpose, so the member doesn't give them up to join the recovered cluster.
   */
  readonly revivedClusterId?: bigint | undefined;
  /**
   * Set if the last start wrote a marker into the restored etcd database, or found no such database. A
   * restored database without the marker was then put here after that start.
   */
  readonly isMarked?: boolean | undefined;
  /**
   * The modification time of the restored etcd database, in milliseconds. A file backup from before the
   * marker was written lacks the marker but has this time, so it isn't mistaken for a new restore.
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

// A member's data can move to another cluster id while its record stays as it is. So the next three functions
// ignore what the record says about any cluster other than `clusterId`.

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

/**
 * If this member has stopped serving (is fenced) because of a split brain, returns the other side's cluster.
 */
export function fencedBy(record: MemberRecord, clusterId: bigint | undefined): Side["otherSide"] | undefined {
  const side = splitBrainIn(record, clusterId);
  return side?.state === "fenced" ? side.otherSide : undefined;
}
