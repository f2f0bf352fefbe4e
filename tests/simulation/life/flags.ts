import type { Flags, Lineage } from "@quorate/lifecycle";
import type { Node, Place } from "./node";

export const CLUSTER = "c";
/** The id of a cluster that gets it from its flags: raft-nodes are given one, and etcd's restore derives one. */
export const FLAGS_CLUSTER_ID = 2n;

/** Returns the flags in which a raft-node differs from `quorate member`. */
export function nodeFlags(memberId: bigint, clusterId = FLAGS_CLUSTER_ID, lineage?: Lineage): Partial<Flags> {
  // A failover keeps the name, and draws an odd id.
  const firstId = lineage?.ancestors.find((one) => one.clusterId % 2n === 0n)?.clusterId ?? clusterId;
  const cluster = firstId === FLAGS_CLUSTER_ID ? CLUSTER : `c${firstId}`;
  return {
    ...{ cluster, givenIds: { memberId, clusterId }, whenEmpty: "found", forceNewCluster: false },
    ...{ hasOwnBroker: false, loneWaitMs: 0, clusterIdOf: () => clusterId, brokersOf: () => cluster },
  };
}

/** Returns the flags that make a machine the only member of a new cluster. A raft-node needs a new id and a new name for that. */
export function forcingFlags({ flags: { givenIds }, world }: Place): Partial<Flags> {
  const own =
    givenIds && ({ ...nodeFlags(givenIds.memberId, 2n * world.nextId()), whenEmpty: "lost" } as const);
  return { ...own, forceNewCluster: true };
}

/** Returns the flags that `member add` prints for a new member beside `member`. */
export function addedFlags(id: bigint, { membership, data, machine, lineage }: Node): Partial<Flags> {
  const givenPeers = membership.members.flatMap(({ peerUrls }) => peerUrls);
  const own = machine.world.isApart ? nodeFlags(id, data.clusterId, lineage) : { givenPeers };
  return { ...own, whenEmpty: "added", mustJoin: false, requestedRole: "return" };
}
