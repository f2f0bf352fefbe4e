import { hexId, type ActorRef, type Clock } from "@quorate/base";
import type { Absence } from "@quorate/inspection";
import { isSameCluster, type ClusterIdentity, type LogEnd } from "@quorate/lineage";
import { isJoint, type MemberId, type RaftStatus, type Term } from "@quorate/raft";
import type { Membership } from "@quorate/state-machine";
import type { Logger } from "@quorate/telemetry";
import type { Subscription, Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import { serveBootstrapSubject } from "../messages/bootstrap-subject";
import { ownMembershipChange, type NodeView, type RaftMessage } from "../messages/raft-messages";
import { DEFAULT_LEADER_PRIORITY, Placements, type Placement } from "../sites/placements";
import { PreferredLeader } from "../sites/preferred-leader";
import { sendHealMessage } from "./query-leader";
import {
  decodeHealMessage,
  encodeHealMessage,
  type HealMessage,
  type HealRequest,
  type ClusterScoped,
  type SurveyReport,
} from "./heal-messages";
import {
  isJoining,
  evaluateHealRequest,
  nextHealStep,
  immediateVerdict,
  hasRunByMember,
  type HealLimits,
  type HealInput,
  type HealStep,
} from "./heal-rules";
import { HealthTracker, LogStalls, type MemberObservation } from "./health-tracker";

export interface HealerOptions extends Pick<
  HealLimits,
  "spareAfterMs" | "replacementsPerHourMax" | "admitsOnlyReplacements"
> {
  readonly memberId: MemberId;
  readonly clusterIdentity: ClusterIdentity;
  /** The number of this process start. It increases with each start of the member. */
  readonly incarnation: number;
  /** The peer URLs that this member advertises. */
  readonly peerUrls?: readonly string[];
  /** The initial members with which this member agreed to bootstrap the cluster. */
  readonly initialMembers?: readonly bigint[];
  readonly electionTimeoutMs: number;
  /** This member's site and leader priority. */
  readonly placement?: Placement | undefined;
}

export interface HealerDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly raft: ActorRef<RaftMessage>;
  /** Returns this member's current Raft status and applied state. */
  readonly view: () => NodeView;
  readonly clock: Clock;
  /** Returns the milliseconds since 1970. */
  readonly wallClock: () => number;
  readonly logger: Logger;
  /** The membership in the applied state at the start. */
  readonly membership: Membership;
  readonly isServing: () => boolean;
  /** Whether this member is stopped at an entry that it can't apply. */
  readonly isStoppedAtFailedEntry: () => boolean;
  /** Returns true if this member's log is certain not to contain the given entry. */
  readonly lacks: (entry: LogEnd) => boolean;
  /** Records healing steps, and the reasons for waiting, in the cluster's timeline of events. */
  readonly timeline?: { healed(text: string): void; healingWaits(why: string): void };
  /** Whether a member has the same effect hash (the hash of all applied changes) as this member. */
  readonly agrees: (member: MemberId) => boolean;
}

interface PendingHealRequest {
  readonly request: HealRequest;
  readonly respond: (message: HealMessage) => void;
}

/**
 * An unresponsive member counts as lost after this many election timeouts. A learner that keeps up counts as
 * stable after `STABLE_AFTER_ELECTION_TIMEOUTS`.
 */
const LOST_AFTER_ELECTION_TIMEOUTS = 3;
const STABLE_AFTER_ELECTION_TIMEOUTS = 5;
/** How long a member may take to answer a ping. */
const PING_TIMEOUT_MS = 500;
/** The health survey's timeout for a member from which Raft has recently heard nothing. */
const INACTIVE_SURVEY_TIMEOUT_MS = 2 * PING_TIMEOUT_MS;
/**
 * The health survey's timeout for a member from which Raft has recently heard. Such a member gets more time,
 * because it first pings the inactive members, and its machine may be slow.
 */
const ACTIVE_SURVEY_TIMEOUT_MS = 5 * PING_TIMEOUT_MS;
/**
 * Health surveys continue for this long after a healing request, because the sender will repeat the request.
 */
const SURVEY_AFTER_REQUEST_MS = 3000;
/**
 * After a longer pause between two health surveys, the measured times of stability and unresponsiveness start
 * again at zero.
 */
const SURVEY_GAP_MS_MAX = 2000;
/**
 * A cluster with a spare (a learner kept in reserve) gets a health survey at least this often. Only a
 * member's survey report reveals that the member is stopped at an entry that it can't apply.
 */
const ROUTINE_SURVEY_INTERVAL_MS = 10_000;
/**
 * The maximum number of healing requests that may wait for a health survey. Further requests get no response,
 * and their senders repeat them.
 */
const PENDING_REQUESTS_MAX = 64;

/**
 * Replaces lost members while this member leads, by the rules in `heal-rules.ts`. The leader learns the
 * members' health from *health surveys*, in which it asks every member for a report. Every member answers
 * such surveys. The surveys also show when to transfer the leadership to a member with a higher priority.
 *
 * In a cluster without spares, sites and leader priorities, the healer sends nothing while there is nothing
 * to heal. All state that must outlive a leader is in the replicated membership.
 */
export class Healer {
  readonly #health = new HealthTracker(SURVEY_GAP_MS_MAX);
  readonly #logStallDetector: LogStalls;
  readonly #limits: HealLimits;
  /** The sites and leader priorities of all members. */
  readonly #placements: Placements;
  /** Decides when to transfer the leadership to a member with a higher priority. */
  readonly #preferredLeader: PreferredLeader;
  #membership: Membership;
  #subscription: Subscription | undefined;
  #pendingRequests: PendingHealRequest[] = [];
  #lastHealRequestAt = -Infinity;
  #lastSurveyStartedAt = -Infinity;
  /** The term in which this member leads. `undefined` while it doesn't lead. */
  #leaderTerm: Term | undefined;
  #isSurveying = false;
  #isProposing = false;
  #statusText: string | undefined;

  constructor(
    private readonly options: HealerOptions,
    private readonly dependencies: HealerDependencies,
  ) {
    const {
      spareAfterMs,
      replacementsPerHourMax,
      admitsOnlyReplacements = false,
      electionTimeoutMs,
    } = options;
    const lostAfterMs = LOST_AFTER_ELECTION_TIMEOUTS * electionTimeoutMs;
    this.#limits = {
      spareAfterMs,
      replacementsPerHourMax,
      admitsOnlyReplacements,
      lostAfterMs,
      stableAfterMs: STABLE_AFTER_ELECTION_TIMEOUTS * electionTimeoutMs,
    };
    this.#logStallDetector = new LogStalls(electionTimeoutMs);
    const { memberId, placement = { leaderPriority: DEFAULT_LEADER_PRIORITY } } = options;
    this.#placements = new Placements(memberId, placement);
    this.#preferredLeader = new PreferredLeader(placement.leaderPriority, this.#limits.stableAfterMs);
    this.#membership = dependencies.membership;
  }

  /** Describes what healing is doing or waiting for. `undefined` if healing is idle. */
  get status(): string | undefined {
    return this.#statusText;
  }

  /** The ids of the spares (learners kept in reserve to replace a voter), in hexadecimal. */
  get spares(): string[] {
    return this.#membership.members
      .filter((member) => member.standing === "spare" && !isJoining(member))
      .map(({ id }) => hexId(id));
  }

  /**
   * The members that can't acknowledge this leader's writes at the moment, with the reason for each. The keys
   * are member ids in hexadecimal.
   */
  get absences(): Record<string, Absence> {
    const absences: Record<string, Absence> = {};
    for (const { member, active, state } of this.#statusIfLeader()?.peers ?? []) {
      if (!active) absences[hexId(member)] = "unheard";
      else if (state === "snapshot") absences[hexId(member)] = "snapshot";
      else if (this.#logStallDetector.isStalled(member)) absences[hexId(member)] = "stalled";
    }
    return absences;
  }

  /** The known sites of the members. See {@link Placements.sites}. */
  get sites(): Record<string, string> {
    return this.#placements.sites;
  }

  /**
   * Records that an operator is moving the leadership to the member `id`. That member stays leader until the
   * next election, regardless of the leader priorities.
   */
  leaderChosen(id: MemberId): void {
    const status = this.#statusIfLeader();
    if (status === undefined) return;
    this.#placements.choose({ id, term: status.term + Number(id !== status.memberId) });
    this.#announcePlacement(status);
  }

  open(): void {
    const protocolAndDecoder = ["healing", decodeHealMessage] as const;
    this.#subscription = serveBootstrapSubject(
      this.dependencies,
      this.options.memberId,
      protocolAndDecoder,
      this.#receive,
    );
  }

  close(): void {
    this.#subscription?.unsubscribe();
    this.#subscription = undefined;
  }

  applied(membership: Membership): void {
    this.#membership = membership;
    this.#placements.membersChanged(membership);
    if (this.#subscription !== undefined) this.#announcePlacement(this.dependencies.view().raft);
  }

  tick(): void {
    const { raft } = this.dependencies.view();
    this.#logStallDetector.recordProgress(raft, this.dependencies.clock.now());
    this.#announcePlacement(raft);
    const status = this.#statusIfLeader();
    if (status === undefined || this.#isSurveying) return;
    if (this.#needsSurvey(status) || this.#higherPriorityVoters(status).length > 0) void this.#survey(status);
    else this.#statusText = undefined;
  }

  /**
   * Returns Raft's status if this member leads. Resets the health records and the pending requests when the
   * leader's term has changed.
   */
  #statusIfLeader(): RaftStatus | undefined {
    const { raft } = this.dependencies.view();
    const isLeader = raft.role === "leader" && raft.established && this.#subscription !== undefined;
    const term = isLeader ? raft.term : undefined;
    if (term !== this.#leaderTerm) {
      this.#leaderTerm = term;
      this.#health.reset();
      this.#isProposing = false;
      this.#statusText = undefined;
      for (const { respond } of this.#pendingRequests.splice(0))
        respond({ kind: "wait", why: "the leader has changed" });
    }
    return isLeader ? raft : undefined;
  }

  #needsSurvey({ peers, configuration }: RaftStatus): boolean {
    const { members, interimVoter } = this.#membership;
    if (
      this.#hasRecentRequest() ||
      members.some(isJoining) ||
      configuration.incoming.some((id) => id === interimVoter)
    )
      return true;
    const hasSpare = members.some(({ standing }) => standing === "spare");
    if (hasSpare && this.dependencies.clock.now() - this.#lastSurveyStartedAt >= ROUTINE_SURVEY_INTERVAL_MS)
      return true;
    const isVoterSuspected = peers.some(
      ({ member, active }) =>
        configuration.incoming.includes(member) &&
        (!active ||
          this.#logStallDetector.isStalled(member) ||
          this.#health.healthOf(member).unresponsiveMs !== undefined),
    );
    // Unresponsiveness is measured only while health surveys run. So surveys begin as soon as a voter is
    // suspected, before a new machine asks to replace that voter.
    return isVoterSuspected && (hasSpare || this.#limits.admitsOnlyReplacements !== true);
  }

  /** Sends this member's site and leader priority to the other members, if that is due. */
  #announcePlacement({ memberId, term }: RaftStatus): void {
    const { transport, subjects, clock } = this.dependencies;
    const announcement = this.#placements.takeAnnouncement(term, clock.now());
    if (announcement === undefined) return;
    const payload = encodeHealMessage({ ...announcement, history: this.options.clusterIdentity });
    for (const { id } of this.#membership.members)
      if (id !== memberId) transport.publish(subjects.bootstrap(id), payload);
  }

  /** Returns the responsive voters whose leader priority is higher than this member's. */
  #higherPriorityVoters({ term, peers, configuration }: RaftStatus): MemberId[] {
    if (this.#placements.isChosenIn(term) || isJoint(configuration)) return [];
    const now = this.dependencies.clock.now();
    return peers
      .filter(({ member, active }) => active && configuration.incoming.includes(member))
      .map(({ member }) => member)
      .filter((member) => this.#placements.priorityOf(member, now) > this.#placements.own.leaderPriority);
  }

  #transferLeadershipIfDue(status: RaftStatus): void {
    const { raft, clock, logger } = this.dependencies;
    const voters = this.#higherPriorityVoters(status).map((id) => {
      const { stableMs, leaderPriority: priority = DEFAULT_LEADER_PRIORITY } = this.#health.healthOf(id);
      return { id, priority, stableMs };
    });
    const transferTarget = this.#preferredLeader.takeTransferTarget(voters, clock.now());
    if (transferTarget === undefined) return;
    const { id, priority } = transferTarget;
    logger.info("handing the leadership to a member with a higher priority", { to: hexId(id), priority });
    raft.tell({ kind: "hand-over", to: id, settled: () => undefined });
  }

  #hasRecentRequest(): boolean {
    return (
      this.#pendingRequests.length > 0 ||
      this.dependencies.clock.now() - this.#lastHealRequestAt < SURVEY_AFTER_REQUEST_MS
    );
  }

  #isOfThisCluster({ history: clusterIdentity }: ClusterScoped): boolean {
    return clusterIdentity === undefined || isSameCluster(clusterIdentity, this.options.clusterIdentity);
  }

  readonly #receive = (message: HealMessage, respond: (content: HealMessage) => void): void => {
    if (message.kind === "introduction" && this.#isOfThisCluster(message))
      return this.#placements.receiveAnnouncement(message, this.dependencies.clock.now());
    if (message.kind === "survey" && this.#isOfThisCluster(message))
      return void this.#buildReport(message.about).then(respond);
    if (message.kind !== "admit" && message.kind !== "leave" && message.kind !== "check") return;
    if (this.#statusIfLeader() === undefined) return respond({ kind: "wait", why: "the leader has changed" });
    const verdict = immediateVerdict(message, this.#membership);
    if (verdict !== undefined) return respond(verdict);
    this.#lastHealRequestAt = this.dependencies.clock.now();
    if (this.#pendingRequests.length < PENDING_REQUESTS_MAX)
      this.#pendingRequests.push({ request: message, respond });
  };

  async #buildReport(membersToPing: readonly MemberId[]): Promise<SurveyReport> {
    const { view, isServing, isStoppedAtFailedEntry } = this.dependencies;
    const pingResponses = await Promise.all(
      membersToPing.map((member) => this.#requestReport(member, [], PING_TIMEOUT_MS)),
    );
    const respondingMembers = membersToPing.filter((_, index) => pingResponses[index] !== undefined);
    const { memberId, clusterIdentity, incarnation, peerUrls, initialMembers } = this.options;
    const isApplyOrLogStuck = isStoppedAtFailedEntry() || this.#logStallDetector.isStalled(memberId);
    const appliedIndex = view().position.index;
    const hasStartedByMember = hasRunByMember(this.#membership);
    return {
      kind: "report",
      history: clusterIdentity,
      incarnation,
      applied: appliedIndex,
      isServing: isServing(),
      isStuck: isApplyOrLogStuck,
      peerUrls,
      leaderPriority: this.#placements.own.leaderPriority,
      answering: respondingMembers,
      hasRun: hasStartedByMember,
      founders: initialMembers,
    };
  }

  async #requestReport(
    member: MemberId,
    membersToPing: readonly MemberId[],
    withinMs: number,
  ): Promise<SurveyReport | undefined> {
    if (member === this.options.memberId) return this.#buildReport([]);
    const survey = { kind: "survey", history: this.options.clusterIdentity, about: membersToPing } as const;
    const response = await sendHealMessage(member, survey, withinMs, this.dependencies);
    return response?.kind === "report" && this.#isOfThisCluster(response) ? response : undefined;
  }

  /**
   * Asks all members for their health, and whether they can reach the members that this leader sees as
   * inactive. Then applies the healing rules.
   */
  async #survey({ term, peers, applied }: RaftStatus): Promise<void> {
    const { clock } = this.dependencies;
    const membership = this.#membership;
    const members = membership.members.map(({ id }) => id);
    const inactiveMembers = peers.filter(({ active }) => !active).map(({ member }) => member);
    const beganAt = clock.now();
    this.#lastSurveyStartedAt = beganAt;
    this.#isSurveying = true;
    const reports = await Promise.all(
      members.map((id) =>
        inactiveMembers.includes(id)
          ? this.#requestReport(id, [], INACTIVE_SURVEY_TIMEOUT_MS)
          : this.#requestReport(id, inactiveMembers, ACTIVE_SURVEY_TIMEOUT_MS),
      ),
    );
    this.#isSurveying = false;
    const status = this.#statusIfLeader();
    if (status?.term !== term) return;
    const observations = members.map((id, index) =>
      this.#observe(id, reports[index], !inactiveMembers.includes(id), status),
    );
    this.#health.recordSurvey({ observations, beganAt, endedAt: clock.now(), applied });
    if (!this.#isProposing && membership === this.#membership) this.#applyHealingRules();
    if (!this.#isProposing) this.#transferLeadershipIfDue(status);
  }

  #observe(
    member: MemberId,
    report: SurveyReport | undefined,
    isActive: boolean,
    { peers }: RaftStatus,
  ): MemberObservation {
    const { agrees } = this.dependencies;
    const isSelf = member === this.options.memberId;
    const needsNoSnapshot = peers.some((peer) => peer.member === member && peer.state !== "snapshot");
    const isConsistent = !this.#hasCorruptAlarm(member) && (isSelf || (needsNoSnapshot && agrees(member)));
    return { member, report, isActive, isStalled: this.#logStallDetector.isStalled(member), isConsistent };
  }

  /**
   * Whether a CORRUPT alarm is active for this member id. An alarm for id 0 means that the members' hashes
   * differ and no majority agrees.
   */
  #hasCorruptAlarm(member: bigint): boolean {
    const { alarms } = this.dependencies.view().condition;
    return alarms.some(({ type, memberId }) => type === "corrupt" && memberId === member);
  }

  /**
   * Applies the healing rules, and proposes at most one membership change. A request that gets no verdict
   * stays pending until the next health survey.
   */
  #applyHealingRules(): void {
    const { view, lacks } = this.dependencies;
    const healInput: HealInput = {
      membership: this.#membership,
      copy: {
        lineage: { ...this.options.clusterIdentity, ancestors: [] },
        last: view().raft.last,
        lacksEntry: lacks,
      },
      healthOf: (member) => this.#health.healthOf(member),
      siteOf: (member) => this.#placements.siteOf(member),
      hasHashDispute: this.#hasCorruptAlarm(0n),
      now: this.dependencies.wallClock(),
      limits: this.#limits,
    };
    const stepOrWaitWithoutRequest = nextHealStep(healInput);
    let step = stepOrWaitWithoutRequest?.kind === "step" ? stepOrWaitWithoutRequest : undefined;
    let waitReason = stepOrWaitWithoutRequest?.kind === "wait" ? stepOrWaitWithoutRequest.why : undefined;
    this.#pendingRequests = this.#pendingRequests.filter(({ request, respond }) => {
      const outcome = evaluateHealRequest(request, healInput);
      if (outcome.kind === "step") step ??= outcome;
      else respond(outcome);
      if (outcome.kind === "wait") waitReason ??= outcome.why;
      return outcome.kind === "step";
    });
    if (step !== undefined) return this.#propose(step);
    if (waitReason === undefined && !this.#hasRecentRequest()) this.#statusText = undefined;
    if (waitReason === undefined || `waits: ${waitReason}` === this.#statusText) return;
    this.#statusText = `waits: ${waitReason}`;
    this.dependencies.logger.info(`healing ${this.#statusText}`);
    this.dependencies.timeline?.healingWaits(waitReason);
  }

  #propose({ change, text }: HealStep): void {
    const { raft, logger } = this.dependencies;
    this.#statusText = text;
    if (change.kind === "raise-version")
      return raft.tell({ kind: "raise-cluster-version", version: change.version });
    this.#isProposing = true;
    raft.tell(
      ownMembershipChange(change, (isApplied) => {
        this.#isProposing = false;
        if (!isApplied) return;
        logger.warn(`healing: ${text}`);
        this.dependencies.timeline?.healed(text);
      }),
    );
  }
}
