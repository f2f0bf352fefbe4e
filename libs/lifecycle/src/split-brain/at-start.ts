// Raft is stopped at a start, so no write can arrive between the verdict and its effect. That is why only a
// starting member yields to another cluster.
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
import { verdictToChange, hasJudged, judgePredecessor, mayBeRolledBack } from "./verdicts";

/**
 * Checks for a cluster that has replaced this member's, and decides what the member does about it.
 *
 * @returns `undefined` if the member goes on with its data.
 */
export function checkSuccessorAtStart(input: StartInput, identity: Identity): Step | undefined {
  const { record } = input.directory;
  const own = lineageOf(record, identity.clusterId);
  const successors = findSuccessors(input, identity);
  if ("about" in successors) return ask(successors);
  const [successor] = successors;
  if (successor === undefined) return undefined;
  // The earlier verdict stands, so the start goes on.
  if (hasJudged(record, own, successor))
    return record.notedSuccessor === undefined ? undefined : write({ ...record, notedSuccessor: undefined });

  const { ownData } = input.responses;
  const { fork } = successor;
  const isReadForFork = ownData === "unreadable" || ownData?.fork?.index === fork?.index;
  if (ownData === undefined || !isReadForFork) return ask({ about: "ownData", fromIndex: undefined, fork });
  const data = ownData === "unreadable" || retirementIn(record, own.clusterId) ? undefined : ownData;
  const urls = successors.flatMap(({ peerUrl }) => peerUrl ?? []);
  const verdict = judgePredecessor(
    { data, isFenced: fencedBy(record, own.clusterId) !== undefined },
    successor,
  );
  switch (verdict) {
    case "follow": {
      const formerPeers = [...new Set([...(record.addresses.formerPeers ?? []), ...urls])];
      // A failover keeps its members listed. But the operator may have removed the voters of the lost site
      // since.
      const mayBeUnlisted = !successor.isFailover || data!.isLearner !== true || undefined;
      return write(
        withRecoveryIntent(record, {
          lineage: successor.lineage,
          isSource: false,
          formerPeers,
          mayBeUnlisted,
        }),
      );
    }
    case "retire":
      return write(retire(record, own, urls, findExtraWrites(successor, own, ownData)));
    case "outlive":
    case "fence":
      return write(applyChange(record, verdictToChange(verdict, own, successor)));
  }
}

/**
 * Finishes the verdict "cancel": the member goes back to the predecessor, unless its log has a client's write
 * after all.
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
  const own = lineageOf(record, clusterId);
  const retired = retire(record, own, cancellation.predecessorUrls, undefined);
  return write(
    { ...retired, cancellation: { state: "cancelled", recovery: recoveryIdOf(own) } },
    { kind: "recovery-cancelled" },
  );
}

function retire(
  record: MemberRecord,
  { clusterId }: Lineage,
  rejoin: readonly string[],
  extraWrites: ExtraWrites | undefined,
): MemberRecord {
  // Writes that an earlier cluster lacked are missing in its successor too.
  const earlier = record.retirement.state === "none" ? undefined : record.retirement.extraWrites;
  return {
    ...withAddresses(record, { rejoin }),
    retirement: { state: "replaced", clusterId, extraWrites: earlier ?? extraWrites },
  };
}

/** Returns the writes that the data may have, and the successor lacks. */
function findExtraWrites(
  successor: Successor,
  own: Lineage,
  data: QueryResponses["ownData"],
): ExtraWrites | undefined {
  if (data === "unreadable" || mayBeRolledBack(data, successor)) return describeExtraWrites(data);
  const { fork } = successor;
  const isDiverged = compareWithCluster({ lineage: own, ...data }, successor.lineage) === "diverged";
  return isDiverged ? describeExtraWrites(data, fork && fork.revision + 1) : undefined;
}
