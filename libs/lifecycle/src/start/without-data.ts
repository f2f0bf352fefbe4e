import type { RefusalReason } from "../advice";
import { bootstrap } from "../bootstrap";
import { findCluster } from "../brokers";
import type { Facts } from "../facts";
import { hasLeftFormerId, joinAsAdded, joinUnderNewId, needsNewId, takeRestoredPlace } from "../join";
import { refuse, type Step } from "../step";

/** Decides for a directory in which no member has run. */
export function decideWithoutData(facts: Facts): Step {
  const { givenIds, whenEmpty, autoHeal } = facts.flags;
  const { identity, agreement } = facts.folder.record;
  const mistake = findMistake(facts);
  if (mistake !== undefined) return refuse(mistake);
  const search = findCluster(facts);
  if (search !== undefined) return search;
  const isFirstStartRepeated = agreement !== undefined || identity?.memberId === (givenIds?.memberId ?? 0n);
  const hasLostData = whenEmpty === "lost" && !isFirstStartRepeated;
  if (needsNewId(facts) || (hasLostData && autoHeal))
    return (
      (isUnused(facts) ? takeRestoredPlace(facts, givenIds?.memberId) : undefined) ?? joinUnderNewId(facts)
    );
  return whenEmpty === "added" || identity?.origin === "joined" ? joinAsAdded(facts) : bootstrap(facts);
}

/** Whether this directory has never had a place in a cluster. It may have asked for one. */
function isUnused({ folder: { hasQuarantined, record } }: Facts): boolean {
  return (
    hasQuarantined !== true && record.addresses.rejoin === undefined && record.membership.state !== "admitted"
  );
}

/** Finds flags that don't fit an empty directory. */
function findMistake(facts: Facts): RefusalReason | undefined {
  const { flags, folder } = facts;
  const { givenIds, whenEmpty } = flags;
  const { identity, directoryId } = folder.record;
  const isJoining = needsNewId(facts);
  if (flags.forceNewCluster && !isJoining && (givenIds !== undefined || whenEmpty === "found"))
    return { kind: "force-needs-data" };
  // The files may be the directory of `quorate member`, which a raft-node with `--join` would replace as if its data were lost.
  const mayHaveOtherFiles = flags.isSeparateNode
    ? hasLeftFormerId(facts)
    : isJoining || whenEmpty === "found";
  if (folder.contents === "other-files" && !mayHaveOtherFiles) return { kind: "other-files" };
  // An initial member's id depends on the token, and the other initial members may know it already.
  if (givenIds === undefined && identity?.origin === "founder" && identity.cluster !== flags.cluster)
    return { kind: "other-cluster-name", stored: identity.cluster };
  if (whenEmpty === "lost" && !isJoining && !flags.autoHeal && directoryId === undefined)
    return { kind: "empty-but-existing" };
  return undefined;
}
