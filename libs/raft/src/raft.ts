import { assertNever, invariant, pushAll, type Prng } from "@quorate/base";
import { Applier } from "./applier";
import type { ChainHash } from "./chain-hash";
import type { RaftEffect } from "./effect";
import type { RaftInput } from "./input";
import { logLacksEntry } from "./log/divergence";
import type { CommittedHint, Message } from "./message";
import { checkOptions, type RaftOptions } from "./options";
import { CandidateRole } from "./roles/candidate";
import { FollowerRole } from "./roles/follower";
import { LeaderRole } from "./roles/leader";
import { RaftMember } from "./member/member";
import type { RoleBehaviour, Transitions } from "./roles/role-behaviour";
import { respondToPreVote, respondToVote, isLeaderSticky } from "./roles/votes";
import { IncomingSnapshot } from "./snapshot/incoming-snapshot";
import { LogCompaction } from "./snapshot/log-compaction";
import type { RaftStart } from "./start";
import type { RaftStatus } from "./status";
import type { Configuration, EntryId, LogIndex, MemberId, Term } from "./types";

type LeadershipEffect = Extract<RaftEffect, { kind: "leadership" }>;

/**
 * The consensus core of one member: a state machine without a clock, I/O, or randomness of its own. `step`
 * handles one input; `takeEffects` returns the resulting actions and must be called once per turn of the
 * shell's loop. The same inputs give the same effects.
 *
 * If any method throws an {@link InvariantError}, the process must end, because the state of this member may
 * be wrong.
 */
export class Raft {
  readonly #member: RaftMember;
  readonly #applier: Applier;
  readonly #incomingSnapshot: IncomingSnapshot;
  readonly #compaction: LogCompaction;
  readonly #transitions: Transitions;
  /** The highest incarnation (number of starts) seen of each member. */
  readonly #incarnations = new Map<MemberId, number>();
  #role: RoleBehaviour;
  #reportedLeadership: LeadershipEffect;
  #corruptAppendCount = 0;

  constructor(
    options: RaftOptions,
    start: RaftStart,
    dependencies: { readonly prng: Prng; readonly chainHash: ChainHash },
  ) {
    checkOptions(options);
    this.#member = new RaftMember(options, start, dependencies);
    this.#applier = new Applier(options, start.applied, { log: this.#member.log });
    this.#incomingSnapshot = new IncomingSnapshot({ member: this.#member, applier: this.#applier });
    this.#compaction = new LogCompaction({ member: this.#member });
    this.#transitions = {
      follow: (term, leader) => this.#follow(term, leader),
      preCampaign: () => this.#become(this.#newCandidate("pre-candidate", false)),
      campaign: (transfer) => this.#campaign(transfer),
      lead: () => {
        this.#incomingSnapshot.abandon();
        this.#become(new LeaderRole(this.#member, { transitions: this.#transitions }));
      },
    };
    this.#role = this.#newFollower(undefined);
    this.#reportedLeadership = this.#buildLeadershipEffect();
  }

  /** Handles one input completely. */
  step(input: RaftInput): void {
    switch (input.kind) {
      case "tick":
        this.#member.log.retryFetches();
        this.#member.staleCandidateGuard.tick(this.#role.leader !== undefined);
        this.#member.leaderlessTicks = this.#role.leader === undefined ? this.#member.leaderlessTicks + 1 : 0;
        this.#member.witness.tick();
        this.#role.tick();
        this.#member.transfer.tick(this.#role.role === "leader");
        break;
      case "receive":
        this.#receive(input.from, input.incarnation, input.message);
        break;
      case "propose":
        this.#role.propose(input.id, input.expectedTerm, input.data, "command");
        break;
      case "propose-configuration":
        invariant(input.data.length > 0, "an empty configuration entry is the leader's own");
        this.#role.propose(input.id, input.expectedTerm, input.data, "configuration");
        break;
      case "transfer-leadership":
        this.#role.transferLeadership(input.id, input.to);
        break;
      case "read-index":
        this.#role.read(input.id);
        break;
      case "persisted":
        this.#member.persisted(input.id);
        this.#role.persisted();
        this.#incomingSnapshot.persisted();
        break;
      case "applied":
        this.#applier.reportApplied(input.index);
        this.#member.log.applied(input.index);
        if (input.configuration !== undefined) this.#reconfigure(input.configuration);
        break;
      case "apply-paused":
        this.#applier.pause();
        this.#member.readAhead = input;
        break;
      case "apply-resumed":
        this.#applier.unpause();
        this.#incomingSnapshot.withdrawRequest();
        this.#member.readAhead = undefined;
        break;
      case "snapshot-wanted":
        this.#incomingSnapshot.request();
        break;
      case "applied-durably":
        this.#compaction.appliedDurably(input.index, this.#role.logRetention, input.stateBytes ?? 0);
        break;
      case "compacted":
        this.#member.log.compactTo(input.at, input.chain);
        break;
      case "snapshot-opened":
        this.#role.snapshotOpened(input.to, input.transfer, input.at);
        break;
      case "snapshot-closed":
        this.#role.snapshotClosed(input.to, input.transfer);
        break;
      case "snapshot-staged":
        this.#incomingSnapshot.staged(input.transfer, this.#role.role === "follower");
        break;
      case "snapshot-failed":
        this.#incomingSnapshot.failed(input.transfer);
        break;
      case "snapshot-installed":
        this.#member.readAhead = undefined;
        this.#reconfigure(this.#incomingSnapshot.installed(input.index));
        this.#role.snapshotInstalled(input.index);
        break;
      case "fetched":
        this.#member.log.fetched(input.from, input.entries);
        break;
      case "witness-answered":
        if (input.headStartTicks !== undefined) this.#member.witness.headStartTicks = input.headStartTicks;
        if (this.#member.witness.handleResponse(input.object, input.state)) this.#role.claimConfirmed();
        break;
      case "member-stops":
        if (input.member === this.#member.id) this.#member.witness.markStopping();
        this.#role.witnessPolicy?.markStopping(input.member);
        break;
      case "unreachable":
        this.#role.unreachable(input.member);
        break;
      case "leader-lost":
        this.#leaderLost(input.leader, input.term);
        break;
      case "campaign":
        this.#campaignNow(input.term);
        break;
      default:
        assertNever(input);
    }
    this.#reportLeadership();
  }

  /**
   * Returns the effects of all inputs since the last call. The shell (the I/O layer) must perform them in
   * this order.
   */
  takeEffects(): readonly RaftEffect[] {
    this.#role.flush();
    const effects = this.#member.takeEffects();
    const apply = this.#applier.takeApplyEffect();
    if (apply !== undefined) effects.push(apply);
    pushAll(effects, this.#member.log.takeFetches());
    this.#member.log.evict(this.#applier.applied);
    return effects;
  }

  /** The commit index. Reading it here is cheaper than calling `status()`. */
  get commit(): LogIndex {
    return this.#member.log.commit;
  }

  get lastIndex(): LogIndex {
    return this.#member.log.lastIndex;
  }

  /** Whether the log certainly lacks this entry. */
  lacksEntry(entry: EntryId): boolean {
    return logLacksEntry(this.#member.log, entry);
  }

  status(): RaftStatus {
    const { id, term, vote, log, configuration } = this.#member;
    return {
      memberId: id,
      role: this.#role.role,
      term,
      vote,
      leader: this.#role.leader,
      established: this.#role.established,
      last: log.lastId,
      compacted: log.compacted.index,
      durable: log.durable,
      commit: log.commit,
      committed: log.settledCommitId,
      applied: this.#applier.applied,
      isStateIntact: this.#member.isStateIntact,
      repairUntil: this.#member.repair.until,
      configuration,
      transferee: this.#member.transfer.to,
      pendingReads: this.#role.pendingReads,
      corruptAppends: this.#corruptAppendCount,
      peers: this.#role.peers,
      witness: this.#role.witnessPolicy?.status,
    };
  }

  #receive(from: MemberId, incarnation: number, message: Message): void {
    const lastIncarnation = this.#incarnations.get(from) ?? 0;
    if (incarnation < lastIncarnation) return; // sent before the sender's last crash, so it may be outdated
    if (incarnation > lastIncarnation) {
      this.#incarnations.set(from, incarnation);
      if (lastIncarnation > 0) this.#role.restarted(from);
    }

    if (message.kind === "pre-vote" || message.kind === "pre-vote-response")
      this.#learnCommitted(message.committed);
    // The term in a pre-vote and in its grant is a future term that no member has entered.
    if (message.kind === "pre-vote") return respondToPreVote(this.#member, this.#role, from, message);
    if (message.kind === "pre-vote-response" && message.granted) {
      if (message.term === this.#member.term + 1) this.#role.receive(from, message);
      return;
    }

    // A pre-vote doesn't raise the voter's term, so a response may have an older term. Such a response must
    // still be handled if it carries log entries that this member lacks, or an "unsure" vote from a voter
    // that has lost entries. See `last-resort.ts`.
    if (message.kind === "pre-vote-response" && message.term < this.#member.term) {
      if (message.unsure ?? message.tail) this.#role.receive(from, message);
      return;
    }

    // Ignore a `timeout-now` of another term. With an older term, it is late. With a newer term, this member
    // can't have the sender's complete log.
    if (message.kind === "timeout-now" && message.term !== this.#member.term) return;

    if (message.term < this.#member.term) return this.#respondToStaleMessage(from, message);
    const isLeaderMessage = isFromLeader(message);
    if (isLeaderMessage) this.#member.witness.leaderSeen();
    if (message.term > this.#member.term) {
      if (message.kind === "vote" && !message.transfer && isLeaderSticky(this.#member, this.#role)) return;
      this.#follow(message.term, isLeaderMessage ? from : undefined);
    } else if (isLeaderMessage && (this.#role.role === "candidate" || this.#role.role === "pre-candidate")) {
      this.#follow(message.term, from);
    }
    if (message.kind === "vote") respondToVote(this.#member, this.#role, from, message);
    this.#role.receive(from, message);
  }

  /**
   * Advances the commit index from another member's hint. A leader ignores such hints, because it decides on
   * commits itself. If the hint shows that a running campaign uses an outdated configuration, the member
   * stops campaigning.
   */
  #learnCommitted(committed: CommittedHint): void {
    if (committed === undefined || this.#role.role === "leader") return;
    this.#member.learnCommitted(committed);
    if (this.#role.role !== "follower" && !this.#member.mayCampaign)
      this.#follow(this.#member.term, undefined);
  }

  /**
   * Responds to a message from an older term, without changing this member's state. The response tells the
   * sender the new term: a deposed leader resigns, and a member stuck in an old term can continue.
   *
   * A vote request gets no response. Its sender may be a candidate of the current term by now, and would
   * count the refusal. The sender learns the term from its next pre-vote instead.
   */
  #respondToStaleMessage(from: MemberId, message: Message): void {
    const { term } = this.#member;
    switch (message.kind) {
      case "append":
      case "heartbeat":
      case "install-snapshot":
        // Respond with round 0, because the message's round belongs to the older term. The sender may lead
        // the current term by now, and would count that round.
        return this.#member.send(from, { kind: "heartbeat-response", term, round: 0, needsSnapshot: false });
      case "read-index":
        return this.#member.send(from, {
          kind: "read-index-response",
          term,
          id: message.id,
          index: undefined,
        });
      default:
        return;
    }
  }

  #leaderLost(leader: MemberId, term: Term): void {
    if (this.#role.role !== "follower" || this.#role.leader !== leader || this.#member.term !== term) return;
    this.#follow(term, undefined);
  }

  /**
   * Starts a pre-vote without waiting for the election timeout. A pre-vote promises nothing, so it may be
   * repeated before all members have responded. A real vote may not.
   */
  #campaignNow(term: Term): void {
    const { role, leader } = this.#role;
    const isWaitingForLeader = role === "pre-candidate" || (role === "follower" && leader === undefined);
    if (isWaitingForLeader && this.#member.term === term && this.#member.mayCampaign)
      this.#transitions.preCampaign();
  }

  #follow(term: Term, leader: MemberId | undefined): void {
    const { timer } = this.#member;
    if (term > this.#member.term) this.#member.enterTerm(term, undefined);
    if (leader === undefined) timer.onLeaderLost();
    else timer.onLeaderContact();
    this.#become(this.#newFollower(leader));
  }

  #campaign(isLeadershipTransfer: boolean): void {
    this.#member.enterTerm((this.#member.term + 1) as Term, this.#member.id);
    this.#become(this.#newCandidate("candidate", isLeadershipTransfer));
  }

  #reconfigure(configuration: Configuration): void {
    const previousConfiguration = this.#member.configuration;
    this.#member.reconfigure(configuration);
    this.#role.reconfigured(previousConfiguration);
  }

  #newCandidate(role: "pre-candidate" | "candidate", isLeadershipTransfer: boolean): CandidateRole {
    return new CandidateRole(role, this.#member, isLeadershipTransfer, { transitions: this.#transitions });
  }

  #newFollower(leader: MemberId | undefined): FollowerRole {
    const onCorruption = (): void => void (this.#corruptAppendCount += 1);
    return new FollowerRole(this.#member, leader, {
      transitions: this.#transitions,
      incoming: this.#incomingSnapshot,
      onCorruption,
    });
  }

  #become(role: RoleBehaviour): void {
    this.#role.leave();
    this.#role = role;
    role.enter();
  }

  #buildLeadershipEffect(): LeadershipEffect {
    const { role, leader, established } = this.#role;
    return { kind: "leadership", role, term: this.#member.term, leader, established };
  }

  #reportLeadership(): void {
    const { role, leader, established } = this.#role;
    const reported = this.#reportedLeadership;
    if (
      role === reported.role &&
      leader === reported.leader &&
      established === reported.established &&
      this.#member.term === reported.term
    ) {
      return;
    }
    this.#reportedLeadership = this.#buildLeadershipEffect();
    this.#member.emit(this.#reportedLeadership);
    if (leader !== undefined) this.#member.transfer.leaderSeen(leader, this.#member.term);
  }
}

function isFromLeader({ kind }: Message): boolean {
  return kind === "append" || kind === "heartbeat" || kind === "install-snapshot";
}
