import { recoveryConfirmedAt } from "@quorate/lineage";
import type { RunningMember } from "../inputs";
import type { ReceivedSideReport, Observations } from "../observations";
import { splitBrainIn } from "../record";
import type { Reaction } from "./reaction";
import { judgeSuccessor } from "./verdicts";

/**
 * Decides what a member of a recovered cluster does if the predecessor cluster has kept serving. The
 * predecessor is the cluster that the recovery was meant to replace. Returns `undefined` if no predecessor
 * reports that it has kept serving.
 */
export function reactAsSuccessor(member: RunningMember, observations: Observations): Reaction | undefined {
  const { record, lineage: ownLineage } = member;
  const predecessorReport = findPredecessorReport(member, observations);
  if (predecessorReport === undefined)
    return record.splitBrain.state === "none" ? undefined : { changes: [{ kind: "end-split-brain" }] };
  const hasNoClientWrites = isUnusedSinceRecovery(member) && observations.peers.knowOfNoClientWrite;
  if (judgeSuccessor(predecessorReport, hasNoClientWrites) === "cancel")
    return {
      changes: [{ kind: "check-cancellation", predecessorUrls: predecessorReport.urls }],
      restarts: true,
    };
  const { clusterId } = ownLineage;
  const otherSide = { clusterId: predecessorReport.from, orderedAt: 0 };
  const isSplitBrainRecorded = splitBrainIn(record, clusterId)?.otherSide.clusterId === otherSide.clusterId;
  return {
    changes: isSplitBrainRecorded ? [] : [{ kind: "serve-in-split-brain", clusterId, otherSide }],
    conflict: { kind: "serving", where: predecessorReport.where },
    outgoingReport: reportToPredecessor(member, predecessorReport, hasNoClientWrites),
  };
}

/**
 * Whether a recovery created the member's cluster, and the member knows of no client write since that
 * recovery.
 */
export function isUnusedSinceRecovery({ writes, record }: Pick<RunningMember, "writes" | "record">): boolean {
  return writes.isUnused && record.cancellation.state !== "ruled-out";
}

/**
 * Returns the current split-brain report from the predecessor cluster (the one that this cluster replaced). A
 * report is ignored if it is older than the operator's last confirmation of the recovery. With
 * `quorate recover --keep`, the operator has then already given up the writes that it reports.
 */
function findPredecessorReport(
  { lineage }: RunningMember,
  { sideReports }: Observations,
): ReceivedSideReport | undefined {
  if (lineage.ancestors.length === 0) return undefined;
  const currentReports = sideReports.filter(
    (report) => report.state !== "used" && report.orderedAt >= recoveryConfirmedAt(lineage),
  );
  return currentReports.find(({ state }) => state === "outlived") ?? currentReports[0];
}

/**
 * Returns this cluster's split-brain report for the predecessor cluster (the one that this cluster replaced).
 * The report has the state "used", which makes the predecessor stop serving. It also tells this member's
 * peers that they may stay ready. Peers that joined later need that, because they get no report from the
 * predecessor.
 */
function reportToPredecessor(
  { lineage }: RunningMember,
  predecessorReport: ReceivedSideReport,
  hasNoClientWrites: boolean,
): Reaction["outgoingReport"] {
  const report = {
    state: "used",
    from: lineage.clusterId,
    about: predecessorReport.from,
    orderedAt: 0,
  } as const;
  if (!hasNoClientWrites) return { report, urls: predecessorReport.urls };
  // This cluster has no client writes, so it must not make the predecessor cluster stop serving. The report
  // is therefore not sent to the predecessor. It only goes into this member's leader notices, for its peers.
  // Even that is skipped if the predecessor receives those notices too, or still serves.
  const notifiesPeers = predecessorReport.state !== "outlived" && !predecessorReport.readsNotices;
  return notifiesPeers ? { report, urls: [] } : undefined;
}
