// `--force-new-cluster` makes a member the only one of a new cluster.
import { ancestorIn, ancestorsAfterForce, lineageMarkOf } from "@quorate/lineage";
import { connectAsForced } from "../brokers";
import type { Facts } from "../facts";
import { lineageOf, retirementIn, withAddresses, type Identity } from "../record";
import { ask, refuse, write, type Step } from "../step";

/** @returns `undefined` if the flag isn't given, or has no effect. */
export function force(facts: Facts, identity: Identity): Step | undefined {
  const { flags, folder } = facts;
  if (!flags.forceNewCluster || folder.contents !== "member" || isLeftOver(facts, identity)) return undefined;
  if (folder.corruption !== undefined)
    return refuse({ kind: "force-needs-whole-data", explanation: folder.corruption.explanation });
  if (flags.givenIds !== undefined) return forceToGivenId(facts, identity);
  // Forcing takes two steps, so that the new cluster id is in the record before the raft-node writes it into the log.
  const clusterId = pendingClusterId(identity);
  if (clusterId === undefined) return drawClusterId(facts, identity);
  const token = flags.givenCluster;
  const forced = {
    ...identity,
    cluster: token ?? identity.cluster,
    clusterId,
    peers: [],
    forced: { clusterId, token },
  };
  const lineage = lineageOf(folder.record, clusterId);
  return (
    connectAsForced(facts, forced) ?? { kind: "run", identity: forced, lineage, data: "force", warnings: [] }
  );
}

/** Returns the id that the first step has drawn, until the member runs under it. */
function pendingClusterId({ forced, clusterId }: Identity): bigint | undefined {
  return forced?.clusterId === clusterId ? undefined : forced?.clusterId;
}

/**
 * Whether the flag is only left over from an earlier start. A member can't tell a lost majority from one that starts slowly. So the flag
 * works only if the last start didn't have it, or if it comes with a new `--initial-cluster-token`.
 */
function isLeftOver({ flags, folder: { record } }: Facts, identity: Identity): boolean {
  const { forced, clusterId, cluster } = identity;
  if (flags.givenIds === undefined)
    return forced?.clusterId === clusterId && [undefined, forced.token, cluster].includes(flags.givenCluster);
  // The flags name the new cluster. If the data were retired there, or a recovery has replaced it, they have been forced before.
  const { notedSuccessor } = record;
  const isReplaced = notedSuccessor !== undefined && ancestorIn(notedSuccessor, identity) !== undefined;
  return isReplaced || retirementIn(record, clusterId) !== undefined;
}

/** The raft-node gets the new id by a flag, and its log knows whether the work is done. */
function forceToGivenId({ folder, drawn }: Facts, identity: Identity): Step {
  const { clusterId, memberId } = identity;
  // If the flags stay and an older disk comes back, it is forced to the same cluster id again. A random mark tells the two clusters apart.
  const mark = lineageMarkOf(new Map([[memberId, drawn.directoryId]]));
  const isDue = (folder.anchor?.clusterId ?? clusterId) !== clusterId;
  const lineage = isDue ? { clusterId, mark, ancestors: [] } : lineageOf(folder.record, clusterId);
  return { kind: "run", identity, lineage, data: "force", warnings: [] };
}

/** The former cluster doesn't become an ancestor. Nobody has told its members to give way, so they may live on. */
function drawClusterId(
  { flags, folder: { record }, heard: { voters }, drawn }: Facts,
  identity: Identity,
): Step {
  const token = flags.givenCluster;
  const keepsName = (token ?? identity.cluster) === identity.cluster;
  if (keepsName && voters === undefined) return ask({ about: "voters" });
  const forcedFrom = keepsName ? { clusterId: identity.clusterId, voters: voters! } : undefined;
  const clusterId = keepsName ? drawn.clusterId.separated : drawn.clusterId.renamed;
  return write({
    ...withAddresses(record, { formerPeers: [], forcedFrom }),
    identity: { ...identity, forced: { clusterId, token } },
    lineage: { clusterId, ancestors: ancestorsAfterForce(lineageOf(record, identity.clusterId)) },
  });
}
