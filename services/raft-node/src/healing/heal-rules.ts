/**
 * The rules by which the leader replaces lost members, and lets others join or leave.
 *
 * A member that has lost its data has forgotten its votes and the entries that it acknowledged. So it must
 * not come back under its id. With etcd, an operator removes the member and adds a new one. A program that
 * did the same would be dangerous: it may take a member for lost that is only cut off, and between the two
 * changes the cluster has a voter less.
 *
 * So healing never takes a voter away without putting another in its place, in the same change. The number of
 * voters changes only if a member joins or leaves, or a person changes it. A replacement has these steps:
 *
 * 1. An empty process, the *applicant*, asks for admission with a new id.
 * 2. The leader waits until no member has reached the old member of that name or peer URL for `lostAfterMs`.
 * 3. The applicant is admitted as a learner, with the id of the voter that it `replaces`.
 * 4. When the learner has kept up for `stableAfterMs`, one joint change gives it the vote and removes the old
 *    voter. If that voter answers again before, it stays.
 *
 * A *spare* is a learner that waits to replace any voter that stays unresponsive. No step is taken unless a
 * majority of the voters is healthy and has equal hashes, or half of them with a witness.
 *
 * The rules are pure: the leader tells them what it knows, and proposes the step that they return. The
 * progress of a healing is stored in the replicated membership, not in the leader's memory. So a new leader
 * continues it, and only starts the waiting times again.
 */
import { hexId } from "@quorate/base";
import {
  admissionRefusalText,
  memberLabel,
  type AdmissionRefusal,
  type AdmissionVerdict,
} from "@quorate/lifecycle";
import { compareCopies, type Copy } from "@quorate/lineage";
import { couldBeQuorum, isMajority, isStandby, standbySitesOf } from "@quorate/quorum";
import { isJoint, type MemberId } from "@quorate/raft";
import {
  hasEverStarted,
  isLearner,
  type ClusterMember,
  type Departure,
  type Membership,
  type MembershipChange,
} from "@quorate/state-machine";
import type { Applicant, HealRequest, SurveyReport } from "./heal-messages";

/** The time limits and rate limits of healing. Times are in milliseconds. */
export interface HealLimits {
  /**
   * How long a member must be unresponsive before a process of its name or at its peer URL may replace it.
   */
  readonly lostAfterMs: number;
  /** How long a voter must be unresponsive before a spare, or a new machine elsewhere, replaces it. */
  readonly spareAfterMs: number;
  /** How long a learner must have kept up before it gets a vote. */
  readonly stableAfterMs: number;
  /** How often members of one name may be replaced within an hour. */
  readonly replacementsPerHourMax: number;
  /**
   * If set, an applicant is admitted only as the replacement of the member that it was before. No process can
   * add itself as a further member.
   */
  readonly admitsNoOthers?: boolean;
}

export interface MemberHealth {
  /** True if the member serves, follows the leader, and has the leader's hash. */
  readonly isHealthy: boolean;
  /**
   * How long no member has reached it, or it has answered without being able to take part. `undefined` if it
   * is responsive.
   */
  readonly unresponsiveMs: number | undefined;
  /** How long it has been healthy and kept up, without a restart. */
  readonly stableMs: number;
  /** The peer URLs that the member advertises, if it has reported them. The member list may have others. */
  readonly peerUrls?: readonly string[];
  /** The member's leader priority, if it has reported one. */
  readonly leaderPriority?: number;
}

/** Everything that the leader knows when it applies the healing rules. */
export interface HealInput {
  readonly membership: Membership;
  /** The leader's own data. */
  readonly copy: Copy;
  readonly healthOf: (member: MemberId) => MemberHealth;
  /** Default: no site is known. */
  readonly siteOf?: (member: MemberId) => string | undefined;
  /** True if the members' hashes differ, and no majority agrees. */
  readonly isDisputed: boolean;
  /** The wall-clock time in milliseconds since 1970. */
  readonly now: number;
  readonly limits: HealLimits;
}

/** A change to propose. `text` says what it does. */
export interface HealStep {
  readonly kind: "step";
  readonly change: MembershipChange;
  readonly text: string;
}

type WaitVerdict = Extract<AdmissionVerdict, { kind: "wait" }>;

/** The most learners that healing admits. Each costs the leader as much as a voter. */
export const LEARNERS_MAX = 8;
const HOUR_MS = 3_600_000;
/**
 * How long a new member may be unresponsive while it starts. The kubelet may take as long to show its file to
 * the leader.
 */
const STARTUP_GRACE_MS = 120_000;

/**
 * Returns whether a learner gets a vote once it is stable. A spare with `replaces` asked for a vote while
 * that voter was unhealthy. It replaces the voter like any spare, or becomes one more voter if that voter
 * comes back.
 */
export function isJoining({ standing, replaces }: ClusterMember): boolean {
  return standing === "joining" || replaces !== undefined;
}

/** Returns whether each member has ever started, by its id in hexadecimal. */
export function hasRunByMember({ members }: Membership): SurveyReport["hasRun"] {
  return Object.fromEntries(members.map((member) => [hexId(member.id), hasEverStarted(member)]));
}

/**
 * Decides on a request to the leader. Returns a verdict for the sender, or a membership change to propose
 * first.
 */
export function evaluateHealRequest(request: HealRequest, situation: HealInput): AdmissionVerdict | HealStep {
  const immediate = immediateVerdict(request, situation.membership);
  if (immediate !== undefined) return immediate;
  if (request.kind !== "admit") return evaluateLeaveRequest(request, situation);
  const outcome = evaluateApplicant(withListedPeerUrls(request.applicant, situation), situation);
  const isAdmission = outcome.kind === "step" && outcome.change.kind === "admit";
  if (!request.isTrial || !isAdmission) return outcome;
  const lacksEntry = hasEntriesLeaderLacks(request.applicant, situation);
  return { ...granted(situation.membership), ...(lacksEntry && { lacksEntry }) };
}

/**
 * Returns the applicant with the peer URLs under which it must be listed. Two members that have got each
 * other's volumes run at each other's listed peer URLs. If one of them loses its data, the list has its
 * address for the other one. Its successor then inherits the entry of the member with its name, so the list
 * keeps one entry for each address.
 */
function withListedPeerUrls(applicant: Applicant, situation: HealInput): Applicant {
  const last = findLastMovedMember(applicant.peerUrls, situation);
  const sameNameMember = situation.membership.members.find(({ name }) => name === applicant.name);
  const isSwap =
    last !== undefined && sameNameMember !== undefined && overlap(last.runsAt, sameNameMember.peerUrls);
  return isSwap ? { ...applicant, peerUrls: sameNameMember.peerUrls } : applicant;
}

/**
 * Finds the member that is listed at these peer URLs but runs elsewhere, then the one that is listed there,
 * and so on.
 *
 * @returns The last one of them. No member that runs has its address in the list.
 */
function findLastMovedMember(
  peerUrls: readonly string[],
  { membership: { members }, healthOf }: HealInput,
): { readonly member: ClusterMember; readonly runsAt: readonly string[] } | undefined {
  const chain: NonNullable<ReturnType<typeof findLastMovedMember>>[] = [];
  for (;;) {
    const urls = chain.at(-1)?.runsAt ?? peerUrls;
    const member = members.find(
      (candidate) => overlap(candidate.peerUrls, urls) && healthOf(candidate.id).peerUrls !== undefined,
    );
    if (member === undefined) return chain.at(-1);
    const runsAt = healthOf(member.id).peerUrls!;
    if (overlap(runsAt, urls) || chain.some((link) => link.member === member)) return undefined;
    chain.push({ member, runsAt });
  }
}

/** Whether the applicant's old data have committed entries that the leader lacks. */
function hasEntriesLeaderLacks({ committed }: Applicant, { copy }: HealInput): boolean {
  if (committed === undefined) return false;
  return ["ahead", "diverged"].includes(
    compareCopies({ lineage: copy.lineage, last: committed, committed }, copy),
  );
}

/** Returns the verdict if it doesn't depend on anybody's health. */
export function immediateVerdict(request: HealRequest, membership: Membership): AdmissionVerdict | undefined {
  const { members, removed, departures = [], clusterId } = membership;
  if (!membership.isBootstrapped) return wait("the cluster is still being founded");
  const isMember = (member: MemberId): boolean => members.some(({ id }) => id === member);
  if (request.kind === "check")
    return request.clusterId === clusterId && removed.includes(request.id)
      ? expired(request.id)
      : granted(membership);
  if (request.kind === "leave") return isMember(request.id) ? undefined : granted(membership);
  const { id, formerId, clusterId: expected = clusterId, clusterVersionMax } = request.applicant;
  if (expected !== clusterId) return refused({ kind: "other-cluster", expected, found: clusterId });
  if (isMember(id)) return granted(membership);
  if (removed.includes(id)) return expired(id);
  if (clusterVersionMax < membership.clusterVersion) return refused({ kind: "build-too-old" });
  if (
    formerId !== undefined &&
    removed.includes(formerId) &&
    !departures.some((departure) => departure.id === formerId)
  )
    return refused({ kind: "removed-by-person", id: formerId });
  return undefined;
}

/**
 * Returns the change that the leader makes on its own initiative, or what it waits for. `undefined`: there is
 * nothing to heal.
 */
export function nextHealStep(situation: HealInput): HealStep | WaitVerdict | undefined {
  const { members, configuration } = situation.membership;
  const outcomes = [
    ...members.filter(isJoining).map((learner) => evaluateJoiningLearner(learner, situation)),
    ...members
      .filter(({ id }) => configuration.incoming.includes(id))
      .map((voter) => evaluateVoter(voter, situation)),
    evaluateInterimVoter(situation),
  ].filter((outcome) => outcome !== undefined);
  const step = outcomes.find(({ kind }) => kind === "step");
  return step === undefined ? outcomes[0] : (findBlocker(situation) ?? step);
}

function evaluateApplicant(applicant: Applicant, situation: HealInput): AdmissionVerdict | HealStep {
  const { membership, healthOf, limits, now } = situation;
  const { id, name, peerUrls, clientUrls } = applicant;
  // While a successor replaces a voter, both are voters of one name.
  if (isJoint(membership.configuration)) return findBlocker(situation)!;
  const formerMembers = findFormerMembers(applicant, situation);
  if ("kind" in formerMembers) return refused(formerMembers);
  // After an unfinished healing the name has a voter and a learner. The new learner inherits from the old
  // one. Otherwise a voter comes before a learner, so that the voter gets a successor.
  const former =
    formerMembers.find(({ replaces }) => formerMembers.some((member) => member.id === replaces)) ??
    formerMembers.find((member) => !isLearner(membership, member.id)) ??
    formerMembers[0];
  const role =
    former === undefined
      ? roleForNewcomer(applicant, situation)
      : inheritedRole(former, applicant, membership);
  if ("kind" in role) return refused(role);
  if (former === undefined && limits.admitsNoOthers === true) return refused({ kind: "needs-auto-heal" });
  for (const member of formerMembers) {
    const { unresponsiveMs, stableMs } = healthOf(member.id);
    // A member that runs steadily is not lost, so an applicant with its name or peer URL is refused. If the
    // applicant waited instead, it would replace that member as soon as the member restarts.
    const isRunningSteadily = stableMs >= limits.lostAfterMs;
    if (isRunningSteadily && hasOtherName(member, name))
      return refused(urlConflictRefusal(member, situation));
    if (isRunningSteadily && member.peerUrls.join() !== peerUrls.join())
      return refused({ kind: "name-taken", holder: member, peerUrls: member.peerUrls });
    if (unresponsiveMs === undefined)
      return wait(
        `${memberLabel(member)} still answers, so it is not replaced. Two processes may have the same name or peer URL`,
      );
    if (unresponsiveMs < limits.lostAfterMs)
      return wait(`the members make sure that ${memberLabel(member)} is gone`);
  }
  const blocker =
    findBlocker(situation) ?? (former && checkReplacementRate(former, ["lost", "silent"], situation));
  if (blocker !== undefined) return blocker;
  const joiningMember = membership.members.find(
    (other) => other.standing === "joining" && healthOf(other.id).unresponsiveMs === undefined,
  );
  // A learner whose voter answers again makes no progress, and must not hold up the others.
  if (
    joiningMember !== undefined &&
    (joiningMember.replaces === undefined || !isResponsive(joiningMember.replaces, situation))
  )
    return wait(`one member joins at a time, and ${memberLabel(joiningMember)} is not a voter yet`);
  const member = { id, name, peerUrls, clientUrls, ...role };
  return {
    kind: "step",
    change: { kind: "admit", member, ...(former && { former: former.id }), at: now },
    text: `${memberLabel(member)} joins as ${describeRole(member, former, applicant)}`,
  };
}

function describeRole(member: ClusterMember, former: ClusterMember | undefined, { wish }: Applicant): string {
  const isSpare = member.standing === "spare" && !isJoining(member);
  let role = "a learner";
  if (isSpare) role = "a spare";
  else if (isStandby(member)) role = "a standby";
  // After a failover, the former voters return as standbys that have quarantined their data.
  const emptied = isStandby(member) ? "has lost its data or quarantined them" : "has lost its data";
  if (former !== undefined)
    return `${role}, because ${memberLabel(former)} ${hasOtherName(former, member.name) ? "is gone from this peer URL" : emptied}`;
  return isSpare && wish !== "spare"
    ? `${role}, because a spare has taken its place. \`member promote\` makes it one more voter`
    : role;
}

/**
 * Returns the members that the applicant was before, or whose peer URL it takes over. Returns a refusal if
 * that is ambiguous or forbidden.
 */
function findFormerMembers(applicant: Applicant, situation: HealInput): ClusterMember[] | AdmissionRefusal {
  const { membership, limits } = situation;
  const { name, peerUrls } = applicant;
  const { members } = membership;
  // A raft-node without peer URLs shows those of its brokers, which all members share.
  const ownUrls = peerUrls.filter((url) => /^(?:https?|unixs?):/.test(url));
  const sameNameMembers = members.filter((member) => member.name === name);
  const sameUrlMembers = members.filter((member) => overlap(member.peerUrls, ownUrls));
  // A recovery lists its source at the address where it runs. After a swap of volumes, another member is
  // listed there too.
  const exactMatch = sameUrlMembers.find((member) => member.name === name);
  const isUnrelated = (member: ClusterMember): boolean =>
    exactMatch !== undefined &&
    hasOtherName(member, name) &&
    member.peerUrls.every((url) => !ownUrls.includes(url) || exactMatch.peerUrls.includes(url)) &&
    (member.replaces ?? member.id) !== (exactMatch.replaces ?? exactMatch.id);
  const urlOwners = sameUrlMembers.filter((member) => !isUnrelated(member));
  const otherNamedOwner = urlOwners.find((holder) => hasOtherName(holder, name));
  const mayTakeOver =
    mayReplace(applicant) &&
    limits.admitsNoOthers !== true &&
    sameNameMembers.every((member) => urlOwners.includes(member));
  if (otherNamedOwner !== undefined && !mayTakeOver) return urlConflictRefusal(otherNamedOwner, situation);
  const formerMembers = urlOwners.length > 0 ? urlOwners : sameNameMembers;
  const unreplacedMembers = formerMembers.filter(
    ({ replaces }) => !formerMembers.some(({ id }) => id === replaces),
  );
  if (unreplacedMembers.length <= 1) return formerMembers;
  const other = unreplacedMembers.find((member) => member.name !== name);
  if (other !== undefined) return urlConflictRefusal(other, situation);
  // Entries with both its name and its address can only be its own. It inherits from one, and the operator
  // removes the other.
  return urlOwners.length > 0 ? formerMembers : { kind: "name-ambiguous", name };
}

function mayReplace({ wish, onlyAdds }: Applicant): boolean {
  return wish === "voter" && onlyAdds !== true;
}

function hasOtherName(member: ClusterMember, name: string): boolean {
  return member.name !== name && member.name !== "";
}

function urlConflictRefusal(holder: ClusterMember, situation: HealInput): AdmissionRefusal {
  const last = findLastMovedMember(holder.peerUrls, situation);
  return last === undefined
    ? { kind: "url-taken", holder, isUnresponsive: !isResponsive(holder.id, situation) }
    : { kind: "url-outdated", holder, first: { id: last.member.id, runsAt: last.runsAt } };
}

function overlap(some: readonly string[], others: readonly string[]): boolean {
  return some.some((url) => others.includes(url));
}

/** The role with which an applicant joins as a learner, and the voter that it is to replace. */
type LearnerRole = Pick<ClusterMember, "standing" | "replaces">;

function inheritedRole(
  { id, standing, replaces }: ClusterMember,
  { wish }: Applicant,
  membership: Membership,
): LearnerRole {
  if (!isLearner(membership, id)) return { standing: "joining", replaces: id };
  if (standing !== undefined) return { standing, ...(replaces !== undefined && { replaces }) };
  if (wish === "return") return {};
  return { standing: wish === "voter" ? "joining" : wish };
}

/** Returns the role of an applicant that was not a member before, or why it is refused. */
function roleForNewcomer(applicant: Applicant, situation: HealInput): LearnerRole | AdmissionRefusal {
  const { name, wish } = applicant;
  const { members, departures, configuration } = situation.membership;
  if (configuration.learners.length >= LEARNERS_MAX)
    return { kind: "too-many-learners", learnersMax: LEARNERS_MAX };
  if (wish === "standby") return { standing: "standby" };
  // If a spare has replaced an unresponsive voter of this name, the applicant returns as a spare. As a voter
  // it would enlarge the cluster.
  const wasDisplaced = departures?.findLast((departure) => departure.name === name)?.why === "silent";
  if (wasDisplaced || wish === "spare") return { standing: "spare" };
  const suspectedVoter = mayReplace(applicant) ? findSuspectedVoter(situation) : undefined;
  if (suspectedVoter !== undefined) return { standing: "spare", replaces: suspectedVoter };
  if (wish === "voter") return { standing: "joining" };
  // Disks that went back in time may have lost the entry with its name. Another start under the listed id
  // would only retire again.
  const listed = members.find((member) => member.id === applicant.formerId && member.name === "");
  return listed === undefined ? { kind: "unknown-name", name } : { kind: "unnamed", listed, name };
}

/**
 * Returns the voter that is most likely dead and has no successor yet. One that has just died doesn't count
 * as unresponsive yet, only as unhealthy.
 */
function findSuspectedVoter(situation: HealInput): MemberId | undefined {
  const { membership, healthOf } = situation;
  return membership.configuration.incoming
    .filter((voter) => !healthOf(voter).isHealthy)
    .filter(
      (voter) =>
        !membership.members.some(({ id, replaces }) => replaces === voter && isResponsive(id, situation)),
    )
    .sort((a, b) => (healthOf(b).unresponsiveMs ?? -1) - (healthOf(a).unresponsiveMs ?? -1))[0];
}

function evaluateJoiningLearner(
  learner: ClusterMember,
  situation: HealInput,
): HealStep | WaitVerdict | undefined {
  const { membership, healthOf, limits } = situation;
  const replaced = membership.members.find(({ id }) => id === learner.replaces);
  const isSpare = learner.standing === "spare";
  // `evaluateVoter` decides when a spare replaces an unresponsive voter.
  if (isSpare && replaced !== undefined && !isResponsive(replaced.id, situation)) return undefined;
  const voter = isSpare ? undefined : replaced;
  const { stableMs, unresponsiveMs = 0 } = healthOf(learner.id);
  if (voter !== undefined && isResponsive(voter.id, situation)) {
    if (unresponsiveMs < limits.spareAfterMs)
      return wait(`${memberLabel(voter)} answers again, so ${memberLabel(learner)} does not replace it`);
    const text = `${memberLabel(learner)} is removed, because ${memberLabel(voter)} is back with its data`;
    return { kind: "step", change: { kind: "remove", id: learner.id }, text };
  }
  if (stableMs < limits.stableAfterMs)
    return wait(`${memberLabel(learner)} must catch up and be stable before it gets a vote`);
  if (voter === undefined)
    return {
      kind: "step",
      change: { kind: "promote", id: learner.id },
      text: `${memberLabel(learner)} becomes a voter`,
    };
  if (!isUnresponsiveFor(voter.id, limits.lostAfterMs, situation))
    return wait(`the members make sure that ${memberLabel(voter)} is gone`);
  const text = `${memberLabel(learner)} becomes a voter in place of ${memberLabel(voter)}`;
  return { kind: "step", change: { kind: "replace", id: voter.id, by: learner }, text };
}

/**
 * After a failover from another site, the source of the data is an interim voter. It gives up its vote once
 * all responsive members have theirs.
 */
function evaluateInterimVoter(situation: HealInput): HealStep | undefined {
  const { members, configuration, interimVoter } = situation.membership;
  const source = members.find(({ id }) => id === interimVoter && configuration.incoming.includes(id));
  const voters = configuration.incoming.filter((id) => id !== interimVoter);
  const isWaiting = members.some((member) => isJoining(member) && isResponsive(member.id, situation));
  if (source === undefined || isWaiting || checkHealthyMajority(voters, situation) !== undefined)
    return undefined;
  const text = `${memberLabel(source)} has passed its data on to the voting site, and becomes a standby`;
  return { kind: "step", change: { kind: "switch", voters }, text };
}

function evaluateVoter(voter: ClusterMember, situation: HealInput): HealStep | WaitVerdict | undefined {
  const { membership, healthOf, limits, now } = situation;
  const successors = membership.members.filter(
    ({ id, replaces }) => replaces === voter.id && isResponsive(id, situation),
  );
  const isSuccessorJoining = successors.some(({ standing }) => standing === "joining");
  // A machine that has joined to replace this voter goes first, so that the spare stays available.
  const spares =
    successors.length > 0
      ? successors
      : membership.members.filter(
          (member) =>
            member.standing === "spare" && !isJoining(member) && !isAtStandbySite(member, situation),
        );
  if (spares.length === 0 || isSuccessorJoining || isResponsive(voter.id, situation)) return undefined;
  const replacementLabel = successors.map(memberLabel)[0] ?? "A spare";
  if (!isUnresponsiveFor(voter.id, limits.spareAfterMs, situation))
    return wait(
      `${memberLabel(voter)} is silent. ${replacementLabel} takes its place after ${limits.spareAfterMs / 1000} s`,
    );
  const spare = sortSparesBySite(spares, voter, situation).find(
    ({ id }) => healthOf(id).stableMs >= limits.stableAfterMs,
  );
  if (spare === undefined) return wait(`${memberLabel(voter)} is silent, and no spare is stable`);
  const text = `${isJoining(spare) ? "" : "the spare "}${memberLabel(spare)} becomes a voter in place of ${memberLabel(voter)}, which is silent`;
  // The hourly limit counts only the earlier replacements by spares. A voter that has lost its disk too often
  // to be healed again must still be replaced by a spare.
  return (
    checkReplacementRate(voter, ["silent"], situation) ?? {
      kind: "step",
      change: { kind: "displace", id: voter.id, by: spare.id, at: now },
      text,
    }
  );
}

/**
 * Whether a spare is at a standby site. Such a spare waits until its site votes. If it replaced a voter of
 * another site, a switch to its own site would give that site one voter more than the operator has chosen.
 */
function isAtStandbySite({ site }: ClusterMember, situation: HealInput): boolean {
  if (site === undefined) return false;
  const { members, configuration } = situation.membership;
  // A standby that has just returned under a new id has not published its site yet, and may be the only one
  // of this site.
  const membersWithSites = members.map((member) =>
    member.clusterVersionMax === undefined &&
    isStandby(member) &&
    !isUnresponsiveFor(member.id, STARTUP_GRACE_MS, situation)
      ? { site, ...member }
      : member,
  );
  return standbySitesOf(membersWithSites, ({ id }) => configuration.incoming.includes(id)).includes(site);
}

/**
 * Sorts the spares that could replace a voter. One at the voter's site keeps the spread of the voters, so it
 * comes first. One that another unresponsive voter needs for the same reason comes last.
 */
function sortSparesBySite(
  spares: readonly ClusterMember[],
  voter: ClusterMember,
  situation: HealInput,
): ClusterMember[] {
  const { membership, siteOf } = situation;
  const rank = ({ id }: ClusterMember): number => {
    const site = siteOf?.(id);
    if (site === undefined) return 1;
    if (site === siteOf?.(voter.id)) return 0;
    const isNeeded = (other: MemberId): boolean =>
      siteOf?.(other) === site && !isResponsive(other, situation);
    return membership.configuration.incoming.some(isNeeded) ? 2 : 1;
  };
  return spares.toSorted((a, b) => rank(a) - rank(b));
}

function evaluateLeaveRequest(
  { id, ifSilent }: { readonly id: MemberId; readonly ifSilent?: boolean },
  situation: HealInput,
): AdmissionVerdict | HealStep {
  const { membership, limits, now } = situation;
  const member = membership.members.find((candidate) => candidate.id === id)!;
  const label = memberLabel(member);
  // A joining member may be unresponsive because it is still starting. It has no vote yet, so waiting longer
  // for it does no harm.
  const graceMs = Math.max(limits.lostAfterMs, isJoining(member) ? STARTUP_GRACE_MS : 0);
  if (ifSilent === true && !isUnresponsiveFor(id, graceMs, situation))
    return wait(`${label} leaves the cluster once it is silent`);
  const remainingVoters = membership.configuration.incoming.filter((voter) => voter !== id);
  if (remainingVoters.length === 0) return refused({ kind: "only-voter" });
  const blocker = findBlocker(situation) ?? checkHealthyMajority(remainingVoters, situation);
  if (blocker !== undefined) return blocker;
  const text = `${label} leaves the cluster`;
  return { kind: "step", change: { kind: "leave", id, at: now }, text };
}

/** Returns why no step at all may be taken now. */
function findBlocker(situation: HealInput): WaitVerdict | undefined {
  const { configuration } = situation.membership;
  if (isJoint(configuration)) return wait("another change of the members is not finished");
  if (situation.isDisputed) return wait("the members' data differ, and no majority agrees");
  // The new voters have no witness key at first. They need none, because a healthy half and one healthy
  // successor are a majority.
  if (couldBeQuorum(configuration, (id) => situation.healthOf(id).isHealthy)) return undefined;
  return checkHealthyMajority(configuration.incoming, situation);
}

function checkHealthyMajority(voters: readonly MemberId[], { healthOf }: HealInput): WaitVerdict | undefined {
  const healthy = voters.filter((id) => healthOf(id).isHealthy).length;
  if (isMajority(healthy, voters.length)) return undefined;
  return wait(
    `only ${healthy} of ${voters.length} voters are healthy and have equal hashes, which is no majority`,
  );
}

function checkReplacementRate(
  { name }: ClusterMember,
  countedReasons: readonly Departure["why"][],
  { membership, now, limits }: HealInput,
): WaitVerdict | undefined {
  // An earlier leader's clock may have been far ahead.
  const recent = (membership.departures ?? []).filter(
    (departure) =>
      departure.name === name &&
      countedReasons.includes(departure.why) &&
      Math.abs(now - departure.at) < HOUR_MS,
  );
  if (recent.length < limits.replacementsPerHourMax) return undefined;
  const until = new Date(recent.at(-limits.replacementsPerHourMax)!.at + HOUR_MS).toISOString();
  return wait(
    `${name} was replaced ${recent.length} times within an hour (--auto-heal-limit), and not again before ${until}. ` +
      "Check that its volume is mounted and sound",
  );
}

function isResponsive(member: MemberId, { healthOf }: HealInput): boolean {
  return healthOf(member).unresponsiveMs === undefined;
}

function isUnresponsiveFor(member: MemberId, ms: number, { healthOf }: HealInput): boolean {
  return (healthOf(member).unresponsiveMs ?? -1) >= ms;
}

function granted({ clusterId }: Membership): Extract<AdmissionVerdict, { kind: "granted" }> {
  return { kind: "granted", clusterId };
}

function wait(why: string): WaitVerdict {
  return { kind: "wait", why };
}

function expired(id: MemberId): AdmissionVerdict {
  return { kind: "expired", why: `member ${hexId(id)} was removed` };
}

function refused(cause: AdmissionRefusal): AdmissionVerdict {
  return { kind: "refused", cause, why: admissionRefusalText(cause) };
}
