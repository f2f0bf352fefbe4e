import { createHash, randomBytes } from "node:crypto";
import { hexId } from "@quorate/base";

/**
 * Cluster ids that show whether a cluster has reused the name of a former cluster.
 *
 * Brokers connect only if they have the same NATS cluster name. If `--force-new-cluster` keeps the cluster's
 * name, the former members have that name too. To keep them away, the new cluster's brokers append the new
 * cluster id to the name. Such an id ends with a checksum of its first half. So every member can tell from
 * the id alone which name its broker must use.
 */

/**
 * Returns a random cluster id.
 *
 * @param reusesFormerName True if the new cluster has the same name as the cluster that it was forced or
 *   recovered from. The id then ends with a checksum, by which `reusesClusterName` recognizes it.
 */
export function randomClusterId(reusesFormerName: boolean): bigint {
  const id = randomBytes(8).readBigUInt64BE();
  return reusesFormerName ? withChecksum(id) : id;
}

/**
 * Returns whether the cluster with this id has the same name as the cluster that it was forced or recovered
 * from. Such an id ends with a checksum of its first half.
 */
export function reusesClusterName(clusterId: bigint): boolean {
  return clusterId === withChecksum(clusterId);
}

function withChecksum(id: bigint): bigint {
  const upperHalf = id >> 32n;
  return (upperHalf << 32n) | BigInt(createHash("sha256").update(hexId(upperHalf)).digest().readUInt32BE());
}
