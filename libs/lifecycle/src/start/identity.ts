import type { StartInput } from "../inputs";
import { admittedIdOf, type Identity } from "../record";
import { ask, write, type Step } from "../step";

/**
 * Returns the member's identity from its record. Ids in the flags of a raft-node count instead, and are
 * checked when its data are opened. Only an id that the leader has granted overrides the flag.
 */
export function resolveIdentity({ flags, directory: { record } }: StartInput): Identity | undefined {
  const { explicitIds, name, cluster } = flags;
  if (explicitIds === undefined) return record.identity;
  const fromFlags = { ...explicitIds, name, cluster, hasRun: true, peers: [] };
  const admittedId = admittedIdOf(record.membership);
  if (admittedId !== undefined) return { ...fromFlags, memberId: admittedId, origin: "joined" };
  return { ...fromFlags, origin: flags.whenEmpty === "added" ? "joined" : "founder" };
}

/**
 * Copies the ids of a separate raft-node from its Raft log into its record. The record may lack them, or have
 * old ones, after a restore or after a run with `--member-id`. If the log can't be read, the ids come from
 * the anchor file.
 */
export function adoptIdsFromLog(input: StartInput): Step | undefined {
  const { flags, directory } = input;
  const { log } = input.responses;
  const { anchor, record, contents, corruption } = directory;
  const anchorIds = anchor && { ...anchor, cluster: flags.cluster };
  if (!flags.isSeparateNode || flags.explicitIds !== undefined || isInRecord(anchorIds, input))
    return undefined;
  if (log === undefined && contents === "member" && corruption?.part !== "log") return ask({ about: "log" });
  const owner = typeof log === "object" ? log : anchorIds;
  if (owner === undefined || isInRecord(owner, input)) return undefined;
  const { memberId, clusterId, cluster } = owner;
  const origin = flags.initialMembers.some(({ id }) => id === memberId) ? "founder" : "joined";
  return write({
    ...record,
    identity: { name: flags.name, memberId, clusterId, cluster, origin, hasRun: true, peers: [] },
  });
}

function isInRecord(
  ids: Pick<Identity, "memberId" | "clusterId" | "cluster"> | undefined,
  { flags, directory }: StartInput,
): boolean {
  const { identity } = directory.record;
  if (identity === undefined || identity.memberId !== ids?.memberId) return false;
  // `--force-new-cluster` changes the log before the identity, and a start with that flag finishes its work.
  if (flags.forceNewCluster) return [identity.clusterId, identity.forced?.clusterId].includes(ids.clusterId);
  return ids.clusterId === identity.clusterId && ids.cluster === identity.cluster;
}
