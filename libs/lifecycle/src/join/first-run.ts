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
  startInput: StartInput,
  ids: FirstRunIds,
  idSource: "admitted" | "listed" = "listed",
): Step {
  const { flags, directory } = startInput;
  const { record } = directory;
  const { identity, membership } = record;
  const { memberId, clusterId } = ids;
  const isIdentityStored =
    identity?.memberId === memberId &&
    identity.clusterId === clusterId &&
    record.lineage?.clusterId === clusterId &&
    record.directoryId !== undefined &&
    (idSource === "admitted" ? membership.state === "admitted" : !hasRequestedId(membership));
  if (!isIdentityStored) return storeIdentity(startInput, ids, idSource === "admitted");
  const lineage = lineageOf(record, clusterId);
  // `--force-new-cluster` has no effect on a first run. The flag is still recorded as used, because it acts
  // only once. Otherwise it would take effect at the next start.
  const usedForceFlag = flags.forceNewCluster ? { clusterId, token: flags.explicitCluster } : undefined;
  const warnings = usedForceFlag ? ([{ kind: "force-ignored", because: "joining" }] as const) : [];
  return (
    updateOwnBroker(startInput, lineage) ?? {
      kind: "run",
      identity: { ...identity, forced: usedForceFlag },
      lineage,
      data: "create",
      warnings,
    }
  );
}

function storeIdentity(startInput: StartInput, ids: FirstRunIds, isAdmitted: boolean): Step {
  const { flags, directory, responses, network, randomIds } = startInput;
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
  // An initial member needn't ask its peers for the cluster's lineage, because it stored the lineage when it
  // agreed to the bootstrap.
  if (record.agreement !== undefined && !isAdmitted) return write(newRecord);

  if (responses.notices === undefined) return ask({ about: "notices" });
  // The peers were restored to different points in time. This member waits, because its vote would decide
  // which restore point wins.
  if (haveDifferentRestorePoints(responses.notices)) return wait({ kind: "restored-apart" });
  const [trustedNotice, ...otherNotices] = trustedNotices(responses.notices, clusterId, isAdmitted);
  // Two different clusters with this cluster id are running. This member got its member id from a member
  // list, but can't tell which of the two clusters sent that list. So it waits.
  if (otherNotices.some((other) => !isOfCluster(other, trustedNotice!.lineage)))
    return wait({ kind: "two-clusters" });
  const lineage: Lineage = trustedNotice?.lineage ?? {
    ...newRecord.lineage!,
    ancestors: network?.ancestors ?? [],
  };
  // If the cluster is a clone (started from copied disks), its member list still has the addresses of the
  // original cluster. This member must not dial those. So it copies its peers' list of vacated (former)
  // addresses.
  const vacated = mergeVacated(responses.notices.filter((notice) => isOfCluster(notice, lineage)));
  return write(
    withAddresses({ ...newRecord, lineage }, { vacated: vacated.length > 0 ? vacated : undefined }),
    isAdmitted ? { kind: "admitted", memberId } : undefined,
  );
}

/**
 * Returns the leader notices (running members' announcements of term and leader) from which a new member may
 * copy its cluster's lineage. A notice qualifies if it may come from the cluster that gave the member its id.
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
  const { notice: leaderNotice } = leaderLookup;
  if (isAdmitted) return [leaderNotice];
  // The member got its id from a member list. That list may have come from another cluster with the same
  // cluster id, whose leader no longer responds. That leader's followers still name it in their notices, so
  // those notices are returned too.
  const noticesNamingOtherLeader = notices.filter(
    (notice) => (notice.leader ?? leaderNotice.sender) !== leaderNotice.sender,
  );
  return [leaderNotice, ...noticesNamingOtherLeader.filter(hasThisClusterId)];
}
