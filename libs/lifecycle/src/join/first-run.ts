import type { Lineage } from "@quorate/lineage";
import { mergeVacated } from "../addresses";
import { updateOwnBroker } from "../brokers";
import type { StartInput, PeerLeaderNotice } from "../inputs";
import { haveDifferentRestorePoints, findLeader, isOfCluster } from "../observations";
import { hasRequestedId, lineageOf, withAddresses, type Identity, type MemberRecord } from "../record";
import { ask, wait, write, type Step } from "../step";

type Ids = Pick<Identity, "memberId" | "clusterId" | "origin">;

/**
 * Lets a member without data run under these ids. First it stores who it is, with the lineage that it learns
 * from its peers.
 *
 * @param idSource "admitted": the leader has just granted the id. "listed": it comes from the initial
 *   members, the flags, etcd or the list of members.
 */
export function startFirstRun(input: StartInput, ids: Ids, idSource: "admitted" | "listed" = "listed"): Step {
  const { flags, directory } = input;
  const { record } = directory;
  const { identity, membership } = record;
  const { memberId, clusterId } = ids;
  const isStored =
    identity?.memberId === memberId &&
    identity.clusterId === clusterId &&
    record.lineage?.clusterId === clusterId &&
    record.directoryId !== undefined &&
    (idSource === "admitted" ? membership.state === "admitted" : !hasRequestedId(membership));
  if (!isStored) return storeIdentity(input, ids, idSource === "admitted");
  const lineage = lineageOf(record, clusterId);
  // Recording `--force-new-cluster` now keeps it from taking effect at the next start too.
  const forced = flags.forceNewCluster ? { clusterId, token: flags.explicitCluster } : undefined;
  const warnings = forced ? ([{ kind: "force-ignored", because: "joining" }] as const) : [];
  return (
    updateOwnBroker(input, lineage) ?? {
      kind: "run",
      identity: { ...identity, forced },
      lineage,
      data: "create",
      warnings,
    }
  );
}

function storeIdentity(input: StartInput, ids: Ids, isAdmitted: boolean): Step {
  const { flags, directory, responses, network, randomIds } = input;
  const { record } = directory;
  const { memberId, clusterId } = ids;
  const { hasRun = false, peers = [] } = record.identity ?? {};
  const stateWithoutAdmission = record.membership.state === "active" ? "active" : "blank";
  const newRecord: MemberRecord = {
    ...record,
    membership: isAdmitted ? { state: "admitted", memberId } : { state: stateWithoutAdmission },
    directoryId: record.directoryId ?? randomIds.directoryId,
    identity: { name: flags.name, cluster: network?.cluster ?? flags.cluster, ...ids, hasRun, peers },
    lineage: lineageOf(record, clusterId),
  };
  // An initial member has its lineage from the agreement.
  if (record.agreement !== undefined && !isAdmitted) return write(newRecord);

  if (responses.notices === undefined) return ask({ about: "notices" });
  // This member's vote would choose between the restore points.
  if (haveDifferentRestorePoints(responses.notices)) return wait({ kind: "restored-apart" });
  const [trusted, ...others] = trustedNotices(responses.notices, clusterId, isAdmitted);
  // The list of members may have come from either of two clusters with this id.
  if (others.some((other) => !isOfCluster(other, trusted!.lineage))) return wait({ kind: "two-clusters" });
  const lineage: Lineage = trusted?.lineage ?? { ...newRecord.lineage!, ancestors: network?.ancestors ?? [] };
  // The member will get the list of members, which in a clone of a cluster has the addresses of the
  // originals.
  const vacated = mergeVacated(responses.notices.filter((notice) => isOfCluster(notice, lineage)));
  return write(
    withAddresses({ ...newRecord, lineage }, { vacated: vacated.length > 0 ? vacated : undefined }),
    isAdmitted ? { kind: "admitted", memberId } : undefined,
  );
}

/**
 * Returns the leader notices from which this member may take the lineage of the cluster that gave it its id.
 */
function trustedNotices(
  notices: readonly PeerLeaderNotice[],
  clusterId: bigint,
  isAdmitted: boolean,
): PeerLeaderNotice[] {
  const hasThisId = ({ lineage }: PeerLeaderNotice): boolean => lineage?.clusterId === clusterId;
  const leaderLookup = findLeader(notices, { clusterId });
  if (leaderLookup.kind !== "leader" || leaderLookup.notice.lineage === undefined)
    return notices.filter(hasThisId);
  const { notice: leader } = leaderLookup;
  if (isAdmitted) return [leader];
  // The id comes from a member list. Another cluster's leader may have confirmed that list and be
  // unresponsive by now, while its followers still name it.
  const ledByOther = notices.filter((notice) => (notice.leader ?? leader.sender) !== leader.sender);
  return [leader, ...ledByOther.filter(hasThisId)];
}
