import type { StartInput } from "../inputs";
import { admittedIdOf, type Identity } from "../record";
import { ask, write, type Step } from "../step";

/**
 * Returns the member's identity, normally from its stored record. If a raft-node has `--member-id` and
 * `--cluster-id`, those ids are used instead, and are checked when the data are opened. A member id that the
 * leader has granted overrides `--member-id`.
 */
export function resolveIdentity({ flags, directory: { record } }: StartInput): Identity | undefined {
  const { explicitIds, name, cluster } = flags;
  if (explicitIds === undefined) return record.identity;
  const identityFromFlags = { ...explicitIds, name, cluster, hasRun: true, peers: [] };
  const admittedId = admittedIdOf(record.membership);
  if (admittedId !== undefined) return { ...identityFromFlags, memberId: admittedId, origin: "joined" };
  return { ...identityFromFlags, origin: flags.whenEmpty === "added" ? "joined" : "founder" };
}

/**
 * Copies the ids of a separate raft-node from its Raft log into its member record. After a restore, or after
 * a run with `--member-id`, the record may lack the ids or have old ones. If the log can't be read, the ids
 * come from the anchor file, a small file beside the log.
 */
export function adoptIdsFromLog(startInput: StartInput): Step | undefined {
  const { flags, directory } = startInput;
  const { log } = startInput.responses;
  const { anchor, record, contents, corruption } = directory;
  const anchorIds = anchor && { ...anchor, cluster: flags.cluster };
  if (!flags.isSeparateNode || flags.explicitIds !== undefined || areIdsInRecord(anchorIds, startInput))
    return undefined;
  if (log === undefined && contents === "member" && corruption?.part !== "log") return ask({ about: "log" });
  const idsInData = typeof log === "object" ? log : anchorIds;
  if (idsInData === undefined || areIdsInRecord(idsInData, startInput)) return undefined;
  const { memberId, clusterId, cluster } = idsInData;
  const origin = flags.initialMembers.some(({ id }) => id === memberId) ? "founder" : "joined";
  return write({
    ...record,
    identity: { name: flags.name, memberId, clusterId, cluster, origin, hasRun: true, peers: [] },
  });
}

function areIdsInRecord(
  ids: Pick<Identity, "memberId" | "clusterId" | "cluster"> | undefined,
  { flags, directory }: StartInput,
): boolean {
  const { identity } = directory.record;
  if (identity === undefined || identity.memberId !== ids?.memberId) return false;
  // `--force-new-cluster` changes the cluster id in the log before it changes the stored identity. A start
  // with that flag completes the change, so either id is accepted.
  if (flags.forceNewCluster) return [identity.clusterId, identity.forced?.clusterId].includes(ids.clusterId);
  return ids.clusterId === identity.clusterId && ids.cluster === identity.cluster;
}
