// The texts that `quorate recover` and `quorate site failover` print.
import { hexId } from "@quorate/base";
import {
  FAILOVER_INTENT_TTL_MS,
  type Alternative,
  type LossReport,
  type LostWrites,
  type IntentObstacle,
  type SignOfLife,
} from "../recovery";
import { revisionRangeText } from "./remedy";

/**
 * Returns a text that says how old the newest write in a member's data or in a backup is. The age of the last
 * heartbeat would be misleading, because a member that lags behind still gets heartbeats.
 */
export function ageText(writtenAt: number | undefined, now: number): string {
  if (writtenAt === undefined) return "the time of its newest write is unknown";
  const seconds = Math.max(0, Math.round((now - writtenAt) / 1000));
  return `its newest write is ${formatAge(seconds)} old`;
}

function formatAge(seconds: number): string {
  if (seconds < 600) return `${seconds} s`;
  if (seconds < 36_000) return `${Math.round(seconds / 60)} minutes`;
  return `${Math.round(seconds / 3600)} hours`;
}

/** The notice that tells the operator how every recovery affects applications. */
export const RECOVERY_EFFECTS_TEXT =
  "All earlier revisions count as compacted, so watchers and caches read anew. Leases can't be renewed, and run out. Users must log in again.";

/**
 * Texts that explain why a member did not carry out a requested recovery, by reason. (`quorate recover`
 * stores its request as a "recovery intent", which the member may have to drop.)
 */
export const RECOVERY_OBSTACLE_TEXTS: Readonly<Record<IntentObstacle, string>> = {
  unreadable: "its data can't be used",
  "other-cluster": "its data belong to another cluster now",
  corrupt: "its data are corrupt",
  "log-changed": "its log has changed since the order, so it may have a leader",
  retired: "its data are retired",
  late: `it was ordered more than ${FAILOVER_INTENT_TTL_MS / 1000} s ago`,
};

/** Formats the evidence that a cluster still works: it has a leader, or a majority of its voters runs. */
export function signOfLifeText(sign: SignOfLife): string {
  return sign.kind === "leader"
    ? `${sign.seenBy} has a leader`
    : `a majority runs: ${sign.voters.join(", ")}`;
}

/** Returns the lines that tell the operator which writes a recovery loses, or may lose. */
export function recoveryLossLines(report: LossReport): string[] {
  const {
    chosen,
    lost: lostWrites,
    unqueriedMembers,
    isSuccessorMissing,
    uncomparedCopies,
    alternatives,
    restartableVoters,
  } = report;
  // The report counts possible losses from the last committed revision of the chosen replica, and not from
  // its last revision. That replica may be a deposed leader with uncommitted revisions. The next leader may
  // have reused those revision numbers for other writes, which were acknowledged.
  const committedRevision = chosen.committed?.revision ?? chosen.revision;
  return [
    ...lostWrites.map(lostWritesText),
    unqueriedMembers.length > 0 &&
      `May be lost: writes after revision ${committedRevision} that only ${unqueriedMembers.join(", ")} received.`,
    isSuccessorMissing &&
      "May be lost: all writes since an earlier `quorate recover` replaced this copy's cluster. No copy is known to have them.",
    uncomparedCopies.length > 0 &&
      `Not compared: the writes of ${uncomparedCopies.join(", ")}. This copy has those of them that were acknowledged, unless a disk has gone back in time.`,
    ...alternatives.flatMap(alternativeLines),
    restartableVoters !== undefined &&
      `Note: ${restartableVoters.join(", ")} ${restartableVoters.length > 1 ? "are" : "is"} a majority. If you can start ${restartableVoters.length > 1 ? "them" : "it"}, do that instead: ` +
        "it loses nothing, unless a disk has gone back in time.",
  ].filter((line) => line !== false);
}

/** Returns the lines that say what would be lost if the recovery used another replica. */
function alternativeLines({ chosen: { name }, lost: lostWrites, lacksAnyWrites }: Alternative): string[] {
  return lostWrites.length === 0
    ? [
        `With --use ${name}, no copy above has more${lacksAnyWrites ? ", except what was given up earlier" : ""}.`,
      ]
    : [`With --use ${name} instead:`, ...lostWrites.map((writes) => `  ${lostWritesText(writes)}`)];
}

function lostWritesText({ copy, loss, isSerious }: LostWrites): string {
  const { name, revision: toRevision, unappliedEntries = 0, committed } = copy;
  const unappliedText = unappliedEntries > 0 ? `, and the last ${unappliedEntries} entries of its log` : "";
  switch (loss.kind) {
    case "acknowledged": {
      const { fromRevision, isFromRevisionExact } = loss;
      const uncertaintyText =
        fromRevision === undefined
          ? "It can't be known where the two part."
          : `It can't be known which of them this copy has, too.`;
      const committedRevision = committed?.revision ?? toRevision;
      return [
        `LOST: what ${name} has beyond this copy: ${revisionRangeText({ fromRevision, toRevision })}${unappliedText}.`,
        ...(isFromRevisionExact ? [] : [uncertaintyText]),
        ...(committedRevision < toRevision
          ? [`Those after ${committedRevision} may never have been acknowledged.`]
          : []),
      ].join(" ");
    }
    case "unacknowledged":
      return (
        `Dropped: ${revisionRangeText({ fromRevision: loss.fromRevision, toRevision })} of ${name}, which no client was told of, ` +
        "unless a disk has gone back in time."
      );
    case "successor":
      return `LOST: what ${name} has beyond this copy: all writes since its cluster replaced this one, up to revision ${toRevision}${unappliedText}.`;
    case "unrelated":
      return (
        `${isSerious ? "LOST" : "May be lost"}: what ${name} has, up to revision ${toRevision}${unappliedText}. It is of another cluster ` +
        `(${hexId(copy.lineage.clusterId)}), so it can't be known how much of that this copy has.`
      );
  }
}
