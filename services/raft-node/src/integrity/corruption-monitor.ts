import { type ActorRef, type Clock, hexId } from "@quorate/base";
import { encodeAlarmRequest } from "@quorate/protocol";
import { membersOf, isMajority } from "@quorate/quorum";
import type { MemberId, RaftStatus, Term } from "@quorate/raft";
import type { AlarmRequest, AppliedPosition } from "@quorate/state-machine";
import type { Logger } from "@quorate/telemetry";
import type { Corruption, EffectDigest, IntegrityMessage } from "@quorate/wire";
import type { AlarmClearing } from "../space/space-alarm";
import { ownProposal, type NodeView, type RaftMessage } from "../messages/raft-messages";
import { EffectComparison, EffectHistory } from "./effect-comparison";
import type { HashVerdict } from "./hash-verdict";

export interface CorruptionMonitorOptions {
  readonly memberId: MemberId;
  /** The number of this process start, which increases with each start of the member. */
  readonly incarnation: number;
  /**
   * How a CORRUPT alarm ends. With "manual", the alarm stays until an operator disarms it, even if the member
   * is healthy again.
   */
  readonly alarmClearing: AlarmClearing;
}

export interface CorruptionMonitorDependencies {
  readonly raft: ActorRef<RaftMessage>;
  readonly peers: { sendIntegrityReport(to: MemberId, report: IntegrityMessage): void };
  /** Returns this member's current Raft status and applied state. */
  readonly view: () => NodeView;
  readonly clock: Clock;
  readonly logger: Logger;
  /**
   * Called when other members have found that this member's state is wrong. This member must then fence
   * itself (stop voting and serving).
   */
  readonly onCorrupt: (why: string) => void;
}

/**
 * How long the members' hashes may differ, with no majority for any hash, before writes are stopped. The time
 * is long enough for several heartbeats.
 */
const HASH_DISPUTE_TIMEOUT_MS = 3000;
/** The member id in a CORRUPT alarm when the hashes differ and no majority agrees. */
const HASH_DISPUTE_MEMBER_ID = 0n;

/**
 * Tracks which members are corrupt. The leader finds them by comparing effect hashes. A member that detects
 * its own corruption also reports it before it exits. The leader notifies corrupt members that don't know of
 * their corruption yet, and keeps the CORRUPT alarms in the log up to date.
 */
export class CorruptionMonitor {
  readonly #effectHistory = new EffectHistory();
  readonly #comparison: EffectComparison;
  readonly #corruptMembers = new Map<MemberId, Corruption>();
  /**
   * The newest known incarnation (the number of the process start) of each member, taken from its messages.
   */
  readonly #incarnations = new Map<MemberId, number>();
  /** The members whose hash has matched this member's hash since this member became leader. */
  readonly #consistentMembers = new Set<MemberId>();
  /** The term in which this member leads. `undefined` while it doesn't lead. */
  #leaderTerm: Term | undefined;
  /**
   * The state of a hash mismatch between members:
   *
   * - "stopped": no majority agrees, so writes must stop. A disarmed alarm is raised again, also by a later
   *   leader, until the members agree or one is removed.
   * - "settled": a majority agrees.
   */
  #mismatchState: "none" | "stopped" | "settled" = "none";
  #removedMembers: readonly MemberId[] = [];
  /** The members that had a CORRUPT alarm at the last tick. */
  #membersWithAlarm: readonly bigint[] = [];
  /** True while a proposal to raise or clear alarms waits for its response. */
  #isProposing = false;

  constructor(
    private readonly options: CorruptionMonitorOptions,
    private readonly dependencies: CorruptionMonitorDependencies,
  ) {
    this.#comparison = new EffectComparison(options, { history: this.#effectHistory });
  }

  /**
   * The applied index and its effect hash, which are sent with heartbeat responses. `undefined` while the
   * state is incomplete and must be replaced by a snapshot.
   */
  get digest(): EffectDigest | undefined {
    return this.dependencies.view().raft.isStateIntact ? this.#effectHistory.newest : undefined;
  }

  /** On the leader: whether writes are stopped, because the members differ and no majority agrees. */
  get hasStoppedWrites(): boolean {
    return this.#mismatchState === "stopped";
  }

  /** On the leader: whether the last hash that `member` has reported equals this member's. */
  agrees(member: MemberId): boolean {
    return this.#consistentMembers.has(member);
  }

  /** Records the effect hash (the hash of all applied changes) after each newly applied entry. */
  applied({ index }: AppliedPosition, effectHashes: readonly number[]): void {
    this.#effectHistory.applied(index, effectHashes);
    for (const [member, digest] of this.#comparison.takeComparable()) this.#compare(member, digest);
  }

  /** Restarts the history of effect hashes, after the state database was opened or replaced by a snapshot. */
  opened({ index, effectHash }: AppliedPosition): void {
    this.#effectHistory.restart({ index, hash: effectHash });
  }

  receiveReport(from: MemberId, incarnation: number, report: IntegrityMessage): void {
    this.#incarnations.set(from, incarnation);
    const { effects, effectsWanted, receiverCorrupt, senderCorrupt } = report;
    if (effects !== undefined) this.#compare(from, effects);
    if (effectsWanted !== undefined) this.#sendEffectHash(from, effectsWanted);
    if (senderCorrupt !== undefined) this.#recordCorruption(from, senderCorrupt);
    if (receiverCorrupt?.incarnation === this.options.incarnation) {
      this.dependencies.onCorrupt(`member ${hexId(from)} has found that ${receiverCorrupt.why}`);
    }
  }

  /**
   * Forgets the corruption of removed members, and a mismatch that they may have caused.
   *
   * @param removed The ids of all removed members. These ids are never used again.
   */
  membershipApplied(removed: readonly MemberId[]): void {
    if (removed.length > this.#removedMembers.length && this.hasStoppedWrites) {
      this.#mismatchState = "none";
      this.#comparison.reset();
    }
    this.#removedMembers = removed;
    for (const member of removed) this.#corruptMembers.delete(member);
  }

  /** On the leader, handles the result of comparing the hashes of all members. */
  handleVerdict(verdict: HashVerdict, why: string): void {
    if (verdict.kind === "undecided") this.#stopWrites(why);
    // Equal key-values settle nothing while the effect hashes differ, which also cover leases and users.
    if (verdict.kind === "equal" && this.hasStoppedWrites && this.#doAllVotersAgree())
      this.#mismatchState = "settled";
    if (verdict.kind !== "minority") return;
    this.#mismatchState = "settled";
    for (const member of verdict.members) {
      const incarnation = this.#incarnations.get(member) ?? 0;
      if (member === this.options.memberId) this.dependencies.onCorrupt(why);
      else this.#recordCorruption(member, { incarnation, why });
    }
    this.#notifyCorruptMembers();
  }

  /**
   * Notifies the other members that this member is corrupt and about to exit, so that the leader raises the
   * alarm.
   */
  announceCorruption(why: string): void {
    const { memberId, incarnation } = this.options;
    const senderCorrupt = { incarnation, why };
    for (const to of membersOf(this.dependencies.view().raft.configuration)) {
      if (to !== memberId) this.dependencies.peers.sendIntegrityReport(to, { senderCorrupt });
    }
  }

  tick(): void {
    const { raft } = this.dependencies.view();
    const isLeader = raft.role === "leader" && raft.established;
    this.#trackClearedAlarms();
    if (!isLeader) return this.#resetForTerm(undefined);
    if (raft.term !== this.#leaderTerm) {
      this.#resetForTerm(raft.term);
      // The alarm in the log is all that a new leader knows of a mismatch that an earlier one has found.
      if (this.#membersWithAlarm.includes(HASH_DISPUTE_MEMBER_ID) && raft.configuration.incoming.length > 1)
        this.#mismatchState = "stopped";
    }
    this.#resolveDispute(raft, true);
    this.#notifyCorruptMembers();
    this.#adjustAlarms(raft);
  }

  /**
   * On a follower, forgets a member's corruption once the leader has cleared that member's alarm. If this
   * follower becomes leader later, it must not raise the alarm again.
   */
  #trackClearedAlarms(): void {
    const alarmedIds = this.#corruptAlarmMemberIds();
    if (this.#leaderTerm === undefined) {
      for (const id of this.#membersWithAlarm)
        if (!alarmedIds.includes(id)) this.#corruptMembers.delete(id as MemberId);
    }
    this.#membersWithAlarm = alarmedIds;
  }

  /**
   * Returns the removed members that still have a CORRUPT alarm. Such an alarm refuses no writes, but stays
   * until the leader or an operator disarms it.
   */
  removedMembersWithAlarm(): bigint[] {
    return this.#corruptAlarmMemberIds().filter((id) => this.#removedMembers.includes(id as MemberId));
  }

  #corruptAlarmMemberIds(): bigint[] {
    const { alarms } = this.dependencies.view().condition;
    return alarms.filter(({ type }) => type === "corrupt").map(({ memberId }) => memberId);
  }

  #resetForTerm(term: Term | undefined): void {
    this.#leaderTerm = term;
    this.#consistentMembers.clear();
    this.#comparison.reset();
    this.#isProposing = false;
    this.#mismatchState = "none";
  }

  #compare(from: MemberId, digest: EffectDigest): void {
    if (this.#leaderTerm === undefined) return;
    // A different hash doesn't mean corruption while the member's match index is below the index of the hash.
    // The member may have applied writes that this leader lacks. Raft detects that case itself.
    if (
      this.#effectHistory.at(digest.index)?.hash !== digest.hash &&
      this.#isMatchIndexBelow(from, digest.index)
    )
      return;
    const agrees = this.#comparison.compare(from, digest, this.dependencies.clock.now());
    if (agrees === undefined) return;
    this.#resolveDispute(this.dependencies.view().raft, !agrees);
    if (!agrees) {
      this.#consistentMembers.delete(from);
      return;
    }
    const corruption = this.#corruptMembers.get(from);
    // Equal hashes prove nothing until the member has restarted: the corruption may be elsewhere in its data.
    if (corruption !== undefined && (this.#incarnations.get(from) ?? 0) <= corruption.incarnation) return;
    this.#corruptMembers.delete(from);
    this.#consistentMembers.add(from);
  }

  #doAllVotersAgree(): boolean {
    const { incoming } = this.dependencies.view().raft.configuration;
    return incoming.every((voter) => voter === this.options.memberId || this.agrees(voter));
  }

  #isMatchIndexBelow(member: MemberId, index: number): boolean {
    return this.dependencies.view().raft.peers.some((peer) => peer.member === member && peer.match < index);
  }

  #resolveDispute({ configuration }: RaftStatus, shouldRequestHashes: boolean): void {
    const disputedSince = this.#comparison.disputedSince;
    if (disputedSince === undefined) return;
    const { peers, clock } = this.dependencies;
    const voters = configuration.incoming;
    const verdict = this.#comparison.judge(voters);
    const isOverdue = clock.now() - disputedSince >= HASH_DISPUTE_TIMEOUT_MS;
    if (verdict.kind === "minority" || isOverdue) {
      const why = `states differ at log index ${this.#comparison.disputedIndex}: their effect hashes are not equal`;
      this.#comparison.closeDispute();
      return this.handleVerdict(verdict, why);
    }
    if (!shouldRequestHashes) return;
    for (const [member, effectsWanted] of this.#comparison.missingHashes(voters)) {
      peers.sendIntegrityReport(member, { effectsWanted });
    }
  }

  #sendEffectHash(to: MemberId, index: number): void {
    // A member that can't apply an entry asks whether this member has applied it. If the hash at that index
    // is no longer kept, the newest hash answers the question.
    const newestDigest = this.digest;
    const hasApplied = newestDigest !== undefined && newestDigest.index >= index;
    if (newestDigest === undefined) return;
    const effects = this.#effectHistory.at(index) ?? (hasApplied ? newestDigest : undefined);
    if (effects !== undefined) this.dependencies.peers.sendIntegrityReport(to, { effects });
  }

  #recordCorruption(member: MemberId, corruption: Corruption): void {
    const knownCorruption = this.#corruptMembers.get(member);
    if (knownCorruption !== undefined && knownCorruption.incarnation >= corruption.incarnation) return;
    this.#corruptMembers.set(member, corruption);
    this.#consistentMembers.delete(member);
    this.dependencies.logger.error("the data of a member are corrupt: it must stop", {
      member: hexId(member),
      why: corruption.why,
    });
  }

  #stopWrites(why: string): void {
    if (this.hasStoppedWrites) return;
    this.#mismatchState = "stopped";
    this.dependencies.logger.error("members differ, and no majority agrees: writes are stopped", { why });
  }

  /** Notifies the corrupt members. This is repeated until such a member has exited or restarted. */
  #notifyCorruptMembers(): void {
    for (const [member, corruption] of this.#corruptMembers) {
      if (this.#incarnations.get(member) === corruption.incarnation)
        this.dependencies.peers.sendIntegrityReport(member, { receiverCorrupt: corruption });
    }
  }

  #adjustAlarms(raft: RaftStatus): void {
    if (this.#isProposing) return;
    const members = membersOf(raft.configuration);
    const alarmedIds = this.#corruptAlarmMemberIds();
    const memberIdsNeedingAlarm: bigint[] = [...this.#corruptMembers.keys()].filter((id) =>
      members.includes(id),
    );
    if (this.hasStoppedWrites) memberIdsNeedingAlarm.push(HASH_DISPUTE_MEMBER_ID);
    const requests = [
      ...memberIdsNeedingAlarm
        .filter((id) => !alarmedIds.includes(id))
        .map((id) => alarmRequest("activate", id)),
      ...alarmedIds
        .filter((id) => this.#isAlarmObsolete(id, raft))
        .map((id) => alarmRequest("deactivate", id)),
    ];
    if (requests.length > 0) this.#propose(raft.term, requests);
  }

  /**
   * Whether the leader should clear a member's CORRUPT alarm because its cause is gone. An alarm that a
   * client raised for another reason is left to that client.
   */
  #isAlarmObsolete(id: bigint, { configuration }: RaftStatus): boolean {
    if (this.options.alarmClearing === "manual") return false;
    if (id === HASH_DISPUTE_MEMBER_ID) return this.#mismatchState === "settled";
    if (this.#removedMembers.includes(id as MemberId)) return true;
    if (id !== this.options.memberId) return this.#consistentMembers.has(id as MemberId);
    const agreeingVoterCount =
      configuration.incoming.filter((voter) => this.#consistentMembers.has(voter)).length + 1;
    return configuration.incoming.length > 1 && isMajority(agreeingVoterCount, configuration.incoming.length);
  }

  #propose(term: Term, requests: readonly AlarmRequest[]): void {
    this.#isProposing = true;
    const onResponse = (): void => {
      this.#isProposing = false;
    };
    const commands = requests.map((alarm) => ({ kind: "alarm", bytes: encodeAlarmRequest(alarm) }) as const);
    this.dependencies.raft.tell(ownProposal(term, commands, onResponse));
  }
}

function alarmRequest(action: AlarmRequest["action"], memberId: bigint): AlarmRequest {
  return { action, type: "corrupt", memberId };
}
