import { createHash, randomBytes } from "node:crypto";
import { hexId } from "@quorate/base";

/*
 * Brokers connect only if their clusters have the same name. After `--force-new-cluster` with the same token, the former members have the
 * cluster's name too, so the brokers add the new id to it. Such an id ends with a checksum of its beginning. Every member then knows
 * from its data alone what its broker must be called.
 */

const BROKER_CLUSTER = /^([A-Za-z0-9_-]{1,64})(?:~[0-9a-f]{1,16})?$/;

/** @param keepsName The former cluster has the same name. */
export function drawClusterId(keepsName: boolean): bigint {
  const id = randomBytes(8).readBigUInt64BE();
  return keepsName ? marked(id) : id;
}

/** Returns the name by which the brokers of a cluster know each other. */
export function brokerClusterOf(cluster: string, clusterId: bigint): string {
  return clusterId === marked(clusterId) ? `${cluster}~${hexId(clusterId)}` : cluster;
}

/** The reverse of `brokerClusterOf`. @returns `undefined` if no member names its broker like this. */
export function clusterOfBrokers(brokerCluster: string): string | undefined {
  return BROKER_CLUSTER.exec(brokerCluster)?.[1];
}

/** Returns what a broker's own name has if its member comes from this cluster of etcd. */
export function etcdClusterTag(clusterId: bigint): string {
  return `.etcd-${hexId(clusterId)}.`;
}

function marked(id: bigint): bigint {
  const beginning = id >> 32n;
  return (beginning << 32n) | BigInt(createHash("sha256").update(hexId(beginning)).digest().readUInt32BE());
}
