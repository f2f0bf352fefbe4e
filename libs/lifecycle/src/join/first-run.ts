import type { Lineage } from "@quorate/lineage";
import { mergeVacated } from "../addresses";
import { updateOwnBroker } from "../brokers";
import type { Facts, Notice } from "../facts";
import { areRestoredApart, findLeader, isOfCluster } from "../observations";
import { hasAskedForId, lineageOf, withAddresses, type Identity, type MemberRecord } from "../record";
import { ask, wait, write, type Step } from "../step";

type Ids = Pick<Identity, "memberId" | "clusterId" | "origin">;

/**
 * Lets a member without data run under these ids. First it stores who it is, with the lineage that it learns from its peers.
 *
 * @param how "admitted": the leader has just granted the id. "listed": it comes from the initial members, the flags, etcd or the list of members.
 */
export function firstRun(facts: Facts, ids: Ids, how: "admitted" | "listed" = "listed"): Step {
  const { flags, folder } = facts;
  const { record } = folder;
  const { identity, membership } = record;
  const { memberId, clusterId } = ids;
  const isStored =
    identity?.memberId === memberId &&
    identity.clusterId === clusterId &&
    record.lineage?.clusterId === clusterId &&
    record.directoryId !== undefined &&
    (how === "admitted" ? membership.state === "admitted" : !hasAskedForId(membership));
  if (!isStored) return storeIdentity(facts, ids, how === "admitted");
  const lineage = lineageOf(record, clusterId);
  // A flag that is noted now has no effect at the next start either.
  const forced = flags.forceNewCluster ? { clusterId, token: flags.givenCluster } : undefined;
  const warnings = forced ? ([{ kind: "force-ignored", because: "joining" }] as const) : [];
  return (
    updateOwnBroker(facts, lineage) ?? {
      kind: "run",
      identity: { ...identity, forced },
      lineage,
      data: "create",
      warnings,
    }
  );
}

function storeIdentity(facts: Facts, ids: Ids, isAdmitted: boolean): Step {
  const { flags, folder, heard, network, drawn } = facts;
  const { record } = folder;
  const { memberId, clusterId } = ids;
  const { hasRun = false, peers = [] } = record.identity ?? {};
  const unadmitted = record.membership.state === "active" ? "active" : "blank";
  const stored: MemberRecord = {
    ...record,
    membership: isAdmitted ? { state: "admitted", memberId } : { state: unadmitted },
    directoryId: record.directoryId ?? drawn.directoryId,
    identity: { name: flags.name, cluster: network?.cluster ?? flags.cluster, ...ids, hasRun, peers },
    lineage: lineageOf(record, clusterId),
  };
  // An initial member has its lineage from the agreement.
  if (record.agreement !== undefined && !isAdmitted) return write(stored);

  if (heard.notices === undefined) return ask({ about: "notices" });
  // This member's vote would choose between the restore points.
  if (areRestoredApart(heard.notices)) return wait({ kind: "restored-apart" });
  const [told, ...others] = trustedNotices(heard.notices, clusterId, isAdmitted);
  // The list of members may have come from either of two clusters with this id.
  if (others.some((other) => !isOfCluster(other, told!.lineage))) return wait({ kind: "two-clusters" });
  const lineage: Lineage = told?.lineage ?? { ...stored.lineage!, ancestors: network?.ancestors ?? [] };
  // The member will get the list of members, which in a clone of a cluster has the addresses of the originals.
  const vacated = mergeVacated(heard.notices.filter((notice) => isOfCluster(notice, lineage)));
  return write(
    withAddresses({ ...stored, lineage }, { vacated: vacated.length > 0 ? vacated : undefined }),
    isAdmitted ? { kind: "admitted", memberId } : undefined,
  );
}

/** Returns the notices that may tell the lineage of the cluster that has given this member its id. */
function trustedNotices(notices: readonly Notice[], clusterId: bigint, isAdmitted: boolean): Notice[] {
  const hasThisId = ({ lineage }: Notice): boolean => lineage?.clusterId === clusterId;
  const found = findLeader(notices, { clusterId });
  if (found.kind !== "leader" || found.notice.lineage === undefined) return notices.filter(hasThisId);
  const { notice: leader } = found;
  if (isAdmitted) return [leader];
  // The id comes from a list of members. Another cluster's leader may have confirmed that list and be silent by now, while its followers
  // still name it.
  const ledByOther = notices.filter((one) => (one.leader ?? leader.sender) !== leader.sender);
  return [leader, ...ledByOther.filter(hasThisId)];
}
