/**
 * What a data directory says about its member.
 *
 * The record has five state machines, each in a file of its own. They are independent: a member that follows
 * one recovery may at the same time be retired by the next, or be a side of a split brain. The rest of the
 * record is plain data without states.
 *
 * The record is stored as it is, so its field names are a format: see `MEMBER_RECORD_SCHEMA` in
 * libs/member-directory.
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
  /** How far this directory has come in becoming a member of a cluster. */
  readonly membership: Membership;
  /**
   * Whether the data are retired: intact, but barred from voting. Read this field with {@link retirementIn},
   * which checks the cluster id.
   */
  readonly retirement: Retirement;
  /** How far the member has come in switching its data to a cluster that a recovery created. */
  readonly recovery: Recovery;
  /** How far the member has come in cancelling a recovery and returning to the former cluster. */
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
   * The lineage of a successor cluster: one that a recovery created to replace this member's cluster. A
   * running member stores it when it sees that cluster on external brokers. The next start needs it, because
   * with external brokers it can't find that cluster by probing peer URLs.
   */
  readonly notedSuccessor?: Lineage | undefined;
  /**
   * For each site failover that was proposed to this member, the id of the cluster that it would create. Such
   * a cluster may exist already, so the next failover replaces these clusters too.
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
   * Set if every restored etcd database that was here at the last start has Quorate's restore marker. A
   * restored database without the marker is then known to have been put here after that start.
   */
  readonly isMarked?: boolean | undefined;
  /**
   * The modification time of the restored etcd database, in milliseconds. It identifies a file-level backup
   * of that database that was made before Quorate wrote its restore marker. Without this time, such a copy
   * would be mistaken for a new restore.
   */
  readonly writtenAt?: number | undefined;
}

/** The initial state of the member record's state machines, except `membership`. */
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
