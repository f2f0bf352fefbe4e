import { recoveryConfirmedAt } from "@quorate/lineage";
import type { RunningMember } from "../inputs";
import type { ReceivedSideReport, Observations } from "../observations";
import { splitBrainIn } from "../record";
import type { Reaction } from "./reaction";
import { judgeSuccessor } from "./verdicts";

/**
 * Returns what a running member does about a predecessor that has kept serving, or `undefined` if no
 * predecessor reports that.
 */
export function reactAsSuccessor(member: RunningMember, observations: Observations): Reaction | undefined {
  const { record, lineage: own } = member;
  const predecessor = findPredecessor(member, observations);
  if (predecessor === undefined)
    return record.splitBrain.state === "none" ? undefined : { changes: [{ kind: "end-split-brain" }] };
  const isUnused = isUnusedSinceRecovery(member) && observations.peers.areUnused;
  if (judgeSuccessor(predecessor, isUnused) === "cancel")
    return { changes: [{ kind: "check-cancellation", predecessorUrls: predecessor.urls }], restarts: true };
  const { clusterId } = own;
  const otherSide = { clusterId: predecessor.from, orderedAt: 0 };
  const isRecorded = splitBrainIn(record, clusterId)?.otherSide.clusterId === otherSide.clusterId;
  return {
    changes: isRecorded ? [] : [{ kind: "serve-in-split-brain", clusterId, otherSide }],
    conflict: { kind: "serving", where: predecessor.where },
    outgoingReport: reportToPredecessor(member, predecessor, isUnused),
  };
}

/** Whether a recovery has made the member's cluster, and the member knows of no client's write since. */
export function isUnusedSinceRecovery({ writes, record }: Pick<RunningMember, "writes" | "record">): boolean {
  return writes.isUnused && record.cancellation.state !== "ruled-out";
}

/**
 * Returns the current report of a predecessor. A report about an earlier recovery intent is out of date:
 * `quorate recover --keep` has given those writes up since.
 */
function findPredecessor(
  { lineage }: RunningMember,
  { reports }: Observations,
): ReceivedSideReport | undefined {
  if (lineage.ancestors.length === 0) return undefined;
  const current = reports.filter(
    (report) => report.state !== "used" && report.orderedAt >= recoveryConfirmedAt(lineage),
  );
  return current.find(({ state }) => state === "outlived") ?? current[0];
}

/**
 * Returns the report "used", which fences the predecessor. It also tells peers that have joined later, and
 * get no report from the predecessor, that they may stay ready.
 */
function reportToPredecessor(
  { lineage }: RunningMember,
  predecessor: ReceivedSideReport,
  isUnused: boolean,
): Reaction["outgoingReport"] {
  const report = { state: "used", from: lineage.clusterId, about: predecessor.from, orderedAt: 0 } as const;
  if (!isUnused) return { report, urls: predecessor.urls };
  // An unused cluster must not fence its predecessor. So it puts the response only into its leader notices,
  // for its peers. Even that is left out if the predecessor gets those notices too, or still serves.
  const notifiesPeers = predecessor.state !== "outlived" && !predecessor.readsNotices;
  return notifiesPeers ? { report, urls: [] } : undefined;
}
