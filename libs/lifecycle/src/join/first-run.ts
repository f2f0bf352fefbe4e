import type { Lineage } from "@quorate/lineage";
import { mergeVacated } from "../addresses";
import { updateOwnBroker } from "../brokers";
import type { StartInput, PeerLeaderNotice } from "../inputs";
import { haveDifferentRestorePoints, findLeader, isOfCluster } from "../observations";
import { hasRequestedId, lineageOf, withAddresses, type Identity, type MemberRecord } from "../record";
import { ask, wait, write, type Step } from "../step";

type FirstRunIds = Pick<Identity, "memberId" | "clusterId" | "origin">;

/**
 * Returns the next step for a member without data that is to run under the given ids. Before it runs, the
 * member stores its identity and its cluster's lineage (the cluster's identity and ancestry), which it learns
 * from its peers.
 *
 * @param idSource "admitted": the leader has just granted the id. "listed": it comes from the initial
 *   members, the flags, etcd or the list of members.
 */
export function startFirstRun(
  input: StartInput,
  ids: FirstRunIds,
  idSource: "admitted" | "listed" = "listed",
): Step {
  const { flags, directory } = input;
  const { record } = directory;
  const { identity, membership } = record;
  const { memberId, clusterId } = ids;
  const isIdentityStored =
    identity?.memberId === memberId &&
    identity.clusterId === clusterId &&
    record.lineage?.clusterId === clusterId &&
    record.directoryId !== undefined &&
    (idSource === "admitted" ? membership.state === "admitted" : !hasRequestedId(membership));
  if (!isIdentityStored) return storeIdentity(input, ids, idSource === "admitted");
  const lineage = lineageOf(record, clusterId);
  // `--force-new-cluster` has no effect on a first run. The flag is recorded as used, so that it has no
  // effect at the next start either.
  const forceFlagRecord = flags.forceNewCluster ? { clusterId, token: flags.explicitCluster } : undefined;
  const warnings = forceFlagRecord ? ([{ kind: "force-ignored", because: "joining" }] as const) : [];
  return (
    updateOwnBroker(input, lineage) ?? {
      kind: "run",
      identity: { ...identity, forced: forceFlagRecord },
      lineage,
      data: "create",
      warnings,
    }
  );
}

function storeIdentity(input: StartInput, ids: FirstRunIds, isAdmitted: boolean): Step {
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
  // An initial member needs nothing from its peers: its lineage was stored together with the bootstrap
  // agreement.
  if (record.agreement !== undefined && !isAdmitted) return write(newRecord);

  if (responses.notices === undefined) return ask({ about: "notices" });
  // The peers were restored to different points in time. This member waits, because its vote would decide
  // which restore point wins.
  if (haveDifferentRestorePoints(responses.notices)) return wait({ kind: "restored-apart" });
  const [trustedNotice, ...otherNotices] = trustedNotices(responses.notices, clusterId, isAdmitted);
  // Two different clusters with this cluster id are running, and the member list that gave this member its id
  // may have come from either of them.
  if (otherNotices.some((other) => !isOfCluster(other, trustedNotice!.lineage)))
    return wait({ kind: "two-clusters" });
  const lineage: Lineage = trustedNotice?.lineage ?? {
    ...newRecord.lineage!,
    ancestors: network?.ancestors ?? [],
  };
  // If the cluster is a clone, the member list that this member will receive has the addresses of the
  // original cluster. So the member adopts its peers' list of vacated (former) addresses, which it must not
  // dial.
  const vacated = mergeVacated(responses.notices.filter((notice) => isOfCluster(notice, lineage)));
  return write(
    withAddresses({ ...newRecord, lineage }, { vacated: vacated.length > 0 ? vacated : undefined }),
    isAdmitted ? { kind: "admitted", memberId } : undefined,
  );
}

/**
 * Returns the leader notices from which a new member may copy its cluster's lineage (identity and ancestry).
 * They must come from the cluster that gave the member its id.
 */
function trustedNotices(
  notices: readonly PeerLeaderNotice[],
  clusterId: bigint,
  isAdmitted: boolean,
): PeerLeaderNotice[] {
  const hasThisClusterId = ({ lineage }: PeerLeaderNotice): boolean => lineage?.clusterId === clusterId;
  const leaderLookup = findLeader(notices, { clusterId });
  if (leaderLookup.kind !== "leader" || leaderLookup.notice.lineage === undefined)
    return notices.filter(hasThisClusterId);
  const { notice: leader } = leaderLookup;
  if (isAdmitted) return [leader];
  // The member's id came from a member list. The leader of another cluster with the same id may have
  // confirmed that list, and be unresponsive by now. Its followers still name that leader, so their notices
  // count too.
  const noticesNamingOtherLeader = notices.filter(
    (notice) => (notice.leader ?? leader.sender) !== leader.sender,
  );
  return [leader, ...noticesNamingOtherLeader.filter(hasThisClusterId)];
}
