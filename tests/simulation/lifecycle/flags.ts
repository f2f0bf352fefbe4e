import { randomChance } from "@quorate/base";
import type { Flags } from "@quorate/lifecycle";
import type { Lineage } from "@quorate/lineage";
import type { Node, NodeMachine } from "./node";

export const CLUSTER = "c";
/**
 * The id of a cluster that gets it from its flags: raft-nodes are given one, and etcd's restore derives one.
 */
export const FLAGS_CLUSTER_ID = 2n;

/** Returns the flags in which a raft-node differs from `quorate member`. */
export function onSharedBrokers(cluster: string): Partial<Flags> {
  return {
    cluster,
    explicitCluster: cluster,
    hasOwnBroker: false,
    incomingWaitMs: 0,
    brokerClusterName: (name) => name,
  };
}

/** Returns the flags of a raft-node that is given its ids. */
export function nodeFlags(memberId: bigint, clusterId = FLAGS_CLUSTER_ID, lineage?: Lineage): Partial<Flags> {
  // A recovery keeps the cluster's name, and gets an odd id.
  const firstId =
    lineage?.ancestors.find((ancestor) => ancestor.clusterId % 2n === 0n)?.clusterId ?? clusterId;
  const cluster = firstId === FLAGS_CLUSTER_ID ? CLUSTER : `c${firstId}`;
  return {
    ...{ explicitIds: { memberId, clusterId }, whenEmpty: "found", forceNewCluster: false },
    ...onSharedBrokers(cluster),
    deriveClusterId: () => clusterId,
  };
}

/**
 * Returns the flags that make a machine the only member of a new cluster. A raft-node with ids in its flags
 * needs a new id for that.
 */
export function forcingFlags({ flags: { explicitIds: givenIds }, world }: NodeMachine): Partial<Flags> {
  if (world.isSeparateNode && !world.hasIdsInFlags && randomChance(world.prng, 0.5))
    return { ...onSharedBrokers(`c${world.nextId()}`), forceNewCluster: true };
  const own =
    givenIds && ({ ...nodeFlags(givenIds.memberId, 2n * world.nextId()), whenEmpty: "lost" } as const);
  return { ...own, forceNewCluster: true };
}

/** Returns the flags that `member add` prints for a new member beside `member`. */
export function addedFlags(id: bigint, { membership, data, machine, lineage }: Node): Partial<Flags> {
  const givenPeers = membership.members.flatMap(({ peerUrls }) => peerUrls);
  const own = machine.world.hasIdsInFlags
    ? nodeFlags(id, data.clusterId, lineage)
    : { ...contactFlags(machine), seedPeerUrls: givenPeers };
  return { ...own, whenEmpty: "added", mustJoin: false, requestedRole: "return" };
}

/** Returns the flags by which a new member finds the cluster of `contact`. */
export function contactFlags({ world, flags, url }: NodeMachine): Partial<Flags> {
  return world.isSeparateNode ? onSharedBrokers(flags.cluster) : { seedPeerUrls: [url] };
}
