import { createHash, randomBytes } from "node:crypto";
import { hexId } from "@quorate/base";

/*
 * Brokers connect only if their clusters have the same name. After `--force-new-cluster` with the same token, the former members have the
 * cluster's name too, so the brokers add the new id to it. Such an id ends with a checksum of its beginning. Every member then knows
 * from its data alone what its broker must be called.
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
