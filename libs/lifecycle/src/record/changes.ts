// Functions that change a member record. The lifecycle's decisions use them, and so do the code that carries
// out those decisions and the simulation tests.
import { ANCESTORS_MAX, type Lineage, type RecoveryId } from "@quorate/lineage";
import type { Addresses } from "./addresses";
import type { Identity } from "./identity";
import { NONE, type MemberRecord } from "./member-record";
import { admittedIdOf } from "./membership";
import type { RecoveryIntent } from "./recovery";
import type { RetirementCause } from "./retirement";
import type { OtherSide } from "./split-brain";

/**
 * A change to the stored member record that a running member has decided on. It describes the change instead
 * of holding a whole new record, because other parts of the member write the record at the same time.
 */
export type RecordChange =
  | { readonly kind: "outlive"; readonly own: Lineage; readonly recovery: RecoveryId }
  | { readonly kind: "fence"; readonly own: Lineage; readonly otherSide: OtherSide }
  | { readonly kind: "serve-in-split-brain"; readonly clusterId: bigint; readonly otherSide: OtherSide }
  | { readonly kind: "end-split-brain" }
  | { readonly kind: "check-cancellation"; readonly predecessorUrls: readonly string[] }
  | { readonly kind: "note-successor"; readonly successor: Lineage }
  | { readonly kind: "set-addresses"; readonly addresses: Addresses }
  /**
   * The member has found a leader. That proves that the cluster lists this member. It also proves that no
   * failover proposed to this member has replaced the cluster.
   */
  | { readonly kind: "found-leader" };

export function applyChange(record: MemberRecord, change: RecordChange): MemberRecord {
  switch (change.kind) {
    case "outlive": {
      const outlivedRecoveries = [change.recovery, ...(change.own.outlived ?? [])].slice(0, ANCESTORS_MAX);
      return {
        ...record,
        lineage: { ...change.own, outlived: outlivedRecoveries },
        notedSuccessor: undefined,
      };
    }
    case "fence": {
      const { own: ownLineage, otherSide } = change;
      // This cluster stops serving, so gateways and backups must prefer the other side of the split brain.
      // But they prefer this cluster as long as its `outlived` list marks the other side's recovery as void.
      // So that entry is removed from the list.
      const outlivedRecoveries = ownLineage.outlived?.filter(
        ({ clusterId }) => clusterId !== otherSide.clusterId,
      );
      const lineage = {
        ...ownLineage,
        outlived: outlivedRecoveries?.length ? outlivedRecoveries : undefined,
      };
      const splitBrain = { state: "fenced", clusterId: ownLineage.clusterId, otherSide } as const;
      return { ...record, lineage, splitBrain, notedSuccessor: undefined };
    }
    case "serve-in-split-brain":
      return {
        ...record,
        splitBrain: { state: "serving", clusterId: change.clusterId, otherSide: change.otherSide },
      };
    case "end-split-brain":
      return { ...record, splitBrain: NONE };
    case "check-cancellation":
      return { ...record, cancellation: { state: "checking", predecessorUrls: change.predecessorUrls } };
    case "note-successor":
      return { ...record, notedSuccessor: change.successor };
    case "set-addresses":
      return withAddresses(record, change.addresses);
    case "found-leader": {
      const { recovery } = record;
      return {
        ...record,
        recovery: recovery.state === "applying" ? { ...recovery, next: "none" } : NONE,
        proposedFailovers: undefined,
      };
    }
  }
}

/** Returns the record with the given address lists replaced, and the other lists unchanged. */
export function withAddresses(record: MemberRecord, addresses: Addresses): MemberRecord {
  return { ...record, addresses: { ...record.addresses, ...addresses } };
}

/** Returns the record of a member that has created its Raft log, and may vote from now on. */
export function markActive(record: MemberRecord): MemberRecord {
  return { ...record, membership: { state: "active", admittedId: admittedIdOf(record.membership) } };
}

/**
 * Returns the record of a member that now runs in its cluster. Fields that were needed only for joining are
 * cleared.
 */
export function markRunning(
  record: MemberRecord,
  identity: Identity,
  peerUrls: readonly string[],
): MemberRecord {
  const { cancellation } = record;
  return {
    ...withAddresses(record, { own: peerUrls, rejoin: undefined }),
    identity: { ...identity, hasRun: true },
    cancellation: cancellation.state === "cancelled" ? NONE : cancellation,
  };
}

export function markRetired(record: MemberRecord, cause: RetirementCause, clusterId: bigint): MemberRecord {
  return { ...record, retirement: { ...cause, clusterId } };
}

/**
 * Returns the record with a recovery intent: the stored instruction to move the data to a new cluster id,
 * which the next startup step carries out. The previous recovery state is kept in `next`, in case the intent
 * is dropped.
 */
export function withRecoveryIntent(record: MemberRecord, recoveryIntent: RecoveryIntent): MemberRecord {
  const { recovery } = record;
  const stateAfterIntent = recovery.state === "applying" ? recovery.next : recovery.state;
  return { ...record, recovery: { state: "applying", order: recoveryIntent, next: stateAfterIntent } };
}
