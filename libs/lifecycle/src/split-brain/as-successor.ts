import { orderedAt } from "@quorate/lineage";
import type { RunningMember } from "../facts";
import type { HeardReport, Observations } from "../observations";
import { splitBrainIn } from "../record";
import type { Reaction } from "./reaction";
import { judgeSuccessor } from "./verdicts";

/** Returns what a running member does about a predecessor that has served on. `undefined`: none says so. */
export function reactAsSuccessor(member: RunningMember, seen: Observations): Reaction | undefined {
  const { record, lineage: own } = member;
  const predecessor = findPredecessor(member, seen);
  if (predecessor === undefined)
    return record.splitBrain.state === "none" ? undefined : { changes: [{ kind: "end-split-brain" }] };
  const isUnused = knowsNoWrite(member) && seen.peers.areUnused;
  if (judgeSuccessor(predecessor, isUnused) === "cancel")
    return { changes: [{ kind: "check-cancellation", predecessorUrls: predecessor.urls }], restarts: true };
  const { clusterId } = own;
  const otherSide = { clusterId: predecessor.from, orderedAt: 0 };
  const isNoted = splitBrainIn(record, clusterId)?.otherSide.clusterId === otherSide.clusterId;
  return {
    changes: isNoted ? [] : [{ kind: "serve-in-split-brain", clusterId, otherSide }],
    conflict: { kind: "serving", where: predecessor.where },
    tells: answer(member, predecessor, isUnused),
  };
}

/** Whether a recovery has made the member's cluster, and the member knows of no client's write since. */
export function knowsNoWrite({ writes, record }: Pick<RunningMember, "writes" | "record">): boolean {
  return writes.isUnused && record.cancellation.state !== "ruled-out";
}

/** A report about an earlier order is out of date: `quorate recover --keep` has given those writes up since. */
function findPredecessor({ lineage }: RunningMember, { reports }: Observations): HeardReport | undefined {
  if (lineage.ancestors.length === 0) return undefined;
  const current = reports.filter((one) => one.state !== "used" && one.orderedAt >= orderedAt(lineage));
  return current.find(({ state }) => state === "outlived") ?? current[0];
}

/** The response "used" fences the predecessor. It also tells peers that have joined later, and get no report, that they may stay ready. */
function answer({ lineage }: RunningMember, predecessor: HeardReport, isUnused: boolean): Reaction["tells"] {
  const report = { state: "used", from: lineage.clusterId, about: predecessor.from, orderedAt: 0 } as const;
  if (!isUnused) return { report, urls: predecessor.urls };
  // An unused cluster must not fence its predecessor. So it puts the response only into its leader notices, for its peers. Even that is left
  // out if the predecessor gets those notices too, or still serves.
  const tellsPeers = predecessor.state !== "outlived" && !predecessor.readsNotices;
  return tellsPeers ? { report, urls: [] } : undefined;
}
