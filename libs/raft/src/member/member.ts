import { invariant, type Prng } from "@quorate/base";
import { isVoter } from "@quorate/quorum";
import type { ChainHash } from "../chain-hash";
import type { LogRestart, RaftEffect } from "../effect";
import { StaleCandidateGuard, logLacksEntry } from "../log/divergence";
import { RaftLog } from "../log/raft-log";
import type { Message } from "../message";
import type { RaftOptions } from "../options";
import { Outbox } from "../outbox";
import { Persistence } from "../persistence";
import type { RaftStart } from "../start";
import type { Configuration, EntryId, HardState, LogIndex, MemberId, Term } from "../types";
import { Witness } from "./witness";
import { ElectionTimer } from "./election-timer";
import { RepairMode } from "./repair";
import { LeadershipTransfer } from "./transfer";

/**
 * A candidate that lacks a committed entry is held back for this many election timeouts. That gives the other
 * members time to elect a better leader, which takes one or two timeouts.
 */
const STALE_CANDIDATE_TIMEOUTS = 10;

/** The state of a member that doesn't depend on its role: identity, term, vote, log and outgoing effects. */
export class RaftMember {
  readonly options: RaftOptions;
  readonly chainHash: ChainHash;
  readonly log: RaftLog;
  readonly timer: ElectionTimer;
  readonly transfer: LeadershipTransfer;
  /** Tracks log entries that this member's disk has lost, until they are back. */
  readonly repair: RepairMode;
  /** Delays this member's election while its log lacks a committed entry. */
  readonly staleCandidateGuard: StaleCandidateGuard;
  readonly witness: Witness;
  /** False while the applied state is corrupt or being replaced. The member then doesn't campaign. */
  isStateIntact: boolean;
  /**
   * Set while applying is paused. The shell (the I/O layer) then reads entries without applying them. This
   * field tells how far it has read, and how many voter changes it found. See the input `apply-paused`.
   */
  readAhead: { readonly readUpTo: LogIndex; readonly changes: number } | undefined;
  /** The ticks since this member last knew a leader, or since its start. */
  leaderlessTicks = 0;
  readonly #persistence: Persistence;
  readonly #outbox: Outbox;
  #configuration: Configuration;
  #term: Term;
  #vote: MemberId | undefined;
  #leaderMatchIndex = 0 as LogIndex;
  #effects: RaftEffect[] = [];
  #nextRequestId: number;
  /** The newest entry that another member reported as committed while this member's log lacked it. */
  #missingCommittedEntry: EntryId | undefined;

  constructor(
    options: RaftOptions,
    start: RaftStart,
    dependencies: { readonly prng: Prng; readonly chainHash: ChainHash },
  ) {
    const lastIndex = start.tail[start.tail.length - 1]?.index ?? start.compacted.index;
    this.options = options;
    this.#configuration = start.configuration;
    this.chainHash = dependencies.chainHash;
    this.timer = new ElectionTimer(options, dependencies);
    this.transfer = new LeadershipTransfer(options.electionTimeoutTicks, {
      onEnded: (effect) => this.emit(effect),
    });
    this.#persistence = new Persistence(lastIndex, start.hardState);
    this.#outbox = new Outbox({ persistence: this.#persistence });
    const logOptions = {
      cacheBytesMax: options.cacheBytesMax,
      unappliedBytesMax: options.uncommittedBytesMax,
      fetchBytesMax: options.appendBytesMax,
    };
    this.log = new RaftLog(logOptions, start, { persistence: this.#persistence });
    this.repair = new RepairMode(start.repairUntil, start.applied);
    this.staleCandidateGuard = new StaleCandidateGuard(
      STALE_CANDIDATE_TIMEOUTS * options.electionTimeoutTicks,
    );
    this.witness = new Witness(options, this);
    this.isStateIntact = start.applied >= start.compacted.index;
    this.#term = start.hardState.term;
    this.#vote = start.hardState.vote;
    invariant(this.log.lastTerm <= this.#term, "the term is at least that of the last entry");
    // Request ids start at a random number, so that they don't repeat if the member restarts within a term
    // (see ForwardedReads).
    this.#nextRequestId = (dependencies.prng.next() & 0xf_ffff) * 0x1_0000_0000 + dependencies.prng.next();
  }

  get id(): MemberId {
    return this.options.memberId;
  }

  get term(): Term {
    return this.#term;
  }

  get vote(): MemberId | undefined {
    return this.#vote;
  }

  /** The applied configuration. All quorums are counted in it. */
  get configuration(): Configuration {
    return this.#configuration;
  }

  get isVoter(): boolean {
    return isVoter(this.configuration, this.id);
  }

  /**
   * True if this member may ask for votes. It must be a voter. Its state must be intact, since a leader must
   * apply what it commits. Its log must have lost nothing. And its applied configuration must be recent
   * enough.
   */
  get mayCampaign(): boolean {
    return this.mayLead && this.#hasRecentConfiguration;
  }

  /**
   * Whether this member's applied configuration is recent enough for a campaign. Every membership change in
   * the log may be in effect elsewhere, whether or not this member knows that it is committed. Majorities
   * before and after one change overlap, but a voter set that is two changes old could elect a second leader.
   *
   * A log has at most one uncommitted change, so a member normally applies the committed changes first. A
   * member that can't apply entries (see `readAhead`) counts the committed and the uncommitted changes
   * together.
   */
  get #hasRecentConfiguration(): boolean {
    const { log, readAhead } = this;
    if (!log.isConfigurationUnapplied(log.commit)) return true;
    if (readAhead === undefined || readAhead.readUpTo < log.commit) return false;
    return readAhead.changes + Number(log.hasUncommittedConfiguration) <= 1;
  }

  /** True if this member could lead once it has applied all committed entries. */
  get mayLead(): boolean {
    return this.isVoter && this.isStateIntact && !this.repair.active;
  }

  /** True if a candidate whose log ends with `last` has all entries that this member has or had. */
  isUpToDate(last: EntryId): boolean {
    return this.log.isUpToDate(last) && this.repair.permits(last);
  }

  /** Takes on the configuration that results from an applied configuration entry. */
  reconfigure(configuration: Configuration): void {
    invariant(configuration.incoming.length > 0, "a configuration has a voter");
    this.#configuration = configuration;
    this.witness.reconfigured();
  }

  /** True if the current term and vote would survive a crash. */
  get hardStateDurable(): boolean {
    return this.#persistence.hardStateId <= this.#persistence.persistedId;
  }

  /**
   * True if the log lacks an entry that another member has reported as committed. This member's disk may then
   * have been restored to an older state. The other half of the voters would refuse to vote for this member,
   * so it must not become leader by claiming the witness either.
   */
  get lacksCommittedEntry(): boolean {
    return this.#missingCommittedEntry !== undefined && logLacksEntry(this.log, this.#missingCommittedEntry);
  }

  /**
   * Whether this member may claim the witness for its half of the voters. The member must be able to serve at
   * once as the leader. Otherwise its claim would only lock out the other half.
   */
  get mayClaimWitness(): boolean {
    return (
      this.mayCampaign &&
      !this.lacksCommittedEntry &&
      !this.witness.isStopping &&
      this.readAhead === undefined &&
      this.isDurable(this.#persistence.latestId)
    );
  }

  nextRequestId(): number {
    return (this.#nextRequestId += 1);
  }

  /**
   * Enters a newer term.
   *
   * @param vote The candidate that gets this member's vote in that term, if there is one already.
   */
  enterTerm(term: Term, vote: MemberId | undefined): void {
    invariant(term > this.#term, "the term never falls", { from: this.#term, to: term });
    invariant(Number.isSafeInteger(term), "a term is at most 2^53-1", { term });
    this.#term = term;
    this.#vote = vote;
    this.#leaderMatchIndex = 0 as LogIndex;
    this.#persistence.hardStateChanged();
  }

  /**
   * The index up to which this member's log is known to match the current leader's log. 0 after a restart.
   */
  get leaderMatch(): LogIndex {
    return this.#leaderMatchIndex;
  }

  /** Records that the current leader's log matches this member's up to `index`. */
  advanceLeaderMatch(index: LogIndex): void {
    this.#leaderMatchIndex = Math.max(this.#leaderMatchIndex, index) as LogIndex;
  }

  grantVote(candidate: MemberId): void {
    if (this.#vote === candidate) return;
    invariant(this.#vote === undefined, "a member votes once per term", {
      term: this.#term,
      vote: this.#vote,
    });
    this.#vote = candidate;
    this.#persistence.hardStateChanged();
  }

  send(to: MemberId, message: Message): void {
    this.#outbox.send(to, this.#term, message);
  }

  /** Sends a message that acknowledges the log up to `ackedIndex`, once that part of the log is durable. */
  sendWhenDurable(to: MemberId, message: Message, ackedIndex: LogIndex): void {
    this.#outbox.sendWhenDurable(to, this.#term, message, ackedIndex);
  }

  /**
   * Records that another member knows the entry `id` to be committed. If this member's log contains the
   * entry, the commit index advances to it.
   */
  learnCommitted(id: EntryId): void {
    if (id.index > this.log.commit && this.log.contains(id)) this.log.commitTo(id.index);
    if (id.index > (this.#missingCommittedEntry?.index ?? 0) && logLacksEntry(this.log, id))
      this.#missingCommittedEntry = id;
  }

  truncateFrom(index: LogIndex, chainBefore: number): void {
    this.log.truncateFrom(index, chainBefore);
  }

  /**
   * Resets the log to start after a snapshot. Log changes that are still pending are persisted by a separate,
   * earlier write.
   *
   * @returns The id of the write that makes the restart durable.
   */
  restartLog(restart: LogRestart): number {
    const { snapshot, keepsEntries } = restart;
    this.#pushPersistEffect(this.#effects);
    this.#persistence.restart(restart);
    if (keepsEntries) {
      this.log.commitTo(Math.max(this.log.commit, snapshot.index) as LogIndex);
      this.log.compactTo(snapshot, snapshot.chain);
    } else {
      this.log.restart(snapshot);
    }
    return this.#persistence.latestId;
  }

  isDurable(writeId: number): boolean {
    return writeId <= this.#persistence.persistedId;
  }

  persisted(id: number): void {
    this.#persistence.complete(id);
    const { log } = this;
    // After the log was reset to a snapshot, the reset may not be durable yet.
    if (!this.repair.active || log.durable < log.compacted.index) return;
    const last = { term: log.termAt(log.durable), index: log.durable };
    const commitIndexAfterRepair = this.repair.onDurable(last);
    if (commitIndexAfterRepair === undefined) return;
    if (commitIndexAfterRepair > log.commit) log.commitTo(commitIndexAfterRepair);
    this.emit({ kind: "repaired", last });
  }

  /** Adds an effect for the shell. Effects keep their order. */
  emit(effect: RaftEffect): void {
    this.#effects.push(effect);
  }

  failReads(ids: readonly number[], reason: "no-leader" | "leader-changed" | "overloaded"): void {
    if (ids.length > 0) this.emit({ kind: "read-failed", ids, reason });
  }

  /** Returns the effects of this turn, except `apply` and `fetch`. */
  takeEffects(): RaftEffect[] {
    const effects = this.#effects;
    this.#effects = [];
    this.#pushPersistEffect(effects);
    const envelopes = this.#outbox.take(this.#term);
    if (envelopes.length > 0) effects.push({ kind: "send", envelopes });
    return effects;
  }
  #pushPersistEffect(effects: RaftEffect[]): void {
    const hardState: HardState = { term: this.#term, vote: this.#vote, commit: this.log.commit };
    const persist = this.#persistence.take(hardState);
    if (persist !== undefined) effects.push(persist);
  }
}
