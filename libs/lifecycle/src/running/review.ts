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
 * How long the brokers of another cluster must be seen before they are reported. A member of a replaced
 * cluster stops within this time once it sees the successor.
 */
const OTHER_BROKERS_GRACE_MS = 8000;

/** What a running member must do, and what it must report. */
export interface Review extends Omit<Reaction, "conflict"> {
  /** Set if the process must exit. Then nothing is changed. */
  readonly refusal?: Refusal | undefined;
  /** The other cluster to report in the log and on the health pages. */
  readonly otherCluster?: OtherCluster | undefined;
  /** The rival to name in this member's leader notices: see `PeerGossip`. */
  readonly rival?: OtherCluster | undefined;
  /**
   * Whether the brokers of another cluster are visible. The host measures for how long this is true, and
   * passes that in `otherBrokersSeenMs`.
   */
  readonly seesOtherBrokers?: boolean;
  /** The members that were restored to another point. The host gives them to the next review. */
  readonly otherRestores?: readonly PeerLeaderNotice[] | undefined;
  /** Further peer URLs that the broker may dial. Set only for a possible clone. */
  readonly urlsToDial?: readonly string[] | undefined;
}

/**
 * Decides what a running member does about the other clusters of the same name that it sees. The host calls
 * it periodically.
 */
export function review(input: ReviewInput): Review {
  if (input.hasRecoveryIntent === true) return { restarts: true };
  const observations = observe(input);
  const urlsToDial = observations.safeUrls;
  const reaction = reactAsPredecessor(input, observations) ?? reactAsSuccessor(input, observations);
  if (reaction !== undefined) {
    const { conflict, ...effects } = reaction;
    // The serving side of a split brain would stay ready, so a third cluster matters more. The fenced side
    // still reports the split brain.
    const thirdCluster = conflict?.kind === "serving" ? observations.thirdCluster : undefined;
    return { ...effects, otherCluster: thirdCluster ?? (conflict && toOtherCluster(conflict)), urlsToDial };
  }
  // A leader that doesn't list this member never contacts it, so the next start must ask for admission.
  if (
    input.record.recovery.state === "following" &&
    !input.ownStatus.hasLeader &&
    observations.peers.hasLeader
  )
    return { restarts: true };
  if (observations.ignoredSuccessor !== undefined) {
    const rival = toOtherCluster({ kind: "ignored-successor", where: observations.ignoredSuccessor.where });
    return { otherCluster: rival, rival, urlsToDial };
  }
  // A restored member runs on, because the others would not learn of its restore point otherwise.
  const refusal = isFreshRestore(input) ? undefined : refuseIfAbandoned(input, observations);
  const foreignReport = reportForeignClusters(observations, input.otherBrokersSeenMs);
  return {
    ...foreignReport,
    ...reportRestores(input, foreignReport),
    ...(refusal ? { refusal } : { changes: pruneRecord(input, observations) }),
    urlsToDial,
  };
}

/**
 * Returns what a member tells its peers in its leader notices.
 *
 * @param lastReview The member's last review.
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
  { onSameBrokers, onOtherBrokers, peers }: Observations,
  otherBrokersSeenMs: number,
): Review {
  const foreign =
    onSameBrokers ?? (otherBrokersSeenMs >= OTHER_BROKERS_GRACE_MS ? onOtherBrokers : undefined);
  const report = foreign && toOtherCluster(foreign);
  const rival = foreign === undefined || staysReady(foreign) ? undefined : report;
  // The other cluster dials only the addresses that it knows. So a member that has joined later learns of it
  // only from its peers.
  return {
    otherCluster: rival ?? peers.rivals[0] ?? report,
    rival,
    seesOtherBrokers: onOtherBrokers !== undefined,
  };
}

/**
 * Reports members that were restored to another point. At most one of the restored clusters has a leader, and
 * that one stays ready.
 */
function reportRestores(input: ReviewInput, { rival }: Review): Review {
  const others = findOtherRestores(input);
  if (others.length === 0) return {};
  const otherCluster = {
    ...toOtherCluster({ kind: "unrelated", where: others[0]!.name, mayHaveLeader: rival !== undefined }),
    restorePoints: groupByRestorePoint(input, others),
  };
  return { otherCluster, otherRestores: others };
}

/**
 * Makes the member exit if most other voters have begun another cluster, because its own will then never have
 * a majority again.
 */
function refuseIfAbandoned(
  { flags, cluster, ownStatus: own }: RunningMember,
  { voters }: Observations,
): Refusal | undefined {
  const { copies, empty, unresponsive, inOtherCluster } = voters;
  const remainingVoters = 1 + copies.length + empty.length + unresponsive.length;
  if (isMajority(remainingVoters, remainingVoters + inOtherCluster.length)) return undefined;
  return refuse({
    kind: "voters-began-other-cluster",
    cluster,
    voters: inOtherCluster,
    own: { name: flags.name, copy: own },
  });
}

/** Returns the changes that drop obsolete entries from the record. */
function pruneRecord(member: RunningMember, observations: Observations): RecordChange[] {
  const { record, members, ownStatus: own } = member;
  const { addresses } = record;
  const changes: RecordChange[] = [];
  // A former peer that is listed again is dialed like any member. So the dialing ends if it is removed later.
  const formerPeers = addresses.formerPeers?.filter(
    (url) => !members.some(({ peerUrls }) => peerUrls.includes(url)),
  );
  if (formerPeers?.length !== addresses.formerPeers?.length)
    changes.push({ kind: "set-addresses", addresses: { formerPeers } });
  const vacated = mayBeClone(addresses) ? stillVacated(member, observations) : [];
  if (vacatedUrls({ vacated }).join() !== vacatedUrls(addresses).join())
    changes.push({ kind: "set-addresses", addresses: { vacated } });
  if (own.hasLeader && (record.proposedFailovers !== undefined || record.recovery.state === "following"))
    changes.push({ kind: "found-leader" });
  return changes;
}
