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
 * @param keepsName The former cluster has the same name.
 */
export function randomClusterId(keepsName: boolean): bigint {
  const id = randomBytes(8).readBigUInt64BE();
  return keepsName ? withChecksum(id) : id;
}

/** Whether a cluster with this id was forced or recovered under the name of its former cluster. */
export function reusesClusterName(clusterId: bigint): boolean {
  return clusterId === withChecksum(clusterId);
}

function withChecksum(id: bigint): bigint {
  const beginning = id >> 32n;
  return (beginning << 32n) | BigInt(createHash("sha256").update(hexId(beginning)).digest().readUInt32BE());
}
