import { voteResult, votersOf } from "@quorate/quorum";
import type { Message } from "../message";
import { NO_RETENTION } from "../snapshot/log-compaction";
import type { MemberId, Term } from "../types";
import type { RaftMember } from "../member/member";
import { mayCountUnsureVotes, appendLogTail } from "./last-resort";
import type { RoleBehaviour, Transitions } from "./role-behaviour";

/**
 * Granted, refused, or "unsure": the voter has lost log entries, and can't confirm that the candidate's log
 * is complete.
 */
type VoteValue = boolean | "unsure";

/**
 * Candidates of the same term may have split the vote. They campaign again this many ticks apart, in the
 * order of their ids, and don't wait for an election timeout.
 */
const SPLIT_VOTE_SPACING_TICKS = 2;

/**
 * Asks for votes. A "pre-candidate" (thesis §9.6) keeps its term and first asks whether it *would* get the
 * votes, so a member that can't win doesn't disturb the others.
 */
export class CandidateRole implements RoleBehaviour {
  readonly role: "pre-candidate" | "candidate";
  readonly leader = undefined;
  readonly established = false;
  readonly pendingReads = 0;
  readonly peers = [];
  readonly logRetention = NO_RETENTION;
  readonly #member: RaftMember;
  readonly #transitions: Transitions;
  /**
   * True if this campaign is a leadership transfer. Members then grant votes even though they still hear from
   * the old leader.
   */
  readonly #isTransfer: boolean;
  readonly #votes = new Map<MemberId, VoteValue>();
  /** The other candidates of this term. */
  readonly #rivals = new Set<MemberId>();
  #ticksWithRivals = 0;
  /**
   * For how many ticks this member has waited for its own vote to be durable. Other voters may need as long.
   */
  #syncTicks = 0;

  constructor(
    role: "pre-candidate" | "candidate",
    member: RaftMember,
    isLeadershipTransfer: boolean,
    dependencies: { readonly transitions: Transitions },
  ) {
    this.role = role;
    this.#isTransfer = isLeadershipTransfer;
    this.#member = member;
    this.#transitions = dependencies.transitions;
  }

  enter(): void {
    const { term, log, configuration, id } = this.#member;
    this.#member.timer.restart();
    const last = log.lastId;
    for (const voter of votersOf(configuration)) {
      if (voter === id) continue;
      if (this.role === "candidate")
        this.#member.send(voter, { kind: "vote", term, last, transfer: this.#isTransfer });
      else
        this.#member.send(voter, {
          kind: "pre-vote",
          term: (term + 1) as Term,
          last,
          committed: log.settledCommitId,
        });
    }
    // A pre-vote promises nothing, so it counts at once. A real vote, including the candidate's own, counts
    // only when it is durable.
    if (this.role === "pre-candidate") this.#recordVote(id, true);
  }

  tick(): void {
    this.#claimWitnessIfDue();
    this.#member.timer.tick();
    if (!this.#member.hardStateDurable) this.#syncTicks += 1;
    else if (this.#rivals.size > 0) this.#ticksWithRivals += 1;
    if (!this.#member.timer.expired && !this.#isDueAfterSplitVote) return;
    if (this.#member.mayCampaign) this.#transitions.preCampaign();
    else this.#transitions.follow(this.#member.term, undefined);
  }

  receive(from: MemberId, message: Message): void {
    switch (message.kind) {
      case "pre-vote-response": {
        if (this.role !== "pre-candidate") return;
        const { log, staleCandidateGuard, term } = this.#member;
        if (message.tail !== undefined) {
          appendLogTail(this.#member, message.tail);
          // The new entries may have changed the voters.
          if (!this.#member.mayCampaign) return this.#transitions.follow(term, undefined);
        }
        const vote = toVoteValue(message);
        const isCounted = vote !== false && staleCandidateGuard.permits(log, message.committed);
        return this.#recordVote(from, isCounted ? vote : false);
      }
      case "vote":
        if (this.role === "candidate") this.#rivals.add(from);
        return;
      case "vote-response":
        if (this.role === "candidate") this.#recordVote(from, toVoteValue(message));
        return;
      case "read-index":
        return this.#member.send(from, {
          kind: "read-index-response",
          term: this.#member.term,
          id: message.id,
          index: undefined,
        });
      default:
        return; // a late response to a request that this member sent in an earlier role
    }
  }

  propose(id: number): void {
    this.#member.emit({ kind: "proposal-refused", id, reason: "not-leader" });
  }

  transferLeadership(id: number): void {
    this.#member.emit({ kind: "transfer-ended", id, outcome: "not-leader" });
  }

  read(id: number): void {
    this.#member.failReads([id], "no-leader");
  }

  persisted(): void {
    if (this.role === "candidate" && this.#member.hardStateDurable) this.#recordVote(this.#member.id, true);
  }

  /**
   * Ends the campaign, because the votes came from the voters of the old configuration, and don't count in
   * the new one.
   */
  reconfigured(): void {
    this.#transitions.follow(this.#member.term, undefined);
  }

  claimConfirmed(): void {
    this.#claimWitnessIfDue();
    this.#tallyVotes();
  }

  unreachable(): void {}

  restarted(): void {}

  snapshotOpened(): void {}

  snapshotClosed(): void {}

  snapshotInstalled(): void {}

  flush(): void {}

  leave(): void {}

  get #isDueAfterSplitVote(): boolean {
    const rank = [...this.#rivals].filter((rival) => rival < this.#member.id).length;
    return this.#ticksWithRivals >= (rank + 1) * (SPLIT_VOTE_SPACING_TICKS + this.#syncTicks);
  }

  /** Records a member's vote. Only its first response counts. */
  #recordVote(from: MemberId, vote: VoteValue): void {
    if (this.#votes.has(from)) return;
    this.#votes.set(from, vote);
    this.#tallyVotes();
  }

  /**
   * Whether a pre-candidate keeps campaigning after refusals, because the cluster has a witness. The members
   * that refuse may be unable to lead themselves. If the candidate claims the witness, it doesn't need their
   * votes.
   */
  get #mayNeedWitnessClaim(): boolean {
    return this.role === "pre-candidate" && this.#member.witness.isInUse;
  }

  /**
   * Whether a pre-candidate keeps campaigning after refusals, because it may still be sent log entries that
   * it lacks. That is so after an "unsure" vote, which comes from a voter that has lost entries and can't
   * lead either. A slower voter may still send the entries with its response, and a follower would drop them.
   */
  get #mayNeedLogTail(): boolean {
    return this.role === "pre-candidate" && [...this.#votes.values()].includes("unsure");
  }

  #claimWitnessIfDue(): void {
    if (this.#mayNeedWitnessClaim && this.#member.mayClaimWitness)
      this.#member.witness.claimAsCandidate((voter) => this.#votes.get(voter) === true);
  }

  /**
   * Returns a voter's vote for the tally. An "unsure" vote (from a voter that has lost log entries) is
   * pending as long as further responses could make it count.
   */
  #voteOf(voter: MemberId): boolean | undefined {
    const vote = this.#votes.get(voter);
    if (vote !== "unsure") return vote;
    const { configuration } = this.#member;
    if (mayCountUnsureVotes(configuration, (other) => this.#votes.get(other) === true)) return true;
    return mayCountUnsureVotes(configuration, (other) => (this.#votes.get(other) ?? true) === true)
      ? undefined
      : false;
  }

  #tallyVotes(): void {
    const { configuration, witness, lacksCommittedEntry } = this.#member;
    const claims = lacksCommittedEntry ? undefined : witness.claims;
    const result = voteResult(configuration, (voter) => this.#voteOf(voter), claims);
    if (result === "won") {
      if (this.role === "candidate") this.#transitions.lead();
      else this.#transitions.campaign(false);
    } else if (result === "lost" && !this.#mayNeedWitnessClaim && !this.#mayNeedLogTail) {
      this.#transitions.follow(this.#member.term, undefined);
    }
  }
}

function toVoteValue({ granted, unsure }: { readonly granted: boolean; readonly unsure?: true }): VoteValue {
  return unsure ? "unsure" : granted;
}
