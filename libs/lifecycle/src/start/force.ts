// `--force-new-cluster` makes a member the only one of a new cluster.
import { findAncestor, ancestorsAfterForce, deriveLineageMark } from "@quorate/lineage";
import { connectAsForced } from "../brokers";
import type { StartInput } from "../inputs";
import { lineageOf, retirementIn, withAddresses, type Identity } from "../record";
import { ask, refuse, write, type Step } from "../step";

/**
 * Returns the next step of `--force-new-cluster`.
 *
 * @returns `undefined` if the flag isn't given, or has no effect.
 */
export function decideForceNewCluster(startInput: StartInput, identity: Identity): Step | undefined {
  const { flags, directory } = startInput;
  if (!flags.forceNewCluster || directory.contents !== "member" || isForceFlagLeftOver(startInput, identity))
    return undefined;
  if (directory.corruption !== undefined)
    return refuse({ kind: "force-needs-whole-data", explanation: directory.corruption.explanation });
  if (flags.explicitIds !== undefined) return forceToExplicitId(startInput, identity);
  // `--force-new-cluster` takes two steps. The first stores the new cluster id in the member record. Only the
  // second lets the raft-node write that id into the log.
  const clusterId = pendingClusterId(identity);
  if (clusterId === undefined) return storeNewClusterId(startInput, identity);
  const clusterToken = flags.explicitCluster;
  const forcedIdentity = {
    ...identity,
    cluster: clusterToken ?? identity.cluster,
    clusterId,
    peers: [],
    forced: { clusterId, token: clusterToken },
  };
  const lineage = lineageOf(directory.record, clusterId);
  return (
    connectAsForced(startInput, forcedIdentity) ?? {
      kind: "run",
      identity: forcedIdentity,
      lineage,
      data: "force",
      warnings: [],
    }
  );
}

/**
 * Returns the new cluster id that `--force-new-cluster` has stored in the record, as long as the member has
 * not yet run under that id.
 */
function pendingClusterId({ forced: usedForceFlag, clusterId }: Identity): bigint | undefined {
  return usedForceFlag?.clusterId === clusterId ? undefined : usedForceFlag?.clusterId;
}

/**
 * Whether `--force-new-cluster` is only left over from an earlier start, and must be ignored. The member
 * can't decide that from the cluster's state, because a lost majority looks like one that is slow to start.
 * So the flag takes effect only if the last start didn't have it, or if it comes with a new
 * `--initial-cluster-token`.
 */
function isForceFlagLeftOver({ flags, directory: { record } }: StartInput, identity: Identity): boolean {
  const { forced: usedForceFlag, clusterId, cluster } = identity;
  if (flags.explicitIds === undefined)
    return (
      usedForceFlag?.clusterId === clusterId &&
      [undefined, usedForceFlag.token, cluster].includes(flags.explicitCluster)
    );
  // With explicit ids, `--cluster-id` names the cluster that the flag creates. The flag has taken effect at
  // an earlier start if that cluster has existed already. Two things prove that: the data were barred from
  // voting (retired) in that cluster, or a recovery has replaced it.
  const { notedSuccessor: storedSuccessorLineage } = record;
  const isReplaced =
    storedSuccessorLineage !== undefined && findAncestor(storedSuccessorLineage, identity) !== undefined;
  return isReplaced || retirementIn(record, clusterId) !== undefined;
}

/**
 * Carries out `--force-new-cluster` for a raft-node that takes the new cluster id from `--cluster-id`. The
 * ids stored with the Raft log show whether an earlier start has done this already.
 */
function forceToExplicitId({ directory, randomIds }: StartInput, identity: Identity): Step {
  const { clusterId, memberId } = identity;
  // The same cluster id can be forced twice: if an older disk is put back while the flags stay the same. A
  // random nonce in the lineage tells the two resulting clusters apart.
  const lineageNonce = deriveLineageMark(new Map([[memberId, randomIds.directoryId]]));
  const isForcePending = (directory.anchor?.clusterId ?? clusterId) !== clusterId;
  const lineage = isForcePending
    ? { clusterId, mark: lineageNonce, ancestors: [] }
    : lineageOf(directory.record, clusterId);
  return { kind: "run", identity, lineage, data: "force", warnings: [] };
}

/**
 * Stores a random id for the cluster that `--force-new-cluster` creates. Unlike in a recovery, the former
 * cluster is not recorded as replaced. Its members are not told to join the new cluster, so they may keep
 * running.
 */
function storeNewClusterId(
  { flags, directory: { record }, responses: { voters }, randomIds }: StartInput,
  identity: Identity,
): Step {
  const clusterToken = flags.explicitCluster;
  const keepsName = (clusterToken ?? identity.cluster) === identity.cluster;
  if (keepsName && voters === undefined) return ask({ about: "voters" });
  const forcedFrom = keepsName ? { clusterId: identity.clusterId, voters: voters! } : undefined;
  const clusterId = keepsName ? randomIds.clusterId.separated : randomIds.clusterId.renamed;
  return write({
    ...withAddresses(record, { formerPeers: [], forcedFrom }),
    identity: { ...identity, forced: { clusterId, token: clusterToken } },
    lineage: { clusterId, ancestors: ancestorsAfterForce(lineageOf(record, identity.clusterId)) },
  });
}
