import type { RefusalReason } from "../advice";
import { bootstrap } from "../bootstrap";
import { findCluster } from "../brokers";
import type { StartInput } from "../inputs";
import { hasAbandonedFormerId, joinAsAdded, joinUnderNewId, needsNewId, joinRestoredCluster } from "../join";
import { refuse, type Step } from "../step";

/** Returns the next step for a data directory in which no member has run yet. */
export function decideWithoutData(startInput: StartInput): Step {
  const { explicitIds, whenEmpty, autoHeal } = startInput.flags;
  const { identity, agreement } = startInput.directory.record;
  const flagConflict = findFlagConflict(startInput);
  if (flagConflict !== undefined) return refuse(flagConflict);
  const findClusterStep = findCluster(startInput);
  if (findClusterStep !== undefined) return findClusterStep;
  const isFirstStartRepeated =
    agreement !== undefined || identity?.memberId === (explicitIds?.memberId ?? 0n);
  const hasLostData = whenEmpty === "lost" && !isFirstStartRepeated;
  if (needsNewId(startInput) || (hasLostData && autoHeal))
    return (
      (wasNeverMember(startInput) ? joinRestoredCluster(startInput, explicitIds?.memberId) : undefined) ??
      joinUnderNewId(startInput)
    );
  return whenEmpty === "added" || identity?.origin === "joined"
    ? joinAsAdded(startInput)
    : bootstrap(startInput);
}

/**
 * Whether this directory has never belonged to a member of a cluster. A request to join that the leader has
 * not granted doesn't count.
 */
function wasNeverMember({ directory: { hasQuarantined, record } }: StartInput): boolean {
  return (
    hasQuarantined !== true && record.addresses.rejoin === undefined && record.membership.state !== "admitted"
  );
}

/** Finds flags that don't fit an empty directory. */
function findFlagConflict(startInput: StartInput): RefusalReason | undefined {
  const { flags, directory } = startInput;
  const { explicitIds, whenEmpty } = flags;
  const { identity, directoryId } = directory.record;
  const isJoining = needsNewId(startInput);
  if (flags.forceNewCluster && !isJoining && (explicitIds !== undefined || whenEmpty === "found"))
    return { kind: "force-needs-data" };
  // A directory with unknown files may be the data directory of a `quorate member`. A raft-node with `--join`
  // must not start there. It would replace that member in the cluster, as if the member had lost its data.
  const areOtherFilesAllowed = flags.isSeparateNode
    ? hasAbandonedFormerId(startInput)
    : isJoining || whenEmpty === "found";
  if (directory.contents === "other-files" && !areOtherFilesAllowed) return { kind: "other-files" };
  // An initial member's id is derived from `--initial-cluster-token`, and the other initial members may know
  // that id already. So the token must not change.
  if (explicitIds === undefined && identity?.origin === "founder" && identity.cluster !== flags.cluster)
    return { kind: "other-cluster-name", stored: identity.cluster };
  if (whenEmpty === "lost" && !isJoining && !flags.autoHeal && directoryId === undefined)
    return { kind: "empty-but-existing" };
  return undefined;
}
