import { type ActorRef, type Clock, hexId } from "@quorate/base";
import { encodeAlarmRequest } from "@quorate/protocol";
import { membersOf, isMajority } from "@quorate/quorum";
import type { MemberId, RaftStatus, Term } from "@quorate/raft";
import type { AlarmRequest, AppliedPosition } from "@quorate/state-machine";
import type { Logger } from "@quorate/telemetry";
import type { Damage, EffectDigest, IntegrityNote } from "@quorate/wire";
import type { AlarmClearing } from "../space/space-alarm";
import { ownProposal, type NodeView, type RaftMessage } from "../messages/raft-messages";
import { EffectComparison, EffectHistory } from "./effect-comparison";
import type { HashVerdict } from "./hash-verdict";

export interface CorruptionMonitorOptions {
  readonly memberId: MemberId;
  /** The number of this start. */
  readonly incarnation: number;
  /** "manual": CORRUPT stays until an operator disarms it, even if the member is healthy again. */
  readonly alarmClearing: AlarmClearing;
}

export interface CorruptionMonitorDependencies {
  readonly raft: ActorRef<RaftMessage>;
  readonly peers: { note(to: MemberId, note: IntegrityNote): void };
  readonly view: () => NodeView;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Other members have found that this member's state is wrong: it must fence itself. */
  readonly damaged: (why: string) => void;
}

/** How long members may differ without a majority before writes are stopped. Long enough for several heartbeats. */
const UNDECIDED_MS = 3000;
/** The member id in an alarm when no majority agrees. */
const NOBODY = 0n;

/**
 * Knows which members are corrupt. A leader learns it by comparing effect hashes. Corrupt members also report it
 * themselves before they end. The leader tells corrupt members that don't know it yet, and keeps the CORRUPT alarms in
 * the log up to date.
 */
export class CorruptionMonitor {
  readonly #history = new EffectHistory();
  readonly #comparison: EffectComparison;
  readonly #damaged = new Map<MemberId, Damage>();
  /** The newest start of each member from which a message has come. */
  readonly #incarnations = new Map<MemberId, number>();
  /** Members that agreed with this one since it became leader. */
  readonly #sound = new Set<MemberId>();
  #leadsTerm: Term | undefined;
  /**
   * "stopped": no majority agrees. "raised": the alarm for that is proposed or active, or an operator has disarmed it,
   * which must be respected. "settled": a majority agrees.
   */
  #decision: "none" | "stopped" | "raised" | "settled" = "none";
  #removed: readonly MemberId[] = [];
  /** The members that the alarms named at the last tick. */
  #alarmed: readonly bigint[] = [];
  /** A proposal about alarms has no response yet. */
  #proposing = false;

  constructor(
    private readonly options: CorruptionMonitorOptions,
    private readonly dependencies: CorruptionMonitorDependencies,
  ) {
    this.#comparison = new EffectComparison(options, { history: this.#history });
  }

  /** Sent with heartbeat responses. `undefined` while the state is incomplete. */
  get digest(): EffectDigest | undefined {
    return this.dependencies.view().raft.stateIsWhole ? this.#history.newest : undefined;
  }

  /** On the leader: whether the last hash that `member` has reported equals this member's. */
  agrees(member: MemberId): boolean {
    return this.#sound.has(member);
  }

  /** Called with the hashes of the entries up to `position`. */
  applied({ index }: AppliedPosition, effectHashes: readonly number[]): void {
    this.#history.applied(index, effectHashes);
    for (const [member, digest] of this.#comparison.takeComparable()) this.#compare(member, digest);
  }

  /** Called after the state was opened or replaced. */
  opened({ index, effectHash }: AppliedPosition): void {
    this.#history.restart({ index, hash: effectHash });
  }

  heard(from: MemberId, incarnation: number, note: IntegrityNote): void {
    this.#incarnations.set(from, incarnation);
    const { effects, effectsWanted, receiverDamaged, senderDamaged } = note;
    if (effects !== undefined) this.#compare(from, effects);
    if (effectsWanted !== undefined) this.#answer(from, effectsWanted);
    if (senderDamaged !== undefined) this.#isDamaged(from, senderDamaged);
    if (receiverDamaged?.incarnation === this.options.incarnation) {
      this.dependencies.damaged(`member ${hexId(from)} has found that ${receiverDamaged.why}`);
    }
  }

  /** @param removed Removed members. They never come back under these ids. */
  membershipApplied(removed: readonly MemberId[]): void {
    this.#removed = removed;
    for (const member of removed) this.#damaged.delete(member);
  }

  /** Handles the result of a comparison of all members, on the leader. */
  judged(verdict: HashVerdict, why: string): void {
    if (verdict.kind === "undecided") this.#stop(why);
    if (verdict.kind !== "minority") return;
    this.#decision = "settled";
    for (const member of verdict.members) {
      const incarnation = this.#incarnations.get(member) ?? 0;
      if (member === this.options.memberId) this.dependencies.damaged(why);
      else this.#isDamaged(member, { incarnation, why });
    }
    this.#tellDamaged();
  }

  /** Tells the other members that this one is about to end, so that the leader raises the alarm. */
  announce(why: string): void {
    const { memberId, incarnation } = this.options;
    const senderDamaged = { incarnation, why };
    for (const to of membersOf(this.dependencies.view().raft.configuration)) {
      if (to !== memberId) this.dependencies.peers.note(to, { senderDamaged });
    }
  }

  tick(): void {
    const { raft } = this.dependencies.view();
    const leads = raft.role === "leader" && raft.established;
    this.#noteAlarms();
    if (!leads || raft.term !== this.#leadsTerm) this.#begin(leads ? raft.term : undefined);
    if (!leads) return;
    this.#resolveDispute(raft, true);
    this.#tellDamaged();
    this.#adjustAlarms(raft);
  }

  /** Another leader has cleared the alarm of a healthy member. If this member leads next, it must not raise the alarm again. */
  #noteAlarms(): void {
    const active = this.#corruptAlarms();
    if (this.#leadsTerm === undefined) {
      for (const id of this.#alarmed) if (!active.includes(id)) this.#damaged.delete(id as MemberId);
    }
    this.#alarmed = active;
  }

  /** Their alarms refuse no writes, but stay until the leader or an operator disarms them. */
  removedWithAlarm(): bigint[] {
    return this.#corruptAlarms().filter((id) => this.#removed.includes(id as MemberId));
  }

  #corruptAlarms(): bigint[] {
    const { alarms } = this.dependencies.view().condition;
    return alarms.filter(({ type }) => type === "corrupt").map(({ memberId }) => memberId);
  }

  #begin(term: Term | undefined): void {
    this.#leadsTerm = term;
    this.#sound.clear();
    this.#comparison.reset();
    this.#proposing = false;
    this.#decision = "none";
  }

  #compare(from: MemberId, digest: EffectDigest): void {
    if (this.#leadsTerm === undefined) return;
    // A member that has applied other entries is not corrupt. It may hold writes that this leader lacks, and Raft finds that out.
    if (this.#history.at(digest.index)?.hash !== digest.hash && this.#isUnmatched(from, digest.index)) return;
    const agrees = this.#comparison.heard(from, digest, this.dependencies.clock.now());
    if (agrees === undefined) return;
    this.#resolveDispute(this.dependencies.view().raft, !agrees);
    if (!agrees) {
      this.#sound.delete(from);
      return;
    }
    const damage = this.#damaged.get(from);
    // Equal hashes prove nothing until the member has restarted: the corruption may be elsewhere in its data.
    if (damage !== undefined && (this.#incarnations.get(from) ?? 0) <= damage.incarnation) return;
    this.#damaged.delete(from);
    this.#sound.add(from);
  }

  #isUnmatched(member: MemberId, index: number): boolean {
    return this.dependencies.view().raft.peers.some((peer) => peer.member === member && peer.match < index);
  }

  #resolveDispute({ configuration }: RaftStatus, asks: boolean): void {
    const since = this.#comparison.disputedSince;
    if (since === undefined) return;
    const { peers, clock } = this.dependencies;
    const voters = configuration.incoming;
    const verdict = this.#comparison.judge(voters);
    const isOverdue = clock.now() - since >= UNDECIDED_MS;
    if (verdict.kind === "minority" || isOverdue) {
      const why = `states differ at log index ${this.#comparison.disputedIndex}: their effect hashes are not equal`;
      this.#comparison.close();
      return this.judged(verdict, why);
    }
    if (!asks) return;
    for (const [member, effectsWanted] of this.#comparison.questions(voters)) {
      peers.note(member, { effectsWanted });
    }
  }

  #answer(to: MemberId, index: number): void {
    // A member that can't apply an entry asks whether this one has, however long ago that was.
    const newest = this.digest;
    const isPast = newest !== undefined && newest.index >= index;
    const effects =
      newest === undefined ? undefined : (this.#history.at(index) ?? (isPast ? newest : undefined));
    if (effects !== undefined) this.dependencies.peers.note(to, { effects });
  }

  #isDamaged(member: MemberId, damage: Damage): void {
    const known = this.#damaged.get(member);
    if (known !== undefined && known.incarnation >= damage.incarnation) return;
    this.#damaged.set(member, damage);
    this.#sound.delete(member);
    this.dependencies.logger.error("the data of a member are corrupt: it must stop", {
      member: hexId(member),
      why: damage.why,
    });
  }

  #stop(why: string): void {
    if (this.#decision === "stopped" || this.#decision === "raised") return;
    this.#decision = "stopped";
    this.dependencies.logger.error("members differ, and no majority agrees: writes are stopped", { why });
  }

  /** Repeated until the member has ended, or has restarted. */
  #tellDamaged(): void {
    for (const [member, damage] of this.#damaged) {
      if (this.#incarnations.get(member) === damage.incarnation)
        this.dependencies.peers.note(member, { receiverDamaged: damage });
    }
  }

  #adjustAlarms(raft: RaftStatus): void {
    if (this.#proposing) return;
    const members = membersOf(raft.configuration);
    const active = this.#corruptAlarms();
    const wanted: bigint[] = [...this.#damaged.keys()].filter((id) => members.includes(id));
    if (this.#decision === "stopped") wanted.push(NOBODY);
    const requests = [
      ...wanted.filter((id) => !active.includes(id)).map((id) => request("activate", id)),
      ...active.filter((id) => this.#isOver(id, raft)).map((id) => request("deactivate", id)),
    ];
    if (requests.length === 0) return;
    if (this.#decision === "stopped") this.#decision = "raised";
    this.#propose(raft.term, requests);
  }

  /** Whether an alarm is no longer true. An alarm that was raised for another reason is left to the client that raised it. */
  #isOver(id: bigint, { configuration }: RaftStatus): boolean {
    if (this.options.alarmClearing === "manual") return false;
    if (id === NOBODY) return this.#decision === "settled";
    if (this.#removed.includes(id as MemberId)) return true;
    if (id !== this.options.memberId) return this.#sound.has(id as MemberId);
    const agreeing = configuration.incoming.filter((voter) => this.#sound.has(voter)).length + 1;
    return configuration.incoming.length > 1 && isMajority(agreeing, configuration.incoming.length);
  }

  #propose(term: Term, requests: readonly AlarmRequest[]): void {
    this.#proposing = true;
    const answer = (): void => {
      this.#proposing = false;
    };
    const commands = requests.map((each) => ({ kind: "alarm", bytes: encodeAlarmRequest(each) }) as const);
    this.dependencies.raft.tell(ownProposal(term, commands, answer));
  }
}

function request(action: AlarmRequest["action"], memberId: bigint): AlarmRequest {
  return { action, type: "corrupt", memberId };
}
