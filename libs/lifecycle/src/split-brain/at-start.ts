// The split-brain decisions of a starting member. A member leaves its cluster for another one only at
// startup. Raft is stopped then, so no write can arrive between the decision and the switch.
import { compareWithCluster, recoveryIdOf, type Lineage } from "@quorate/lineage";
import type { QueryResponses, StartInput } from "../inputs";
import { findSuccessors, type Successor } from "../observations";
import { describeExtraWrites } from "../quarantine";
import {
  applyChange,
  fencedBy,
  lineageOf,
  withRecoveryIntent,
  retirementIn,
  withAddresses,
  type ExtraWrites,
  type Identity,
  type MemberRecord,
} from "../record";
import { ask, write, type Step } from "../step";
import { verdictToChange, hasDecidedOnRecovery, judgePredecessor, mayBeRolledBack } from "./verdicts";

/**
 * Checks whether a recovery has created a successor cluster to replace this member's cluster, and decides
 * what the member does about it.
 *
 * @returns `undefined` if the member goes on with its data.
 */
export function checkSuccessorAtStart(startInput: StartInput, identity: Identity): Step | undefined {
  const { record } = startInput.directory;
  const ownLineage = lineageOf(record, identity.clusterId);
  const successorMembersOrQuery = findSuccessors(startInput, identity);
  if ("about" in successorMembersOrQuery) return ask(successorMembersOrQuery);
  const [successorMember] = successorMembersOrQuery;
  if (successorMember === undefined) return undefined;
  // The member has already decided how to react to this recovery. That decision stands, so the start
  // continues.
  if (hasDecidedOnRecovery(record, ownLineage, successorMember))
    return record.notedSuccessor === undefined ? undefined : write({ ...record, notedSuccessor: undefined });

  const { ownData } = startInput.responses;
  const { fork } = successorMember;
  const isOwnDataReadForThisBranchPoint = ownData === "unreadable" || ownData?.fork?.index === fork?.index;
  if (ownData === undefined || !isOwnDataReadForThisBranchPoint)
    return ask({ about: "ownData", fromIndex: undefined, fork });
  const usableData =
    ownData === "unreadable" || retirementIn(record, ownLineage.clusterId) ? undefined : ownData;
  const successorUrls = successorMembersOrQuery.flatMap(({ peerUrl }) => peerUrl ?? []);
  const verdict = judgePredecessor(
    { data: usableData, isFenced: fencedBy(record, ownLineage.clusterId) !== undefined },
    successorMember,
  );
  switch (verdict) {
    case "follow": {
      const formerPeers = [...new Set([...(record.addresses.formerPeers ?? []), ...successorUrls])];
      // After a failover, the new cluster's member list starts with all former members. But the operator may
      // since have removed the voters of the lost site. So only a learner can be sure that it is still
      // listed.
      const mayBeUnlisted = !successorMember.isFailover || usableData!.isLearner !== true || undefined;
      return write(
        withRecoveryIntent(record, {
          lineage: successorMember.lineage,
          isSource: false,
          formerPeers,
          mayBeUnlisted,
        }),
      );
    }
    case "retire":
      return write(
        retire(record, ownLineage, successorUrls, findExtraWrites(successorMember, ownLineage, ownData)),
      );
    case "outlive":
    case "fence":
      return write(applyChange(record, verdictToChange(verdict, ownLineage, successorMember)));
  }
}

/**
 * Finishes cancelling a recovery. A running member decides to cancel and then restarts, so this runs at that
 * next start. The member returns to the former cluster, unless its log turns out to contain a client write.
 */
export function checkCancellation(
  { directory: { record }, responses }: StartInput,
  { clusterId }: Identity,
): Step | undefined {
  const { cancellation } = record;
  const { ownData } = responses;
  if (cancellation.state !== "checking") return undefined;
  if (ownData === undefined) return ask({ about: "ownData", fromIndex: undefined });
  if (ownData === "unreadable" || !ownData.isUnused)
    return write({ ...record, cancellation: { state: "ruled-out" } });
  const ownLineage = lineageOf(record, clusterId);
  const retiredRecord = retire(record, ownLineage, cancellation.predecessorUrls, undefined);
  return write(
    { ...retiredRecord, cancellation: { state: "cancelled", recovery: recoveryIdOf(ownLineage) } },
    { kind: "recovery-cancelled" },
  );
}

function retire(
  record: MemberRecord,
  { clusterId }: Lineage,
  rejoinUrls: readonly string[],
  extraWrites: ExtraWrites | undefined,
): MemberRecord {
  // The data may already be known to have writes that their own cluster lacks. That range of revisions is
  // then kept, because a cluster that was recovered from their own cluster lacks those writes too.
  const earlierExtraWrites = record.retirement.state === "none" ? undefined : record.retirement.extraWrites;
  return {
    ...withAddresses(record, { rejoin: rejoinUrls }),
    retirement: { state: "replaced", clusterId, extraWrites: earlierExtraWrites ?? extraWrites },
  };
}

/**
 * Returns the range of revisions that may exist only in this member's data, and not in the successor cluster
 * (the one that a recovery created).
 */
function findExtraWrites(
  successor: Successor,
  ownLineage: Lineage,
  data: QueryResponses["ownData"],
): ExtraWrites | undefined {
  if (data === "unreadable" || mayBeRolledBack(data, successor)) return describeExtraWrites(data);
  const { fork } = successor;
  const isDiverged = compareWithCluster({ lineage: ownLineage, ...data }, successor.lineage) === "diverged";
  return isDiverged ? describeExtraWrites(data, fork && fork.revision + 1) : undefined;
}
