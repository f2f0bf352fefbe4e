import { isMajority } from "@quorate/quorum";
import { stillVacated } from "../addresses";
import type { PeerLeaderNotice, OtherCluster, ReviewInput, RunningMember, PeerGossip } from "../inputs";
import {
  isFreshRestore,
  observe,
  findOtherRestores,
  groupByRestorePoint,
  type Observations,
} from "../observations";
import { mayBeClone, vacatedUrls, type RecordChange } from "../record";
import { isUnusedSinceRecovery, reactAsPredecessor, reactAsSuccessor, type Reaction } from "../split-brain";
import { refuse, type Refusal } from "../step";
import { toOtherCluster, staysReady } from "./other-cluster";

/**
 * How long the brokers of another cluster must stay visible before that cluster is reported. The delay avoids
 * false alarms after a recovery: a member of the replaced cluster stops within this time once it sees the new
 * cluster.
 */
const OTHER_BROKERS_GRACE_MS = 8000;

/**
 * The result of a running member's periodic check for other clusters: what the member must do, and what it
 * must report.
 */
export interface Review extends Omit<Reaction, "conflict"> {
  /** Set if the process must exit. In that case the member record is not changed. */
  readonly refusal?: Refusal | undefined;
  /** The other cluster to report in the log and on the health pages. */
  readonly otherCluster?: OtherCluster | undefined;
  /**
   * Another cluster of the same name that may have a leader. This member passes it on to its peers, as part
   * of its leader notices (see `PeerGossip`).
   */
  readonly rival?: OtherCluster | undefined;
  /**
   * Whether the brokers of another cluster are visible. The caller measures for how long this stays true, and
   * passes that time to the next review as `otherBrokersSeenMs`.
   */
  readonly seesOtherBrokers?: boolean;
  /**
   * The leader notices of members that were restored to a different point in time. The caller passes them to
   * the next review.
   */
  readonly otherRestores?: readonly PeerLeaderNotice[] | undefined;
  /**
   * Further peer URLs that the broker may dial. Only set while this member may be a clone (started from a
   * copied disk).
   */
  readonly urlsToDial?: readonly string[] | undefined;
  /**
   * The peer URLs to which this member must announce its own. Members of the cluster that a recovery has
   * replaced run there, and wouldn't find their successor if it has a new address.
   */
  readonly urlsToAnnounceTo?: readonly string[] | undefined;
}

/**
 * Decides what a running member does about the other clusters of the same name that it sees. The host calls
 * it periodically.
 */
export function review(reviewInput: ReviewInput): Review {
  if (reviewInput.hasRecoveryIntent === true) return { restarts: true };
  const observations = observe(reviewInput);
  const { safeUrls, predecessorUrls, isRecoveredClone } = observations;
  const mayAnnounce = predecessorUrls.length > 0 && !isRecoveredClone;
  const contacts = { urlsToDial: safeUrls, urlsToAnnounceTo: mayAnnounce ? predecessorUrls : undefined };
  const reaction =
    reactAsPredecessor(reviewInput, observations) ?? reactAsSuccessor(reviewInput, observations);
  if (reaction !== undefined) {
    const { conflict, ...effects } = reaction;
    // In a split brain, the side that serves stays ready. But if there is also an unrelated third cluster, it
    // must become unready. So the third cluster is reported instead of the split brain. The side that has
    // stopped serving still reports the split brain.
    const thirdCluster = conflict?.kind === "serving" ? observations.thirdCluster : undefined;
    return { ...effects, otherCluster: thirdCluster ?? (conflict && toOtherCluster(conflict)), ...contacts };
  }
  // This member has switched to a recovered cluster. Its peers have a leader but it has none, so the leader
  // probably doesn't list it and will never contact it. The member restarts, because only a starting member
  // can ask to be added.
  if (
    reviewInput.record.recovery.state === "following" &&
    !reviewInput.ownStatus.hasLeader &&
    observations.peers.hasLeader
  )
    return { restarts: true };
  if (observations.ignoredSuccessor !== undefined) {
    const rival = toOtherCluster({ kind: "ignored-successor", where: observations.ignoredSuccessor.where });
    return { otherCluster: rival, rival, ...contacts };
  }
  // A freshly restored member keeps running even if it can never have a majority. Otherwise the other members
  // would never learn which restore point it has.
  const refusal = isFreshRestore(reviewInput) ? undefined : refuseIfAbandoned(reviewInput, observations);
  const foreignReport = reportForeignClusters(observations, reviewInput.otherBrokersSeenMs);
  return {
    ...foreignReport,
    ...reportRestores(reviewInput, foreignReport),
    ...(refusal ? { refusal } : { changes: pruneRecord(reviewInput, observations) }),
    ...contacts,
  };
}

/**
 * Returns what a member tells its peers about other clusters, as part of its leader notices.
 *
 * @param lastReview The result of the member's last periodic check for other clusters.
 */
export function buildPeerGossip(
  member: Pick<RunningMember, "writes" | "record">,
  lastReview: Review,
): PeerGossip {
  const { vacated } = member.record.addresses;
  return {
    vacated,
    rival: lastReview.rival,
    sideReport: lastReview.outgoingReport?.report,
    isUnused: isUnusedSinceRecovery(member),
  };
}

function reportForeignClusters(
  { foreignClusterOnSameBrokers, foreignClusterOnOtherBrokers, peers }: Observations,
  otherBrokersSeenMs: number,
): Review {
  const foreignCluster =
    foreignClusterOnSameBrokers ??
    (otherBrokersSeenMs >= OTHER_BROKERS_GRACE_MS ? foreignClusterOnOtherBrokers : undefined);
  const foreignClusterReport = foreignCluster && toOtherCluster(foreignCluster);
  const rivalCluster =
    foreignCluster === undefined || staysReady(foreignCluster) ? undefined : foreignClusterReport;
  // Also use what the peers report (`peers.rivals`), because this member may never see the other cluster
  // itself. That cluster connects only to addresses that it knows, and it doesn't know members that joined
  // this cluster later.
  return {
    otherCluster: rivalCluster ?? peers.rivals[0] ?? foreignClusterReport,
    rival: rivalCluster,
    seesOtherBrokers: foreignClusterOnOtherBrokers !== undefined,
  };
}

/**
 * Reports members that were restored to a different point in time, and so form separate clusters. At most one
 * of these clusters has a leader, and that cluster stays ready.
 */
function reportRestores(reviewInput: ReviewInput, { rival }: Review): Review {
  const otherRestores = findOtherRestores(reviewInput);
  if (otherRestores.length === 0) return {};
  const otherCluster = {
    ...toOtherCluster({
      kind: "unrelated",
      where: otherRestores[0]!.name,
      mayHaveLeader: rival !== undefined,
    }),
    restorePoints: groupByRestorePoint(reviewInput, otherRestores),
  };
  return { otherCluster, otherRestores };
}

/**
 * Makes the member exit if so many other voters have bootstrapped a different cluster that this member's
 * cluster can never have a majority again.
 */
function refuseIfAbandoned(
  { flags, cluster, ownStatus }: RunningMember,
  { voters }: Observations,
): Refusal | undefined {
  const {
    copies: votersWithData,
    empty: emptyVoters,
    unresponsive: unresponsiveVoters,
    inOtherCluster: votersInOtherCluster,
  } = voters;
  const remainingVoterCount = 1 + votersWithData.length + emptyVoters.length + unresponsiveVoters.length;
  if (isMajority(remainingVoterCount, remainingVoterCount + votersInOtherCluster.length)) return undefined;
  return refuse({
    kind: "voters-began-other-cluster",
    cluster,
    voters: votersInOtherCluster,
    own: { name: flags.name, copy: ownStatus },
  });
}

/** Returns the changes that drop obsolete entries from the record. */
function pruneRecord(member: RunningMember, observations: Observations): RecordChange[] {
  const { record, members, ownStatus } = member;
  const { addresses } = record;
  const changes: RecordChange[] = [];
  // A peer from before the recovery is removed from `formerPeers` once it is in the member list again. The
  // broker then dials it like any member, and stops dialing it if an operator removes it later.
  // A clone removes all former peers, because they are members of the original cluster. If it announced its
  // address to them, they would treat it as their successor.
  const formerPeers = addresses.formerPeers?.filter(
    (url) => !observations.isRecoveredClone && !members.some(({ peerUrls }) => peerUrls.includes(url)),
  );
  if (formerPeers?.length !== addresses.formerPeers?.length)
    changes.push({ kind: "set-addresses", addresses: { formerPeers } });
  const vacated = mayBeClone(addresses) ? stillVacated(member, observations) : [];
  if (vacatedUrls({ vacated }).join() !== vacatedUrls(addresses).join())
    changes.push({ kind: "set-addresses", addresses: { vacated } });
  if (
    ownStatus.hasLeader &&
    (record.proposedFailovers !== undefined || record.recovery.state === "following")
  )
    changes.push({ kind: "found-leader" });
  return changes;
}
