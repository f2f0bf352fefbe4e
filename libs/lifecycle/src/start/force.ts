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
export function decideForceNewCluster(input: StartInput, identity: Identity): Step | undefined {
  const { flags, directory } = input;
  if (!flags.forceNewCluster || directory.contents !== "member" || isLeftOver(input, identity))
    return undefined;
  if (directory.corruption !== undefined)
    return refuse({ kind: "force-needs-whole-data", explanation: directory.corruption.explanation });
  if (flags.explicitIds !== undefined) return forceToExplicitId(input, identity);
  // Forcing takes two steps, so that the new cluster id is in the record before the raft-node writes it into
  // the log.
  const clusterId = pendingClusterId(identity);
  if (clusterId === undefined) return storeNewClusterId(input, identity);
  const token = flags.explicitCluster;
  const forced = {
    ...identity,
    cluster: token ?? identity.cluster,
    clusterId,
    peers: [],
    forced: { clusterId, token },
  };
  const lineage = lineageOf(directory.record, clusterId);
  return (
    connectAsForced(input, forced) ?? { kind: "run", identity: forced, lineage, data: "force", warnings: [] }
  );
}

/** Returns the cluster id that the first step has generated, until the member runs under it. */
function pendingClusterId({ forced, clusterId }: Identity): bigint | undefined {
  return forced?.clusterId === clusterId ? undefined : forced?.clusterId;
}

/**
 * Whether the flag is only left over from an earlier start. A member can't tell a lost majority from one that
 * starts slowly. So the flag works only if the last start didn't have it, or if it comes with a new
 * `--initial-cluster-token`.
 */
function isLeftOver({ flags, directory: { record } }: StartInput, identity: Identity): boolean {
  const { forced, clusterId, cluster } = identity;
  if (flags.explicitIds === undefined)
    return (
      forced?.clusterId === clusterId && [undefined, forced.token, cluster].includes(flags.explicitCluster)
    );
  // The flags name the new cluster. If the data were retired there, or a recovery has replaced it, they have
  // been forced before.
  const { notedSuccessor } = record;
  const isReplaced = notedSuccessor !== undefined && findAncestor(notedSuccessor, identity) !== undefined;
  return isReplaced || retirementIn(record, clusterId) !== undefined;
}

/**
 * Forces a new cluster whose id comes from `--cluster-id`. The raft-node's log shows whether that is done
 * already.
 */
function forceToExplicitId({ directory, randomIds }: StartInput, identity: Identity): Step {
  const { clusterId, memberId } = identity;
  // If the flags stay and an older disk comes back, it is forced to the same cluster id again. A random
  // lineage mark tells the two clusters apart.
  const mark = deriveLineageMark(new Map([[memberId, randomIds.directoryId]]));
  const isPending = (directory.anchor?.clusterId ?? clusterId) !== clusterId;
  const lineage = isPending ? { clusterId, mark, ancestors: [] } : lineageOf(directory.record, clusterId);
  return { kind: "run", identity, lineage, data: "force", warnings: [] };
}

/**
 * Stores a random id for the forced cluster. The former cluster doesn't become an ancestor: nobody has told
 * its members to yield, so they may keep running.
 */
function storeNewClusterId(
  { flags, directory: { record }, responses: { voters }, randomIds }: StartInput,
  identity: Identity,
): Step {
  const token = flags.explicitCluster;
  const keepsName = (token ?? identity.cluster) === identity.cluster;
  if (keepsName && voters === undefined) return ask({ about: "voters" });
  const forcedFrom = keepsName ? { clusterId: identity.clusterId, voters: voters! } : undefined;
  const clusterId = keepsName ? randomIds.clusterId.separated : randomIds.clusterId.renamed;
  return write({
    ...withAddresses(record, { formerPeers: [], forcedFrom }),
    identity: { ...identity, forced: { clusterId, token } },
    lineage: { clusterId, ancestors: ancestorsAfterForce(lineageOf(record, identity.clusterId)) },
  });
}
