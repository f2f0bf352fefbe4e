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
   * How long a member must be unresponsive before a new process with the same name or peer URL may replace
   * it.
   */
  readonly lostAfterMs: number;
  /**
   * How long a voter must be unresponsive before a spare (a learner kept in reserve), or a new machine at
   * another address, replaces it.
   */
  readonly spareAfterMs: number;
  /** How long a learner must have kept up before it gets a vote. */
  readonly stableAfterMs: number;
  /** How often members of one name may be replaced within an hour. */
  readonly replacementsPerHourMax: number;
  /**
   * If true, a process is admitted only to replace its own earlier identity: the member with the same name.
   * No process can add itself as an additional member.
   */
  readonly admitsOnlyReplacements?: boolean;
}

export interface MemberHealth {
  /** True if the member serves, follows the leader, and has the same effect hash as the leader. */
  readonly isHealthy: boolean;
  /**
   * How long the member has been unresponsive: unreachable for all members, or reachable but unable to take
   * part in Raft. `undefined` if the member is responsive.
   */
  readonly unresponsiveMs: number | undefined;
  /** How long the member has been healthy and has kept up with the leader, without a restart. */
  readonly stableMs: number;
  /**
   * The peer URLs that the member advertises, if it has reported them. They may differ from the URLs in the
   * member list.
   */
  readonly peerUrls?: readonly string[];
  /** The member's leader priority, if it has reported one. */
  readonly leaderPriority?: number;
}

/** Everything that the leader knows when it applies the healing rules. */
export interface HealInput {
  readonly membership: Membership;
  /** Describes the leader's own copy of the data: its cluster and its log. */
  readonly copy: Copy;
  readonly healthOf: (member: MemberId) => MemberHealth;
  /** Returns the site of a member. Default: no site is known. */
  readonly siteOf?: (member: MemberId) => string | undefined;
  /** True if the members' effect hashes differ, and no majority of the voters has the same hash. */
  readonly hasHashDispute: boolean;
  /** The wall-clock time in milliseconds since 1970. */
  readonly now: number;
  readonly limits: HealLimits;
}

/** A membership change that healing should propose. `text` describes the change for the operator. */
export interface HealStep {
  readonly kind: "step";
  readonly change: MembershipChange;
  readonly text: string;
}

type WaitVerdict = Extract<AdmissionVerdict, { kind: "wait" }>;

/**
 * The maximum number of learners that healing admits. The leader replicates to each learner, which is as much
 * work as replicating to a voter.
 */
export const LEARNERS_MAX = 8;
const HOUR_MS = 3_600_000;
/**
 * How long a new member may be unresponsive while it starts. On Kubernetes, the kubelet may take this long to
 * make the new pod's member file visible to the leader.
 */
const STARTUP_GRACE_MS = 120_000;

/**
 * Returns whether a learner will be promoted to a voter once it is stable.
 *
 * That includes a spare (a learner kept in reserve) whose `replaces` field names a voter. Such a spare has
 * asked for a vote while the named voter was unhealthy. The spare replaces the named voter. If the named
 * voter comes back instead, the spare becomes an additional voter.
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
export function evaluateHealRequest(request: HealRequest, healInput: HealInput): AdmissionVerdict | HealStep {
  const verdict = immediateVerdict(request, healInput.membership);
  if (verdict !== undefined) return verdict;
  if (request.kind !== "admit") return evaluateLeaveRequest(request, healInput);
  const outcome = evaluateApplicant(withListedPeerUrls(request.applicant, healInput), healInput);
  const isAdmission = outcome.kind === "step" && outcome.change.kind === "admit";
  if (!request.isTrial || !isAdmission) return outcome;
  const leaderLacksEntry = hasEntriesLeaderLacks(request.applicant, healInput);
  return {
    ...grantedVerdict(healInput.membership),
    ...(leaderLacksEntry && { lacksEntry: leaderLacksEntry }),
  };
}

/**
 * Returns the applicant (the process that asks to join) with the peer URLs that the member list must show for
 * it.
 *
 * These differ from its own URLs only if the volumes of two members were swapped. Each of the two members
 * then runs at the URLs that the list shows for the other. If one of them loses its data, its new process has
 * an address that the list shows for the other member. So the applicant takes the listed URLs of the member
 * with its own name. This way no address appears twice in the member list.
 */
function withListedPeerUrls(applicant: Applicant, healInput: HealInput): Applicant {
  const lastMovedMember = findLastMovedMember(applicant.peerUrls, healInput);
  const sameNameMember = healInput.membership.members.find(({ name }) => name === applicant.name);
  const wereVolumesSwapped =
    lastMovedMember !== undefined &&
    sameNameMember !== undefined &&
    shareAnyUrl(lastMovedMember.runsAt, sameNameMember.peerUrls);
  return wereVolumesSwapped ? { ...applicant, peerUrls: sameNameMember.peerUrls } : applicant;
}

/**
 * Follows a chain of members that don't run at their listed peer URLs. The chain starts with the member that
 * is listed at `peerUrls` but runs elsewhere. The next link is the member that is listed at that other
 * address, and so on.
 *
 * @returns The last member of the chain. No running member is listed at the address where that member runs.
 */
function findLastMovedMember(
  peerUrls: readonly string[],
  { membership: { members }, healthOf }: HealInput,
): { readonly member: ClusterMember; readonly runsAt: readonly string[] } | undefined {
  const movedMembers: NonNullable<ReturnType<typeof findLastMovedMember>>[] = [];
  for (;;) {
    const urlsToLookUp = movedMembers.at(-1)?.runsAt ?? peerUrls;
    const member = members.find(
      (candidate) =>
        shareAnyUrl(candidate.peerUrls, urlsToLookUp) && healthOf(candidate.id).peerUrls !== undefined,
    );
    if (member === undefined) return movedMembers.at(-1);
    const actualPeerUrls = healthOf(member.id).peerUrls!;
    if (shareAnyUrl(actualPeerUrls, urlsToLookUp) || movedMembers.some((link) => link.member === member))
      return undefined;
    movedMembers.push({ member, runsAt: actualPeerUrls });
  }
}

/**
 * Whether the old data of the applicant (the process that asks to join) contain committed entries that the
 * leader lacks.
 */
function hasEntriesLeaderLacks({ committed }: Applicant, { copy }: HealInput): boolean {
  if (committed === undefined) return false;
  return ["ahead", "diverged"].includes(
    compareCopies({ lineage: copy.lineage, last: committed, committed }, copy),
  );
}

/** Returns the leader's verdict on a healing request if the verdict doesn't depend on any member's health. */
export function immediateVerdict(request: HealRequest, membership: Membership): AdmissionVerdict | undefined {
  const { members, removed, departures = [], clusterId } = membership;
  if (!membership.isBootstrapped) return waitBecause("the cluster is still being founded");
  const isMember = (member: MemberId): boolean => members.some(({ id }) => id === member);
  if (request.kind === "check")
    return request.clusterId === clusterId && removed.includes(request.id)
      ? expiredVerdict(request.id)
      : grantedVerdict(membership);
  if (request.kind === "leave") return isMember(request.id) ? undefined : grantedVerdict(membership);
  const { id, formerId, clusterId: expectedClusterId = clusterId, clusterVersionMax } = request.applicant;
  if (expectedClusterId !== clusterId)
    return refusedVerdict({ kind: "other-cluster", expected: expectedClusterId, found: clusterId });
  if (isMember(id)) return grantedVerdict(membership);
  if (removed.includes(id)) return expiredVerdict(id);
  if (clusterVersionMax < membership.clusterVersion) return refusedVerdict({ kind: "build-too-old" });
  if (
    formerId !== undefined &&
    removed.includes(formerId) &&
    !departures.some((departure) => departure.id === formerId)
  )
    return refusedVerdict({ kind: "removed-by-person", id: formerId });
  return undefined;
}

/**
 * Returns the membership change that the leader should propose without being asked, or the reason why healing
 * waits. Returns `undefined` if there is nothing to heal.
 */
export function nextHealStep(healInput: HealInput): HealStep | WaitVerdict | undefined {
  const { members, configuration } = healInput.membership;
  const outcomes = [
    ...members.filter(isJoining).map((learner) => evaluateJoiningLearner(learner, healInput)),
    ...members
      .filter(({ id }) => configuration.incoming.includes(id))
      .map((voter) => evaluateVoter(voter, healInput)),
    evaluateInterimVoter(healInput),
  ].filter((outcome) => outcome !== undefined);
  const step = outcomes.find(({ kind }) => kind === "step");
  return step === undefined ? outcomes[0] : (findReasonToWait(healInput) ?? step);
}

function evaluateApplicant(applicant: Applicant, healInput: HealInput): AdmissionVerdict | HealStep {
  const { membership, healthOf, limits, now } = healInput;
  const { id, name, peerUrls, clientUrls } = applicant;
  // Wait during a joint configuration: a voter and its replacement are then both voters with the same name.
  if (isJoint(membership.configuration)) return findReasonToWait(healInput)!;
  const formerMembers = findFormerMembers(applicant, healInput);
  if ("kind" in formerMembers) return refusedVerdict(formerMembers);
  // Choose the former member whose role the applicant inherits. An unfinished replacement leaves both a voter
  // and a learner with the applicant's name. In that case choose the learner. Otherwise prefer a voter to a
  // learner, so that the voter gets a replacement.
  const formerMember =
    formerMembers.find(({ replaces }) => formerMembers.some((member) => member.id === replaces)) ??
    formerMembers.find((member) => !isLearner(membership, member.id)) ??
    formerMembers[0];
  const role =
    formerMember === undefined
      ? roleForNewcomer(applicant, healInput)
      : inheritedRole(formerMember, applicant, membership);
  if ("kind" in role) return refusedVerdict(role);
  if (formerMember === undefined && limits.admitsOnlyReplacements === true)
    return refusedVerdict({ kind: "needs-auto-heal" });
  for (const member of formerMembers) {
    const { unresponsiveMs, stableMs } = healthOf(member.id);
    // A member that runs steadily is not lost, so an applicant with its name or peer URL is refused. If the
    // applicant waited instead, it would replace that member as soon as the member restarts.
    const isRunningSteadily = stableMs >= limits.lostAfterMs;
    if (isRunningSteadily && hasOtherName(member, name))
      return refusedVerdict(urlConflictRefusal(member, healInput));
    if (isRunningSteadily && member.peerUrls.join() !== peerUrls.join())
      return refusedVerdict({ kind: "name-taken", holder: member, peerUrls: member.peerUrls });
    if (unresponsiveMs === undefined)
      return waitBecause(
        `${memberLabel(member)} still answers, so it is not replaced. Two processes may have the same name or peer URL`,
      );
    if (unresponsiveMs < limits.lostAfterMs)
      return waitBecause(`the members make sure that ${memberLabel(member)} is gone`);
  }
  const waitVerdict =
    findReasonToWait(healInput) ??
    (formerMember && checkReplacementRate(formerMember, ["lost", "silent"], healInput));
  if (waitVerdict !== undefined) return waitVerdict;
  const joiningMember = membership.members.find(
    (other) => other.standing === "joining" && healthOf(other.id).unresponsiveMs === undefined,
  );
  // Only one member may join at a time, so wait until the joining learner is a voter. There is one exception:
  // the learner was to replace a voter, and that voter responds again. The learner then won't be promoted, so
  // waiting is pointless.
  if (
    joiningMember !== undefined &&
    (joiningMember.replaces === undefined || !isResponsive(joiningMember.replaces, healInput))
  )
    return waitBecause(`one member joins at a time, and ${memberLabel(joiningMember)} is not a voter yet`);
  const member = { id, name, peerUrls, clientUrls, ...role };
  return {
    kind: "step",
    change: { kind: "admit", member, ...(formerMember && { former: formerMember.id }), at: now },
    text: `${memberLabel(member)} joins as ${describeRole(member, formerMember, applicant)}`,
  };
}

function describeRole(
  member: ClusterMember,
  formerMember: ClusterMember | undefined,
  { wish: requestedRole }: Applicant,
): string {
  const isSpare = member.standing === "spare" && !isJoining(member);
  let role = "a learner";
  if (isSpare) role = "a spare";
  else if (isStandby(member)) role = "a standby";
  // After a failover, the former voters return as standbys, with their old data quarantined.
  const dataLossText = isStandby(member) ? "has lost its data or quarantined them" : "has lost its data";
  if (formerMember !== undefined)
    return `${role}, because ${memberLabel(formerMember)} ${hasOtherName(formerMember, member.name) ? "is gone from this peer URL" : dataLossText}`;
  return isSpare && requestedRole !== "spare"
    ? `${role}, because a spare has taken its place. \`member promote\` makes it one more voter`
    : role;
}

/**
 * Returns the members that the applicant (the process that asks to join) would replace: its own earlier
 * identities, or the members that are listed with its peer URL. Returns a refusal if the match is ambiguous,
 * or if the applicant may not take over that URL.
 */
function findFormerMembers(applicant: Applicant, healInput: HealInput): ClusterMember[] | AdmissionRefusal {
  const { membership, limits } = healInput;
  const { name, peerUrls } = applicant;
  const { members } = membership;
  // Compare only etcd-style peer URLs. A raft-node without peer URLs advertises the URLs of its brokers,
  // which all members share.
  const applicantUrls = peerUrls.filter((url) => /^(?:https?|unixs?):/.test(url));
  const sameNameMembers = members.filter((member) => member.name === name);
  const sameUrlMembers = members.filter((member) => shareAnyUrl(member.peerUrls, applicantUrls));
  // Two members can be listed at one address after a recovery. The recovery lists its source member at the
  // address where that member really runs. If volumes were swapped, that address is already listed for
  // another member.
  const sameNameAndUrlMember = sameUrlMembers.find((member) => member.name === name);
  const sharesUrlByAccident = (member: ClusterMember): boolean =>
    sameNameAndUrlMember !== undefined &&
    hasOtherName(member, name) &&
    member.peerUrls.every(
      (url) => !applicantUrls.includes(url) || sameNameAndUrlMember.peerUrls.includes(url),
    ) &&
    (member.replaces ?? member.id) !== (sameNameAndUrlMember.replaces ?? sameNameAndUrlMember.id);
  const urlOwners = sameUrlMembers.filter((member) => !sharesUrlByAccident(member));
  const otherNamedOwner = urlOwners.find((holder) => hasOtherName(holder, name));
  const mayTakeOverUrl =
    mayReplaceOtherMember(applicant) &&
    limits.admitsOnlyReplacements !== true &&
    sameNameMembers.every((member) => urlOwners.includes(member));
  if (otherNamedOwner !== undefined && !mayTakeOverUrl) return urlConflictRefusal(otherNamedOwner, healInput);
  const formerMembers = urlOwners.length > 0 ? urlOwners : sameNameMembers;
  const membersExceptReplacements = formerMembers.filter(
    ({ replaces }) => !formerMembers.some(({ id }) => id === replaces),
  );
  if (membersExceptReplacements.length <= 1) return formerMembers;
  const otherNamedMember = membersExceptReplacements.find((member) => member.name !== name);
  if (otherNamedMember !== undefined) return urlConflictRefusal(otherNamedMember, healInput);
  // If several members have both the applicant's name and its address, they are all earlier identities of the
  // applicant. The applicant inherits the role of one of them, and the operator removes the rest.
  return urlOwners.length > 0 ? formerMembers : { kind: "name-ambiguous", name };
}

function mayReplaceOtherMember({ wish: requestedRole, onlyAdds }: Applicant): boolean {
  return requestedRole === "voter" && onlyAdds !== true;
}

function hasOtherName(member: ClusterMember, name: string): boolean {
  return member.name !== name && member.name !== "";
}

function urlConflictRefusal(urlOwner: ClusterMember, healInput: HealInput): AdmissionRefusal {
  const lastMovedMember = findLastMovedMember(urlOwner.peerUrls, healInput);
  return lastMovedMember === undefined
    ? { kind: "url-taken", holder: urlOwner, isUnresponsive: !isResponsive(urlOwner.id, healInput) }
    : {
        kind: "url-outdated",
        holder: urlOwner,
        first: { id: lastMovedMember.member.id, runsAt: lastMovedMember.runsAt },
      };
}

function shareAnyUrl(urls: readonly string[], otherUrls: readonly string[]): boolean {
  return urls.some((url) => otherUrls.includes(url));
}

/**
 * The role of a process that joins as a learner. `standing` is what healing plans for the learner ("joining",
 * "spare" or "standby"). `replaces` is the voter that the learner is to replace.
 */
type LearnerRole = Pick<ClusterMember, "standing" | "replaces">;

function inheritedRole(
  { id, standing, replaces }: ClusterMember,
  { wish: requestedRole }: Applicant,
  membership: Membership,
): LearnerRole {
  if (!isLearner(membership, id)) return { standing: "joining", replaces: id };
  if (standing !== undefined) return { standing, ...(replaces !== undefined && { replaces }) };
  if (requestedRole === "return") return {};
  return { standing: requestedRole === "voter" ? "joining" : requestedRole };
}

/** Returns the role of an applicant that was not a member before, or why it is refused. */
function roleForNewcomer(applicant: Applicant, healInput: HealInput): LearnerRole | AdmissionRefusal {
  const { name, wish: requestedRole } = applicant;
  const { members, departures, configuration } = healInput.membership;
  if (configuration.learners.length >= LEARNERS_MAX)
    return { kind: "too-many-learners", learnersMax: LEARNERS_MAX };
  if (requestedRole === "standby") return { standing: "standby" };
  // If a spare has replaced an unresponsive voter of this name, the process rejoins as a spare (a learner
  // kept in reserve). Rejoining as a voter would enlarge the cluster.
  const wasReplacedBySpare = departures?.findLast((departure) => departure.name === name)?.why === "silent";
  if (wasReplacedBySpare || requestedRole === "spare") return { standing: "spare" };
  const suspectedVoter = mayReplaceOtherMember(applicant) ? findSuspectedVoter(healInput) : undefined;
  if (suspectedVoter !== undefined) return { standing: "spare", replaces: suspectedVoter };
  if (requestedRole === "voter") return { standing: "joining" };
  // After a disk rollback, the log may lack the entry that published the applicant's name. Its former id is
  // then listed without a name. Restarting the process under that id would not help, because the process
  // would give up the id again.
  const unnamedMember = members.find((member) => member.id === applicant.formerId && member.name === "");
  return unnamedMember === undefined
    ? { kind: "unknown-name", name }
    : { kind: "unnamed", listed: unnamedMember, name };
}

/**
 * Returns the voter that is most likely dead and has no replacement yet. A voter that has just died counts
 * only as unhealthy, not yet as unresponsive.
 */
function findSuspectedVoter(healInput: HealInput): MemberId | undefined {
  const { membership, healthOf } = healInput;
  return membership.configuration.incoming
    .filter((voter) => !healthOf(voter).isHealthy)
    .filter(
      (voter) =>
        !membership.members.some(({ id, replaces }) => replaces === voter && isResponsive(id, healInput)),
    )
    .sort((a, b) => (healthOf(b).unresponsiveMs ?? -1) - (healthOf(a).unresponsiveMs ?? -1))[0];
}

function evaluateJoiningLearner(
  learner: ClusterMember,
  healInput: HealInput,
): HealStep | WaitVerdict | undefined {
  const { membership, healthOf, limits } = healInput;
  const memberToReplace = membership.members.find(({ id }) => id === learner.replaces);
  const isSpare = learner.standing === "spare";
  // `evaluateVoter` decides when a spare replaces an unresponsive voter.
  if (isSpare && memberToReplace !== undefined && !isResponsive(memberToReplace.id, healInput))
    return undefined;
  const voterToReplace = isSpare ? undefined : memberToReplace;
  const { stableMs, unresponsiveMs = 0 } = healthOf(learner.id);
  if (voterToReplace !== undefined && isResponsive(voterToReplace.id, healInput)) {
    if (unresponsiveMs < limits.spareAfterMs)
      return waitBecause(
        `${memberLabel(voterToReplace)} answers again, so ${memberLabel(learner)} does not replace it`,
      );
    const text = `${memberLabel(learner)} is removed, because ${memberLabel(voterToReplace)} is back with its data`;
    return { kind: "step", change: { kind: "remove", id: learner.id }, text };
  }
  if (stableMs < limits.stableAfterMs)
    return waitBecause(`${memberLabel(learner)} must catch up and be stable before it gets a vote`);
  if (voterToReplace === undefined)
    return {
      kind: "step",
      change: { kind: "promote", id: learner.id },
      text: `${memberLabel(learner)} becomes a voter`,
    };
  if (!isUnresponsiveFor(voterToReplace.id, limits.lostAfterMs, healInput))
    return waitBecause(`the members make sure that ${memberLabel(voterToReplace)} is gone`);
  const text = `${memberLabel(learner)} becomes a voter in place of ${memberLabel(voterToReplace)}`;
  return { kind: "step", change: { kind: "replace", id: voterToReplace.id, by: learner }, text };
}

/**
 * Returns the step that demotes the interim voter, if that step is due. After a failover, the new cluster
 * starts from the data of one member. If that member's site is not meant to vote, the member is only an
 * interim voter. It becomes a standby once all responsive joining members have become voters.
 */
function evaluateInterimVoter(healInput: HealInput): HealStep | undefined {
  const { members, configuration, interimVoter } = healInput.membership;
  const interimMember = members.find(({ id }) => id === interimVoter && configuration.incoming.includes(id));
  const permanentVoters = configuration.incoming.filter((id) => id !== interimVoter);
  const isAnyMemberJoining = members.some(
    (member) => isJoining(member) && isResponsive(member.id, healInput),
  );
  if (
    interimMember === undefined ||
    isAnyMemberJoining ||
    checkHealthyMajority(permanentVoters, healInput) !== undefined
  )
    return undefined;
  const text = `${memberLabel(interimMember)} has passed its data on to the voting site, and becomes a standby`;
  return { kind: "step", change: { kind: "switch", voters: permanentVoters }, text };
}

function evaluateVoter(voter: ClusterMember, healInput: HealInput): HealStep | WaitVerdict | undefined {
  const { membership, healthOf, limits, now } = healInput;
  const replacements = membership.members.filter(
    ({ id, replaces }) => replaces === voter.id && isResponsive(id, healInput),
  );
  const isReplacementJoining = replacements.some(({ standing }) => standing === "joining");
  // Prefer a learner that has joined to replace this particular voter. The other spares then stay available
  // for any voter.
  const spares =
    replacements.length > 0
      ? replacements
      : membership.members.filter(
          (member) =>
            member.standing === "spare" && !isJoining(member) && !isAtStandbySite(member, healInput),
        );
  if (spares.length === 0 || isReplacementJoining || isResponsive(voter.id, healInput)) return undefined;
  const replacementLabel = replacements.map(memberLabel)[0] ?? "A spare";
  if (!isUnresponsiveFor(voter.id, limits.spareAfterMs, healInput))
    return waitBecause(
      `${memberLabel(voter)} is silent. ${replacementLabel} takes its place after ${limits.spareAfterMs / 1000} s`,
    );
  const spare = sortSparesBySite(spares, voter, healInput).find(
    ({ id }) => healthOf(id).stableMs >= limits.stableAfterMs,
  );
  if (spare === undefined) return waitBecause(`${memberLabel(voter)} is silent, and no spare is stable`);
  const text = `${isJoining(spare) ? "" : "the spare "}${memberLabel(spare)} becomes a voter in place of ${memberLabel(voter)}, which is silent`;
  // The hourly limit counts only the earlier replacements by spares. A voter that has lost its disk too often
  // to be healed again must still be replaced by a spare.
  return (
    checkReplacementRate(voter, ["silent"], healInput) ?? {
      kind: "step",
      change: { kind: "displace", id: voter.id, by: spare.id, at: now },
      text,
    }
  );
}

/**
 * Whether a spare (a learner kept in reserve) is at a standby site. Such a spare is not used until its site
 * becomes a voting site. If the spare replaced a voter of another site, a later switchover to the spare's
 * site would give that site one voter more than the operator has chosen.
 */
function isAtStandbySite({ site }: ClusterMember, healInput: HealInput): boolean {
  if (site === undefined) return false;
  const { members, configuration } = healInput.membership;
  // A standby that has just rejoined under a new id has not published its site yet. It may be the only
  // standby at the spare's site, so assume that it is at that site.
  const membersWithSites = members.map((member) =>
    member.clusterVersionMax === undefined &&
    isStandby(member) &&
    !isUnresponsiveFor(member.id, STARTUP_GRACE_MS, healInput)
      ? { site, ...member }
      : member,
  );
  return standbySitesOf(membersWithSites, ({ id }) => configuration.incoming.includes(id)).includes(site);
}

/**
 * Sorts the spares that could replace a voter, best first. A spare at the voter's site comes first, because
 * it preserves the distribution of voters over the sites. A spare at the site of another unresponsive voter
 * comes last, because that voter needs it.
 */
function sortSparesBySite(
  spares: readonly ClusterMember[],
  voter: ClusterMember,
  healInput: HealInput,
): ClusterMember[] {
  const { membership, siteOf } = healInput;
  const preferenceRank = ({ id }: ClusterMember): number => {
    const site = siteOf?.(id);
    if (site === undefined) return 1;
    if (site === siteOf?.(voter.id)) return 0;
    const isUnresponsiveAtSite = (otherVoter: MemberId): boolean =>
      siteOf?.(otherVoter) === site && !isResponsive(otherVoter, healInput);
    return membership.configuration.incoming.some(isUnresponsiveAtSite) ? 2 : 1;
  };
  return spares.toSorted((a, b) => preferenceRank(a) - preferenceRank(b));
}

function evaluateLeaveRequest(
  { id, ifSilent }: { readonly id: MemberId; readonly ifSilent?: boolean },
  healInput: HealInput,
): AdmissionVerdict | HealStep {
  const { membership, limits, now } = healInput;
  const member = membership.members.find((candidate) => candidate.id === id)!;
  const leavingMemberLabel = memberLabel(member);
  // A joining member may be unresponsive because it is still starting. It has no vote yet, so waiting longer
  // for it does no harm.
  const requiredSilenceMs = Math.max(limits.lostAfterMs, isJoining(member) ? STARTUP_GRACE_MS : 0);
  if (ifSilent === true && !isUnresponsiveFor(id, requiredSilenceMs, healInput))
    return waitBecause(`${leavingMemberLabel} leaves the cluster once it is silent`);
  const remainingVoters = membership.configuration.incoming.filter((voter) => voter !== id);
  if (remainingVoters.length === 0) return refusedVerdict({ kind: "only-voter" });
  const waitVerdict = findReasonToWait(healInput) ?? checkHealthyMajority(remainingVoters, healInput);
  if (waitVerdict !== undefined) return waitVerdict;
  const text = `${leavingMemberLabel} leaves the cluster`;
  return { kind: "step", change: { kind: "leave", id, at: now }, text };
}

/** Returns the reason why healing must not change the membership now, if there is such a reason. */
function findReasonToWait(healInput: HealInput): WaitVerdict | undefined {
  const { configuration } = healInput.membership;
  if (isJoint(configuration)) return waitBecause("another change of the members is not finished");
  if (healInput.hasHashDispute) return waitBecause("the members' data differ, and no majority agrees");
  // Half of the voters suffice if the cluster has a witness (an external tie-breaker). The new set of voters
  // has no witness at first, but needs none: the healthy half plus one healthy replacement is a majority.
  if (couldBeQuorum(configuration, (id) => healInput.healthOf(id).isHealthy)) return undefined;
  return checkHealthyMajority(configuration.incoming, healInput);
}

/** Returns a "wait" verdict unless a majority of `voters` is healthy. */
function checkHealthyMajority(voters: readonly MemberId[], { healthOf }: HealInput): WaitVerdict | undefined {
  const healthyCount = voters.filter((id) => healthOf(id).isHealthy).length;
  if (isMajority(healthyCount, voters.length)) return undefined;
  return waitBecause(
    `only ${healthyCount} of ${voters.length} voters are healthy and have equal hashes, which is no majority`,
  );
}

/**
 * Returns a "wait" verdict if members of this name were replaced too often within the last hour. Only
 * departures with one of the `countedReasons` count.
 */
function checkReplacementRate(
  { name }: ClusterMember,
  countedReasons: readonly Departure["why"][],
  { membership, now, limits }: HealInput,
): WaitVerdict | undefined {
  // Use the absolute time difference. An earlier leader's clock may have been far ahead, so a departure can
  // be dated in the future.
  const recentDepartures = (membership.departures ?? []).filter(
    (departure) =>
      departure.name === name &&
      countedReasons.includes(departure.why) &&
      Math.abs(now - departure.at) < HOUR_MS,
  );
  if (recentDepartures.length < limits.replacementsPerHourMax) return undefined;
  const blockedUntil = new Date(
    recentDepartures.at(-limits.replacementsPerHourMax)!.at + HOUR_MS,
  ).toISOString();
  return waitBecause(
    `${name} was replaced ${recentDepartures.length} times within an hour (--auto-heal-limit), and not again before ${blockedUntil}. ` +
      "Check that its volume is mounted and sound",
  );
}

function isResponsive(member: MemberId, { healthOf }: HealInput): boolean {
  return healthOf(member).unresponsiveMs === undefined;
}

function isUnresponsiveFor(member: MemberId, durationMs: number, { healthOf }: HealInput): boolean {
  return (healthOf(member).unresponsiveMs ?? -1) >= durationMs;
}

function grantedVerdict({ clusterId }: Membership): Extract<AdmissionVerdict, { kind: "granted" }> {
  return { kind: "granted", clusterId };
}

function waitBecause(why: string): WaitVerdict {
  return { kind: "wait", why };
}

function expiredVerdict(id: MemberId): AdmissionVerdict {
  return { kind: "expired", why: `member ${hexId(id)} was removed` };
}

function refusedVerdict(cause: AdmissionRefusal): AdmissionVerdict {
  return { kind: "refused", cause, why: admissionRefusalText(cause) };
}
