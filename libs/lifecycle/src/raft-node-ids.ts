import type { Facts } from "./facts";
import type { Identity } from "./record";
import { ask, refuse, type Step } from "./step";

/**
 * Copies a raft-node's ids from its Raft log into its record. The record may lack them, or have old ones, after a restore or after a run
 * with `--member-id`. If the log can't be read, the ids come from the anchor.
 */
export function adoptIdsOfData(facts: Facts): Step | undefined {
  const { flags, folder } = facts;
  const { log } = facts.heard;
  const { anchor, record, contents, fence } = folder;
  const supposed = anchor && { ...anchor, cluster: flags.cluster };
  if (!flags.isApart || flags.givenIds !== undefined || isInRecord(supposed, facts)) return undefined;
  if (log === undefined && contents === "member" && fence?.part !== "log") return ask({ about: "log" });
  const owner = typeof log === "object" ? log : supposed;
  if (owner === undefined || isInRecord(owner, facts)) return undefined;
  const { memberId, clusterId, cluster } = owner;
  const origin = flags.founders.some(({ id }) => id === memberId) ? "founder" : "joined";
  const identity: Identity = {
    name: flags.name,
    memberId,
    clusterId,
    cluster,
    origin,
    hasRun: true,
    peers: [],
  };
  return { kind: "write", record: { ...record, identity } };
}

/** Refuses data with another cluster name than `--cluster`. Unlike a member, a raft-node can't use the stored name: its gateways use the flag. */
export function refuseOtherCluster({ flags, folder }: Facts, { cluster }: Identity): Step | undefined {
  if (!flags.isApart || cluster === flags.cluster) return undefined;
  return refuse(
    "member-identity",
    `${folder.path} belongs to a member of the cluster ${cluster}, not of ${flags.cluster} (--cluster).`,
  );
}

function isInRecord(
  ids: Pick<Identity, "memberId" | "clusterId" | "cluster"> | undefined,
  { flags, folder }: Facts,
): boolean {
  const { identity } = folder.record;
  if (identity === undefined || identity.memberId !== ids?.memberId) return false;
  // `--force-new-cluster` changes the log before the identity, and a start with that flag finishes its work.
  if (flags.forceNewCluster) return [identity.clusterId, identity.forced?.clusterId].includes(ids.clusterId);
  return ids.clusterId === identity.clusterId && ids.cluster === identity.cluster;
}
