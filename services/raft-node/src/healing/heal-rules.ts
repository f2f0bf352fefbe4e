/**
 * The rules by which the leader replaces lost members, and lets others join or leave.
 *
 * A member that has lost its data has forgotten its votes and the entries that it acknowledged. So it must not come back under its id. With
 * etcd, an operator removes the member and adds a new one. A program that did the same would be dangerous: it may take a member for lost
 * that is only cut off, and between the two changes the cluster has a voter less.
 *
 * So healing never takes a voter away without putting another in its place, in the same change. The number of voters changes only if a
 * member joins or leaves, or a person changes it. A replacement has these steps:
 *
 * 1. An empty process, the *applicant*, asks for admission with a new id.
 * 2. The leader waits until no member has heard the old member of that name or peer URL for `lostAfterMs`.
 * 3. The applicant is admitted as a learner, with a note of the voter that it `replaces`.
 * 4. When the learner has kept up for `stableAfterMs`, one joint change gives it the vote and removes the old voter. If that voter answers
 *    again before, it stays.
 *
 * A *spare* is a learner that waits to take the place of any voter that stays silent. No step is taken unless a majority of the voters is
 * healthy and has equal hashes, or half of them with a witness.
 *
 * The rules are pure: the leader tells them what it knows, and proposes the step that they return. The progress of a healing is stored in
 * the replicated membership, not in the leader's memory. So a new leader continues it, and only starts the waiting times again.
 */
import { hexId } from "@quorate/base";
import { admissionRefusalText, memberLabel, type AdmissionRefusal, type Verdict } from "@quorate/lifecycle";
import { compareCopies, type Copy } from "@quorate/lineage";
import { couldBeQuorum, isMajority, isStandby, standbySitesOf } from "@quorate/quorum";
import { isJoint, type MemberId } from "@quorate/raft";
import {
  hasRun,
  isLearner,
  type ClusterMember,
  type Departure,
  type Membership,
  type MembershipChange,
} from "@quorate/state-machine";
import type { Applicant, HealRequest, SurveyReport } from "./heal-messages";

/** Times are in milliseconds. */
export interface HealLimits {
  /** How long nobody must have heard a member before a process of its name or at its peer URL may replace it. */
  readonly lostAfterMs: number;
  /** How long nobody must have heard a voter before a spare or a new machine elsewhere takes its place. */
  readonly spareAfterMs: number;
  /** How long a learner must have kept up before it gets a vote. */
  readonly stableAfterMs: number;
  /** How often members of one name may be replaced within an hour. */
  readonly perHourMax: number;
  /** If set, an applicant is admitted only in place of a member that it was before. Nobody can add itself as a further member. */
  readonly admitsNoOthers?: boolean;
}

export interface MemberHealth {
  /** It serves, follows the leader, and has the leader's hash. */
  readonly isHealthy: boolean;
  /** How long no member has heard it, or it has answered without being able to take part. `undefined`: it is not silent. */
  readonly silentMs: number | undefined;
  /** How long it has been healthy and kept up, without a restart. */
  readonly stableMs: number;
  /** Those that it advertises, if it has told them. The list of members may have others. */
  readonly peerUrls?: readonly string[];
  /** If it has told it. */
  readonly leaderPriority?: number;
}

export interface Situation {
  readonly membership: Membership;
  /** The leader's own data. */
  readonly copy: Copy;
  readonly healthOf: (member: MemberId) => MemberHealth;
  /** Default: no site is known. */
  readonly siteOf?: (member: MemberId) => string | undefined;
  /** Members differ, and no majority agrees. */
  readonly isDisputed: boolean;
  /** In milliseconds since 1970. */
  readonly now: number;
  readonly limits: HealLimits;
}

/** A change to propose. `text` says what it does. */
export interface Step {
  readonly kind: "step";
  readonly change: MembershipChange;
  readonly text: string;
}

type Wait = Extract<Verdict, { kind: "wait" }>;

/** Each learner costs the leader as much as a voter. */
export const LEARNERS_MAX = 8;
const HOUR_MS = 3_600_000;
/** How long a new member may be silent while it starts. The kubelet may take as long to show its file to the leader. */
const STARTING_MS = 120_000;

/**
 * Returns whether a learner gets a vote once it is stable. A spare with `replaces` asked for a vote while that voter was not well. It takes
 * the voter's place like any spare, or becomes one more voter if that comes back.
 */
export function isJoining({ standing, replaces }: ClusterMember): boolean {
  return standing === "joining" || replaces !== undefined;
}

export function whoHasRun({ members }: Membership): SurveyReport["hasRun"] {
  return Object.fromEntries(members.map((member) => [hexId(member.id), hasRun(member)]));
}

export function judgeRequest(request: HealRequest, situation: Situation): Verdict | Step {
  const settled = settledVerdict(request, situation.membership);
  if (settled !== undefined) return settled;
  if (request.kind !== "admit") return judgeLeaving(request, situation);
  const outcome = judgeApplicant(asListed(request.applicant, situation), situation);
  const isAdmission = outcome.kind === "step" && outcome.change.kind === "admit";
  if (!request.isTrial || !isAdmission) return outcome;
  const lacksEntry = hasOwnWrites(request.applicant, situation);
  return { ...granted(situation.membership), ...(lacksEntry && { lacksEntry }) };
}

/**
 * Two members that have got each other's volumes run at each other's listed peer URLs. If one of them loses its data, the list has its
 * address for the other one. Its successor then inherits the entry of its namesake, so the list keeps one entry for each address.
 */
function asListed(applicant: Applicant, situation: Situation): Applicant {
  const last = lastDisplaced(applicant.peerUrls, situation);
  const namesake = situation.membership.members.find(({ name }) => name === applicant.name);
  const isSwap = last !== undefined && namesake !== undefined && overlap(last.runsAt, namesake.peerUrls);
  return isSwap ? { ...applicant, peerUrls: namesake.peerUrls } : applicant;
}

/**
 * Finds the member that is listed at these peer URLs but runs elsewhere, then the one that is listed there, and so on.
 *
 * @returns The last one of them. No member that runs has its address in the list.
 */
function lastDisplaced(
  peerUrls: readonly string[],
  { membership: { members }, healthOf }: Situation,
): { readonly member: ClusterMember; readonly runsAt: readonly string[] } | undefined {
  const chain: NonNullable<ReturnType<typeof lastDisplaced>>[] = [];
  for (;;) {
    const urls = chain.at(-1)?.runsAt ?? peerUrls;
    const member = members.find(
      (one) => overlap(one.peerUrls, urls) && healthOf(one.id).peerUrls !== undefined,
    );
    if (member === undefined) return chain.at(-1);
    const runsAt = healthOf(member.id).peerUrls!;
    if (overlap(runsAt, urls) || chain.some((one) => one.member === member)) return undefined;
    chain.push({ member, runsAt });
  }
}

/** Whether the applicant's old data have committed entries that the leader lacks. */
function hasOwnWrites({ committed }: Applicant, { copy }: Situation): boolean {
  if (committed === undefined) return false;
  return ["ahead", "diverged"].includes(
    compareCopies({ lineage: copy.lineage, last: committed, committed }, copy),
  );
}

/** Returns the verdict if it doesn't depend on anybody's health. */
export function settledVerdict(request: HealRequest, membership: Membership): Verdict | undefined {
  const { members, removed, departures = [], clusterId } = membership;
  if (!membership.founded) return wait("the cluster is still being founded");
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
  if (formerId !== undefined && removed.includes(formerId) && !departures.some((one) => one.id === formerId))
    return refused({ kind: "removed-by-person", id: formerId });
  return undefined;
}

/** Returns what the leader does unasked, or waits for. `undefined`: there is nothing to heal. */
export function nextStep(situation: Situation): Step | Wait | undefined {
  const { members, configuration } = situation.membership;
  const outcomes = [
    ...members.filter(isJoining).map((one) => judgeJoining(one, situation)),
    ...members
      .filter(({ id }) => configuration.incoming.includes(id))
      .map((one) => judgeVoter(one, situation)),
    judgeInterimVoter(situation),
  ].filter((outcome) => outcome !== undefined);
  const step = outcomes.find(({ kind }) => kind === "step");
  return step === undefined ? outcomes[0] : (obstacle(situation) ?? step);
}

function judgeApplicant(applicant: Applicant, situation: Situation): Verdict | Step {
  const { membership, healthOf, limits, now } = situation;
  const { id, name, peerUrls, clientUrls } = applicant;
  // While a successor takes a voter's place, both are voters of one name.
  if (isJoint(membership.configuration)) return obstacle(situation)!;
  const selves = formerSelves(applicant, situation);
  if ("kind" in selves) return refused(selves);
  // After an unfinished healing the name has a voter and a learner. The new learner inherits from the old one.
  // Otherwise a voter comes before a learner, so that the voter gets a successor.
  const former =
    selves.find(({ replaces }) => selves.some((self) => self.id === replaces)) ??
    selves.find((self) => !isLearner(membership, self.id)) ??
    selves[0];
  const place =
    former === undefined ? newPlace(applicant, situation) : placeOf(former, applicant, membership);
  if ("kind" in place) return refused(place);
  if (former === undefined && limits.admitsNoOthers === true) return refused({ kind: "needs-auto-heal" });
  for (const self of selves) {
    const { silentMs, stableMs } = healthOf(self.id);
    // A member that runs steadily is not lost, so an applicant with its name or peer URL is refused. If the applicant waited instead, it
    // would take that member's place as soon as the member restarts.
    const runs = stableMs >= limits.lostAfterMs;
    if (runs && isStranger(self, name)) return refused(sameUrl(self, situation));
    if (runs && self.peerUrls.join() !== peerUrls.join())
      return refused({ kind: "name-taken", holder: self, peerUrls: self.peerUrls });
    if (silentMs === undefined)
      return wait(
        `${memberLabel(self)} still answers, so it is not replaced. Two processes may have the same name or peer URL`,
      );
    if (silentMs < limits.lostAfterMs) return wait(`the members make sure that ${memberLabel(self)} is gone`);
  }
  const hindrance = obstacle(situation) ?? (former && overLimit(former, ["lost", "silent"], situation));
  if (hindrance !== undefined) return hindrance;
  const busy = membership.members.find(
    (other) => other.standing === "joining" && healthOf(other.id).silentMs === undefined,
  );
  // A learner whose voter answers again makes no progress, and must not hold up the others.
  if (busy !== undefined && (busy.replaces === undefined || !answers(busy.replaces, situation)))
    return wait(`one member joins at a time, and ${memberLabel(busy)} is not a voter yet`);
  const member = { id, name, peerUrls, clientUrls, ...place };
  return {
    kind: "step",
    change: { kind: "admit", member, ...(former && { former: former.id }), at: now },
    text: `${memberLabel(member)} joins as ${roleText(member, former, applicant)}`,
  };
}

function roleText(member: ClusterMember, former: ClusterMember | undefined, { wish }: Applicant): string {
  const isSpare = member.standing === "spare" && !isJoining(member);
  const role = isSpare ? "a spare" : isStandby(member) ? "a standby" : "a learner";
  // After a failover, the former voters return as standbys that have quarantined their data.
  const emptied = isStandby(member) ? "has lost its data or quarantined them" : "has lost its data";
  if (former !== undefined)
    return `${role}, because ${memberLabel(former)} ${isStranger(former, member.name) ? "is gone from this peer URL" : emptied}`;
  return isSpare && wish !== "spare"
    ? `${role}, because a spare has taken its place. \`member promote\` makes it one more voter`
    : role;
}

/** Returns the members that the applicant was or whose peer URL it takes over, or why that can't be told. */
function formerSelves(applicant: Applicant, situation: Situation): ClusterMember[] | AdmissionRefusal {
  const { membership, limits } = situation;
  const { name, peerUrls } = applicant;
  const { members } = membership;
  // A raft-node without peer URLs shows those of its brokers, which all members share.
  const own = peerUrls.filter((url) => /^(?:https?|unixs?):/.test(url));
  const namesakes = members.filter((member) => member.name === name);
  const listed = members.filter((member) => overlap(member.peerUrls, own));
  // A recovery lists its source at the address where it runs. After a swap of volumes, another member is listed there too.
  const named = listed.find((member) => member.name === name);
  const isBystander = (member: ClusterMember): boolean =>
    named !== undefined &&
    isStranger(member, name) &&
    member.peerUrls.every((url) => !own.includes(url) || named.peerUrls.includes(url)) &&
    (member.replaces ?? member.id) !== (named.replaces ?? named.id);
  const holders = listed.filter((member) => !isBystander(member));
  const stranger = holders.find((holder) => isStranger(holder, name));
  const mayTakeOver =
    mayReplace(applicant) &&
    limits.admitsNoOthers !== true &&
    namesakes.every((one) => holders.includes(one));
  if (stranger !== undefined && !mayTakeOver) return sameUrl(stranger, situation);
  const selves = holders.length > 0 ? holders : namesakes;
  const places = selves.filter(({ replaces }) => !selves.some(({ id }) => id === replaces));
  if (places.length <= 1) return selves;
  const other = places.find((member) => member.name !== name);
  if (other !== undefined) return sameUrl(other, situation);
  // Entries with both its name and its address can only be its own. It inherits from one, and the operator removes the other.
  return holders.length > 0 ? selves : { kind: "name-ambiguous", name };
}

function mayReplace({ wish, onlyAdds }: Applicant): boolean {
  return wish === "voter" && onlyAdds !== true;
}

function isStranger(member: ClusterMember, name: string): boolean {
  return member.name !== name && member.name !== "";
}

function sameUrl(holder: ClusterMember, situation: Situation): AdmissionRefusal {
  const last = lastDisplaced(holder.peerUrls, situation);
  return last === undefined
    ? { kind: "url-taken", holder, isSilent: !answers(holder.id, situation) }
    : { kind: "url-outdated", holder, first: { id: last.member.id, runsAt: last.runsAt } };
}

function overlap(some: readonly string[], others: readonly string[]): boolean {
  return some.some((url) => others.includes(url));
}

type Place = Pick<ClusterMember, "standing" | "replaces">;

function placeOf(
  { id, standing, replaces }: ClusterMember,
  { wish }: Applicant,
  membership: Membership,
): Place {
  if (!isLearner(membership, id)) return { standing: "joining", replaces: id };
  if (standing !== undefined) return { standing, ...(replaces !== undefined && { replaces }) };
  if (wish === "return") return {};
  return { standing: wish === "voter" ? "joining" : wish };
}

/** Returns the place of an applicant that is no member, or why it gets none. */
function newPlace(applicant: Applicant, situation: Situation): Place | AdmissionRefusal {
  const { name, wish } = applicant;
  const { members, departures, configuration } = situation.membership;
  if (configuration.learners.length >= LEARNERS_MAX)
    return { kind: "too-many-learners", learnersMax: LEARNERS_MAX };
  if (wish === "standby") return { standing: "standby" };
  // If a spare has replaced a silent voter of this name, the applicant returns as a spare. As a voter it would enlarge the cluster.
  const wasDisplaced = departures?.findLast((one) => one.name === name)?.why === "silent";
  if (wasDisplaced || wish === "spare") return { standing: "spare" };
  const doubtful = mayReplace(applicant) ? doubtfulVoter(situation) : undefined;
  if (doubtful !== undefined) return { standing: "spare", replaces: doubtful };
  if (wish === "voter") return { standing: "joining" };
  // Disks that went back in time may have lost the entry with its name. Another start under the listed id would only retire again.
  const listed = members.find((one) => one.id === applicant.formerId && one.name === "");
  return listed === undefined ? { kind: "unknown-name", name } : { kind: "unnamed", listed, name };
}

/** Returns the voter that is most likely dead and has no successor yet. One that has just died is not silent yet, only not healthy. */
function doubtfulVoter(situation: Situation): MemberId | undefined {
  const { membership, healthOf } = situation;
  return membership.configuration.incoming
    .filter((voter) => !healthOf(voter).isHealthy)
    .filter(
      (voter) => !membership.members.some(({ id, replaces }) => replaces === voter && answers(id, situation)),
    )
    .sort((a, b) => (healthOf(b).silentMs ?? -1) - (healthOf(a).silentMs ?? -1))[0];
}

function judgeJoining(learner: ClusterMember, situation: Situation): Step | Wait | undefined {
  const { membership, healthOf, limits } = situation;
  const replaced = membership.members.find(({ id }) => id === learner.replaces);
  const isSpare = learner.standing === "spare";
  // `judgeVoter` decides when a spare takes the place of a silent voter.
  if (isSpare && replaced !== undefined && !answers(replaced.id, situation)) return undefined;
  const voter = isSpare ? undefined : replaced;
  const { stableMs, silentMs = 0 } = healthOf(learner.id);
  if (voter !== undefined && answers(voter.id, situation)) {
    if (silentMs < limits.spareAfterMs)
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
  if (!isSilentFor(voter.id, limits.lostAfterMs, situation))
    return wait(`the members make sure that ${memberLabel(voter)} is gone`);
  const text = `${memberLabel(learner)} becomes a voter in place of ${memberLabel(voter)}`;
  return { kind: "step", change: { kind: "replace", id: voter.id, by: learner }, text };
}

/** The source of a failover at another site gives up its vote once all members that answer have theirs. */
function judgeInterimVoter(situation: Situation): Step | undefined {
  const { members, configuration, interimVoter } = situation.membership;
  const source = members.find(({ id }) => id === interimVoter && configuration.incoming.includes(id));
  const voters = configuration.incoming.filter((id) => id !== interimVoter);
  const isWaiting = members.some((one) => isJoining(one) && answers(one.id, situation));
  if (source === undefined || isWaiting || withoutMajority(voters, situation) !== undefined) return undefined;
  const text = `${memberLabel(source)} has passed its data on to the voting site, and becomes a standby`;
  return { kind: "step", change: { kind: "switch", voters }, text };
}

function judgeVoter(voter: ClusterMember, situation: Situation): Step | Wait | undefined {
  const { membership, healthOf, limits, now } = situation;
  const successors = membership.members.filter(
    ({ id, replaces }) => replaces === voter.id && answers(id, situation),
  );
  const isComing = successors.some(({ standing }) => standing === "joining");
  // A machine that has come for this place goes first, so that the spare stays in reserve.
  const spares =
    successors.length > 0
      ? successors
      : membership.members.filter(
          (one) => one.standing === "spare" && !isJoining(one) && !isDormant(one, situation),
        );
  if (spares.length === 0 || isComing || answers(voter.id, situation)) return undefined;
  const taker = successors.map(memberLabel)[0] ?? "A spare";
  if (!isSilentFor(voter.id, limits.spareAfterMs, situation))
    return wait(
      `${memberLabel(voter)} is silent. ${taker} takes its place after ${limits.spareAfterMs / 1000} s`,
    );
  const spare = bySite(spares, voter, situation).find(
    ({ id }) => healthOf(id).stableMs >= limits.stableAfterMs,
  );
  if (spare === undefined) return wait(`${memberLabel(voter)} is silent, and no spare is stable`);
  const text = `${isJoining(spare) ? "" : "the spare "}${memberLabel(spare)} becomes a voter in place of ${memberLabel(voter)}, which is silent`;
  // The hourly limit counts only the earlier replacements by spares. A voter that has lost its disk too often to be healed again must still
  // be replaced by a spare.
  return (
    overLimit(voter, ["silent"], situation) ?? {
      kind: "step",
      change: { kind: "displace", id: voter.id, by: spare.id, at: now },
      text,
    }
  );
}

/**
 * A spare at a standby site waits until its site votes. If it replaced a voter of another site, a switch to its own site would give that
 * site one voter more than the operator has chosen.
 */
function isDormant({ site }: ClusterMember, situation: Situation): boolean {
  if (site === undefined) return false;
  const { members, configuration } = situation.membership;
  // A standby that has just returned under a new id has not published its site yet, and may be the only one of this site.
  const placed = members.map((one) =>
    one.clusterVersionMax === undefined && isStandby(one) && !isSilentFor(one.id, STARTING_MS, situation)
      ? { site, ...one }
      : one,
  );
  return standbySitesOf(placed, ({ id }) => configuration.incoming.includes(id)).includes(site);
}

/**
 * Orders the spares for the place of a voter. One at its own site keeps the spread of the voters, so it comes first. One that another silent
 * voter needs for the same reason comes last.
 */
function bySite(
  spares: readonly ClusterMember[],
  voter: ClusterMember,
  situation: Situation,
): ClusterMember[] {
  const { membership, siteOf } = situation;
  const rank = ({ id }: ClusterMember): number => {
    const site = siteOf?.(id);
    if (site === undefined) return 1;
    if (site === siteOf?.(voter.id)) return 0;
    const isNeeded = (other: MemberId): boolean => siteOf?.(other) === site && !answers(other, situation);
    return membership.configuration.incoming.some(isNeeded) ? 2 : 1;
  };
  return spares.toSorted((one, other) => rank(one) - rank(other));
}

function judgeLeaving(
  { id, ifSilent }: { readonly id: MemberId; readonly ifSilent?: boolean },
  situation: Situation,
): Verdict | Step {
  const { membership, limits, now } = situation;
  const member = membership.members.find((one) => one.id === id)!;
  const leaving = memberLabel(member);
  // A joining member may be silent because it is still starting. It has no vote yet, so waiting longer for it does no harm.
  const patienceMs = Math.max(limits.lostAfterMs, isJoining(member) ? STARTING_MS : 0);
  if (ifSilent === true && !isSilentFor(id, patienceMs, situation))
    return wait(`${leaving} leaves the cluster once it is silent`);
  const staying = membership.configuration.incoming.filter((voter) => voter !== id);
  if (staying.length === 0) return refused({ kind: "only-voter" });
  const hindrance = obstacle(situation) ?? withoutMajority(staying, situation);
  if (hindrance !== undefined) return hindrance;
  const text = `${leaving} leaves the cluster`;
  return { kind: "step", change: { kind: "leave", id, at: now }, text };
}

/** Returns why no step at all may be taken now. */
function obstacle(situation: Situation): Wait | undefined {
  const { configuration } = situation.membership;
  if (isJoint(configuration)) return wait("another change of the members is not finished");
  if (situation.isDisputed) return wait("the members' data differ, and no majority agrees");
  // The new voters have no object at first. They need none, because a healthy half and one healthy successor are a majority.
  if (couldBeQuorum(configuration, (id) => situation.healthOf(id).isHealthy)) return undefined;
  return withoutMajority(configuration.incoming, situation);
}

function withoutMajority(voters: readonly MemberId[], { healthOf }: Situation): Wait | undefined {
  const healthy = voters.filter((id) => healthOf(id).isHealthy).length;
  if (isMajority(healthy, voters.length)) return undefined;
  return wait(
    `only ${healthy} of ${voters.length} voters are healthy and have equal hashes, which is no majority`,
  );
}

function overLimit(
  { name }: ClusterMember,
  counted: readonly Departure["why"][],
  { membership, now, limits }: Situation,
): Wait | undefined {
  // An earlier leader's clock may have been far ahead.
  const recent = (membership.departures ?? []).filter(
    (one) => one.name === name && counted.includes(one.why) && Math.abs(now - one.at) < HOUR_MS,
  );
  if (recent.length < limits.perHourMax) return undefined;
  const until = new Date(recent.at(-limits.perHourMax)!.at + HOUR_MS).toISOString();
  return wait(
    `${name} was replaced ${recent.length} times within an hour (--auto-heal-limit), and not again before ${until}. ` +
      "Check that its volume is mounted and sound",
  );
}

function answers(member: MemberId, { healthOf }: Situation): boolean {
  return healthOf(member).silentMs === undefined;
}

function isSilentFor(member: MemberId, ms: number, { healthOf }: Situation): boolean {
  return (healthOf(member).silentMs ?? -1) >= ms;
}

function granted({ clusterId }: Membership): Extract<Verdict, { kind: "granted" }> {
  return { kind: "granted", clusterId };
}

function wait(why: string): Wait {
  return { kind: "wait", why };
}

function expired(id: MemberId): Verdict {
  return { kind: "expired", why: `member ${hexId(id)} was removed` };
}

function refused(cause: AdmissionRefusal): Verdict {
  return { kind: "refused", cause, why: admissionRefusalText(cause) };
}
