/**
 * The leader of Raft. It appends commands to the log, replicates them, decides which entries are committed,
 * and confirms reads.
 *
 * The Raft paper describes a leader that acts on each input: it appends a command, writes it to disk, and
 * sends it to each follower. Done literally, that costs a sync and a message to each follower for every
 * proposal. So the methods that take an input mostly just change the state. The messages are made in `flush`,
 * which runs once after all inputs of a turn of the event loop. For example, ten proposals and five reads in
 * one turn can share one append and one heartbeat to each follower.
 *
 * The leader doesn't wait for its own disk either. It sends entries while it is still writing them (thesis
 * §10.2.1). So it counts itself towards a majority only up to `log.durable`, and the end of its own write
 * (`persisted`) may commit entries, just as a follower's response may.
 *
 * A leader can be deposed without hearing of it. To find out whether it still leads, it numbers its
 * heartbeats. Each number is a *round*, and followers repeat it in their responses. A response counts for the
 * time at which its round was sent, not for the time at which the response arrives, because a delayed
 * response says nothing about the present. Rounds confirm reads (see `read-index.ts`). They also make the
 * leader step down if a majority has answered no round of the last election timeout.
 *
 * A new leader doesn't know which entries are committed until it has committed one of its own term. From then
 * on it is *established*. Before that it confirms no read, changes no configuration, and doesn't transfer its
 * leadership.
 */
import { EMPTY_BYTES, invariant } from "@quorate/base";
import { isVoter } from "@quorate/quorum";
import { isJoint, isSafeStep } from "../configuration/change";
import { entrySize } from "../log/entry-size";
import type { RefusalReason, TransferOutcome } from "../effect";
import type { AppendResponse, Message } from "../message";
import { ReadIndexQueue } from "../read-index";
import type { LogRetention } from "../snapshot/log-compaction";
import { retentionForPeer, OutgoingSnapshots } from "../snapshot/outgoing-snapshots";
import type { PeerStatus } from "../status";
import { Rounds } from "../tracker/rounds";
import { Tracker } from "../tracker/tracker";
import type { Configuration, Entry, EntryType, LogIndex, MemberId, StateView, Term } from "../types";
import type { RaftMember } from "../member/member";
import { LeaderWitnessPolicy } from "./leader-witness-policy";
import { replicate } from "./replicate";
import type { ProposalType, RoleBehaviour, Transitions } from "./role-behaviour";

/**
 * After this many ticks without a commit, replication counts as stalled. The quorum may then depend on a
 * lagging voter, so entries are resent to that voter at once.
 */
const STALLED_TICKS = 3;

/** The behaviour of a member during one term in which it leads. */
export class LeaderRole implements RoleBehaviour {
  readonly role = "leader";
  witnessPolicy: LeaderWitnessPolicy | undefined;
  readonly #member: RaftMember;
  readonly #transitions: Transitions;
  readonly #tracker: Tracker;
  readonly #readIndexQueue: ReadIndexQueue;
  readonly #heartbeatRounds: Rounds;
  readonly #outgoingSnapshots: OutgoingSnapshots;
  #currentTick = 0;
  #ticksSinceHeartbeat = 0;
  /** The ticks for which entries have been waiting for a majority. */
  #ticksWithoutCommit = 0;
  #heartbeatDue = false;
  /** True once this leader has committed an entry of its own term. */
  #isEstablished = false;
  /** Bytes of uncommitted entries in the log, including those of former leaders. */
  #uncommittedBytes: number;
  /** True if the transfer target must get a `timeout-now` message as soon as its log is complete. */
  #timeoutNowDue = false;

  constructor(member: RaftMember, dependencies: { readonly transitions: Transitions }) {
    const { options, configuration, log } = member;
    this.#member = member;
    this.#transitions = dependencies.transitions;
    this.#uncommittedBytes = log.bytesBetween(log.commit, log.lastIndex);
    const limits = {
      messagesMax: options.inflightMessagesMax,
      bytesMax: options.inflightBytesMax,
      pacedBytesMin: options.pacedBytesMin,
    };
    const nextIndex = (log.lastIndex + 1) as LogIndex;
    this.#tracker = new Tracker(member.id, configuration, limits, nextIndex, member.witness.claims);
    this.#readIndexQueue = new ReadIndexQueue(options.pendingReadsMax);
    this.#heartbeatRounds = new Rounds(this.#currentTick);
    this.#outgoingSnapshots = new OutgoingSnapshots({ member });
    this.#ensureWitnessPolicy();
  }

  get leader(): MemberId {
    return this.#member.id;
  }

  get established(): boolean {
    return this.#isEstablished;
  }

  get pendingReads(): number {
    return this.#readIndexQueue.pending;
  }

  get peers(): PeerStatus[] {
    return [...this.#tracker.members].map(([member, { progress, ready, ackedRound }]) => ({
      member,
      state: progress.state,
      match: progress.match,
      next: progress.next,
      paused: !ready,
      inflight: progress.state === "replicate" ? progress.inflights.count : Number(!ready),
      active: this.#heartbeatRounds.sentSince(ackedRound, this.#quorumWindowStart),
    }));
  }

  /**
   * Appends an empty entry, because a leader knows which entries are committed only after it has committed
   * one of its own term (thesis §6.4, §3.6.2).
   */
  enter(): void {
    this.#append("empty", EMPTY_BYTES);
  }

  tick(): void {
    this.#currentTick += 1;
    this.#tracker.tick(this.#currentTick);
    if (this.#member.log.commit < this.#member.log.lastIndex) this.#ticksWithoutCommit += 1;
    const hasQuorum = this.#heartbeatRounds.sentSince(
      this.#tracker.quorumActiveRound(),
      this.#quorumWindowStart,
    );
    this.witnessPolicy?.tick(hasQuorum);
    if (!hasQuorum && this.witnessPolicy?.awaitsClaim !== true) {
      return this.#transitions.follow(this.#member.term, undefined); // check-quorum (thesis §6.2)
    }
    this.#ticksSinceHeartbeat += 1;
    if (this.#ticksSinceHeartbeat >= this.#member.options.heartbeatTicks) this.#heartbeatDue = true;
  }

  receive(from: MemberId, message: Message): void {
    switch (message.kind) {
      case "append":
      case "heartbeat":
      case "install-snapshot":
        return invariant(false, "a term has one leader", { term: this.#member.term, other: from });
      case "append-response":
        return this.#onAppendResponse(from, message);
      case "heartbeat-response":
        if (message.needsSnapshot) this.#startSnapshot(from);
        this.#tracker.peer(from)?.onHeartbeatResponse(this.#member.log.lastIndex);
        return this.#onRoundResponse(from, message.round);
      case "read-index":
        if (!this.#readIndexQueue.addPeer({ member: from, id: message.id }))
          this.#respondToRead(from, message.id, undefined);
        return;
      default:
        return; // a late vote
    }
  }

  propose(id: number, expectedTerm: Term, data: Uint8Array, type: ProposalType): void {
    const reason = this.#findRefusalReason(expectedTerm, data, type);
    if (reason !== undefined) return this.#member.emit({ kind: "proposal-refused", id, reason });
    const { index, term } = this.#append(type, data);
    this.#member.emit({ kind: "proposed", id, index, term });
  }

  /**
   * Stops accepting proposals and waits until the target's log is complete. Then `flush` asks the target to
   * campaign.
   */
  transferLeadership(id: number, to: MemberId): void {
    const { transfer, configuration, term } = this.#member;
    const endWith = (outcome: TransferOutcome): void =>
      this.#member.emit({ kind: "transfer-ended", id, outcome });
    if (to === this.#member.id) return endWith("done");
    if (!isVoter(configuration, to)) return endWith("not-a-voter");
    if (!this.#isEstablished) return endWith("not-established");
    if (transfer.to !== undefined) return endWith("transferring");
    if (this.#tracker.peer(to)?.progress.state === "snapshot") return endWith("not-caught-up");
    transfer.begin(id, to, term);
    this.#timeoutNowDue = true;
  }

  /**
   * The leader now counts majorities in the new configuration. If the change removed the leader itself, it
   * resigns. Its followers already know that the change is committed, because they are told before the leader
   * applies it.
   */
  reconfigured(previousConfiguration: Configuration): void {
    const { configuration, log, transfer, options } = this.#member;
    invariant(
      isSafeStep(previousConfiguration, configuration),
      "majorities of successive configurations overlap",
    );
    const nextIndex = (log.lastIndex + 1) as LogIndex;
    const dropRemovedPeersAtTick = this.#currentTick + options.electionTimeoutTicks;
    this.#tracker.reconfigure(
      configuration,
      nextIndex,
      this.#heartbeatRounds.current,
      dropRemovedPeersAtTick,
    );
    this.#ensureWitnessPolicy();
    this.witnessPolicy?.reconfigured();
    if (!this.#member.isVoter) return this.#resign();
    if (transfer.to !== undefined && !isVoter(configuration, transfer.to)) transfer.end("not-a-voter");
    this.#advanceCommit();
    this.#confirmReads();
  }

  claimConfirmed(): void {
    this.witnessPolicy?.claimIfNeeded();
    this.#advanceCommit();
    this.#confirmReads();
  }

  read(id: number): void {
    if (!this.#readIndexQueue.addLocal(id)) this.#member.failReads([id], "overloaded");
  }

  persisted(): void {
    this.#advanceCommit();
  }

  unreachable(member: MemberId): void {
    this.#tracker.peer(member)?.probe();
  }

  restarted(member: MemberId): void {
    this.witnessPolicy?.restarted(member);
    this.#tracker.peer(member)?.restarted((this.#member.log.lastIndex + 1) as LogIndex);
  }

  /**
   * Sends the messages for all inputs of this turn: one heartbeat round, which also confirms all new reads,
   * and one append per follower with all new entries.
   */
  flush(): void {
    if (isJoint(this.#member.configuration) && this.#mayReconfigure) {
      this.#append("configuration", EMPTY_BYTES); // ends the joint configuration as soon as possible
    }
    if (
      this.witnessPolicy?.needsBarrier === true &&
      this.#mayReconfigure &&
      this.#member.transfer.to === undefined
    )
      this.witnessPolicy.barrierAppended(this.#append("empty", EMPTY_BYTES).index);
    const startsReadRound = this.#isEstablished && this.#readIndexQueue.needsRound;
    if (startsReadRound || this.#heartbeatDue) {
      const round = this.#heartbeatRounds.begin(this.#currentTick);
      if (startsReadRound) this.#readIndexQueue.begin(round, this.#member.log.commit);
      this.#sendHeartbeats(round);
    }
    for (const [to, peer] of this.#tracker.peers)
      replicate(this.#member, to, peer, this.#heartbeatRounds.current);
    this.#outgoingSnapshots.flush(this.#tracker.members, this.#heartbeatRounds.current);
    this.#askTargetToCampaign();
    this.#confirmReads(); // a leader that is the only voter needs no responses
  }

  leave(): void {
    const { local, peers } = this.#readIndexQueue.drain();
    this.#member.failReads(local, "leader-changed");
    for (const read of peers) this.#respondToRead(read.member, read.id, undefined);
    this.#member.log.forgetFetched();
    this.#outgoingSnapshots.leave();
  }

  snapshotOpened(to: MemberId, transfer: number, view: StateView): void {
    this.#tracker.peer(to)?.snapshotOpened(transfer, view);
  }

  snapshotClosed(to: MemberId, transfer: number): void {
    this.#outgoingSnapshots.closed(to, transfer);
    const peer = this.#tracker.peer(to);
    if (peer?.progress.state === "snapshot" && peer.progress.transfer === transfer)
      peer.snapshotClosed(this.#member.nextRequestId());
  }

  snapshotInstalled(): void {}

  /**
   * Tells log compaction which entries to keep: those needed by members that answered within the last
   * election timeout. A member that is away for longer may need a snapshot.
   */
  get logRetention(): LogRetention {
    let retention: LogRetention = { index: this.#member.log.durable, isForSnapshot: false };
    for (const peer of this.#tracker.peers.values()) {
      if (!this.#heartbeatRounds.sentSince(peer.ackedRound, this.#quorumWindowStart)) continue;
      const peerRetention = retentionForPeer(peer);
      retention = {
        index: Math.min(retention.index, peerRetention.index) as LogIndex,
        isForSnapshot: retention.isForSnapshot || peerRetention.isForSnapshot,
      };
    }
    return retention;
  }

  #ensureWitnessPolicy(): void {
    if (!this.#member.witness.wasInUse) return;
    this.witnessPolicy ??= new LeaderWitnessPolicy({
      member: this.#member,
      matchOf: (voter) => {
        const { state, match } = this.#tracker.peer(voter)!.progress;
        return state === "snapshot" ? (0 as LogIndex) : match;
      },
      isResponsive: (voter) =>
        this.#heartbeatRounds.sentSince(this.#tracker.peer(voter)!.activeRound, this.#quorumWindowStart),
    });
  }

  /**
   * Starts sending a snapshot to a follower that has asked for one. The follower's state is corrupt, so it
   * needs the snapshot even if its log is complete.
   */
  #startSnapshot(from: MemberId): void {
    const { log } = this.#member;
    // The peer leaves the progress state "snapshot" when it acknowledges `nextIndex` or more. No snapshot is
    // older than the compacted index, so this `nextIndex` lets any snapshot end that state.
    const nextIndex = Math.max(log.compacted.index, 1) as LogIndex;
    this.#tracker.peer(from)?.needSnapshot(this.#member.nextRequestId(), nextIndex);
  }

  #append(type: EntryType, data: Uint8Array): Entry {
    const { log, term } = this.#member;
    const entry = { term, index: (log.lastIndex + 1) as LogIndex, type, data, chain: 0 };
    entry.chain = this.#member.chainHash(log.lastChain, entry);
    log.append(entry);
    this.#uncommittedBytes += entrySize(entry);
    return entry;
  }

  #sendHeartbeats(round: number): void {
    const { term, log } = this.#member;
    for (const [to, peer] of this.#tracker.peers) {
      const commit = Math.min(log.settledCommit, peer.match) as LogIndex;
      this.#member.send(to, { kind: "heartbeat", term, round, commit });
    }
    this.#heartbeatDue = false;
    this.#ticksSinceHeartbeat = 0;
    this.#timeoutNowDue = true; // repeated with every heartbeat, because the message may have been lost
  }

  /** The tick one election timeout ago. Only heartbeats sent since then count for check-quorum. */
  get #quorumWindowStart(): number {
    return this.#currentTick - this.#member.options.electionTimeoutTicks;
  }

  /**
   * True if a configuration entry may be appended: an entry of the leader's own term is committed, and no
   * other change is unapplied.
   */
  get #mayReconfigure(): boolean {
    const { log } = this.#member;
    return this.#isEstablished && !log.isConfigurationUnapplied(log.lastIndex);
  }

  #findRefusalReason(expectedTerm: Term, data: Uint8Array, type: ProposalType): RefusalReason | undefined {
    const { term, options, transfer, configuration } = this.#member;
    if (expectedTerm !== term) return "wrong-term";
    if (transfer.to !== undefined) return "transferring";
    if (type === "configuration") {
      if (!this.#isEstablished) return "not-established";
      if (!this.#mayReconfigure || isJoint(configuration)) return "configuration-pending";
    }
    // This leader is being removed and is about to resign. If it appended more entries, the voter that it
    // hands over to might lack them and lose the election.
    if (!configuration.incoming.includes(this.#member.id)) return "transferring";
    // A command larger than the limit is accepted if nothing else is uncommitted. Otherwise it would never be
    // accepted.
    if (this.#uncommittedBytes > 0 && this.#uncommittedBytes + data.length > options.uncommittedBytesMax)
      return "overloaded";
    return undefined;
  }

  #askTargetToCampaign(): void {
    const { to } = this.#member.transfer;
    if (to === undefined || !this.#timeoutNowDue) return;
    if (this.#tracker.peer(to)?.isCaughtUp(this.#member.log.lastIndex) !== true) return;
    this.#member.send(to, { kind: "timeout-now", term: this.#member.term });
    this.#timeoutNowDue = false;
  }

  /**
   * Steps down, and asks the voter with the longest matching log to campaign at once, without waiting for an
   * election timeout.
   */
  #resign(): void {
    const { term } = this.#member;
    const nextLeader = this.#tracker.mostCaughtUpVoter();
    if (nextLeader !== undefined) this.#member.send(nextLeader, { kind: "timeout-now", term });
    this.#transitions.follow(term, undefined);
  }

  #onAppendResponse(from: MemberId, message: AppendResponse): void {
    const { log } = this.#member;
    const peer = this.#tracker.peer(from);
    if (peer === undefined) return;
    const { outcome } = message;
    if (outcome.kind === "accepted") {
      invariant(outcome.match <= log.lastIndex, "a member acknowledges only entries that it was sent", {
        from,
        ...outcome,
      });
      peer.accepted(outcome.match);
      this.#advanceCommit();
    } else {
      const { hint } = outcome;
      // A hint below the compacted index can't be refined, because the terms of compacted entries are
      // unknown. Those entries can't be sent either. So such a hint is taken as it is.
      const isCompacted = hint.index < log.compacted.index;
      const lastPossibleMatch = isCompacted
        ? hint.index
        : log.lastWithTermAtMost(hint.index, hint.term).index;
      const isNeededForCommit =
        this.#ticksWithoutCommit >= STALLED_TICKS && isVoter(this.#member.configuration, from);
      peer.rejected(
        outcome.previous,
        lastPossibleMatch,
        isNeededForCommit || this.#member.transfer.to === from,
      );
    }
    this.#onRoundResponse(from, message.round);
  }

  #onRoundResponse(from: MemberId, round: number): void {
    invariant(round <= this.#heartbeatRounds.current, "only rounds that were sent are answered", {
      from,
      round,
    });
    this.#tracker.peer(from)?.recordRoundAck(round);
    this.#confirmReads();
  }

  /**
   * Commits the entries that a quorum holds durably, but only if the last of them is of the current term. An
   * entry of an older term can still be overwritten, even on a quorum (Raft paper, figure 8). It is committed
   * together with the first entry of the current term.
   */
  #advanceCommit(): void {
    const { log, term } = this.#member;
    if (log.commit === log.lastIndex) return;
    const quorumMatchIndex = this.#tracker.quorumMatch(log.durable);
    if (quorumMatchIndex <= log.commit || log.termAt(quorumMatchIndex) !== term) return;
    this.#uncommittedBytes -= log.bytesBetween(log.commit, quorumMatchIndex);
    log.commitTo(quorumMatchIndex);
    this.#ticksWithoutCommit = 0;
    this.#isEstablished = true;
  }

  #confirmReads(): void {
    if (this.#readIndexQueue.pending === 0) return;
    const confirmed = this.#readIndexQueue.confirm(this.#tracker.quorumRound());
    if (confirmed === undefined) return;
    const { index, reads } = confirmed;
    if (reads.local.length > 0) this.#member.emit({ kind: "read-ready", ids: reads.local, index });
    for (const read of reads.peers) this.#respondToRead(read.member, read.id, index);
  }

  #respondToRead(to: MemberId, id: number, index: LogIndex | undefined): void {
    this.#member.send(to, { kind: "read-index-response", term: this.#member.term, id, index });
  }
}
