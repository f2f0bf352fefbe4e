import type { RefusalReason } from "../advice";
import { bootstrap } from "../bootstrap";
import { findCluster } from "../brokers";
import type { StartInput } from "../inputs";
import { hasAbandonedFormerId, joinAsAdded, joinUnderNewId, needsNewId, joinRestoredCluster } from "../join";
import { refuse, type Step } from "../step";

/** Returns the next step for a data directory in which no member has run yet. */
export function decideWithoutData(input: StartInput): Step {
  const { explicitIds, whenEmpty, autoHeal } = input.flags;
  const { identity, agreement } = input.directory.record;
  const flagConflict = findFlagConflict(input);
  if (flagConflict !== undefined) return refuse(flagConflict);
  const searchStep = findCluster(input);
  if (searchStep !== undefined) return searchStep;
  const isFirstStartRepeated =
    agreement !== undefined || identity?.memberId === (explicitIds?.memberId ?? 0n);
  const hasLostData = whenEmpty === "lost" && !isFirstStartRepeated;
  if (needsNewId(input) || (hasLostData && autoHeal))
    return (
      (wasNeverMember(input) ? joinRestoredCluster(input, explicitIds?.memberId) : undefined) ??
      joinUnderNewId(input)
    );
  return whenEmpty === "added" || identity?.origin === "joined" ? joinAsAdded(input) : bootstrap(input);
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
function findFlagConflict(input: StartInput): RefusalReason | undefined {
  const { flags, directory } = input;
  const { explicitIds, whenEmpty } = flags;
  const { identity, directoryId } = directory.record;
  const isJoining = needsNewId(input);
  if (flags.forceNewCluster && !isJoining && (explicitIds !== undefined || whenEmpty === "found"))
    return { kind: "force-needs-data" };
  // Unknown files may be the data directory of a `quorate member`. A raft-node with `--join` must not start
  // there: it would replace that member in the cluster, as if the member had lost its data.
  const mayHaveOtherFiles = flags.isSeparateNode
    ? hasAbandonedFormerId(input)
    : isJoining || whenEmpty === "found";
  if (directory.contents === "other-files" && !mayHaveOtherFiles) return { kind: "other-files" };
  // An initial member's id is derived from `--initial-cluster-token`, and the other initial members may know
  // that id already. So the token must not change.
  if (explicitIds === undefined && identity?.origin === "founder" && identity.cluster !== flags.cluster)
    return { kind: "other-cluster-name", stored: identity.cluster };
  if (whenEmpty === "lost" && !isJoining && !flags.autoHeal && directoryId === undefined)
    return { kind: "empty-but-existing" };
  return undefined;
}
