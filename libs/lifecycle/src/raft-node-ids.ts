import type { Facts } from "./facts";
import type { Identity } from "./record";
import { ask, refuse, type Step } from "./step";

/**
 * Makes the record of a raft-node say whose data it has. The record may lack that, or be out of date, if the data were restored or have
 * run with their ids in the flags. The log always knows.
 */
export function adoptIdsOfData(facts: Facts): Step | undefined {
  const { flags, folder } = facts;
  const { log } = facts.heard;
  const { anchor, record, contents, fence } = folder;
  const supposed = anchor && { ...anchor, cluster: flags.cluster };
  if (!flags.isApart || flags.givenIds !== undefined || isInRecord(supposed, facts)) return undefined;
  if (log === undefined && contents === "member" && fence === undefined) return ask({ about: "log" });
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

/** A member goes on under the name in its data. A raft-node can't, because its gateways and its broker user go by the flag. */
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
