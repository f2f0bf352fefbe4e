import { voteResult, votersOf } from "@quorate/quorum";
import type { Message } from "../message";
import { NO_RETENTION } from "../snapshot/log-compaction";
import type { MemberId, Term } from "../types";
import type { RaftMember } from "../member/member";
import { mayCountUnsureVotes, appendLogTail } from "./last-resort";
import type { RoleBehaviour, Transitions } from "./role-behaviour";

type VoteValue = boolean | "unsure";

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
   * True if the leader asked for this campaign: then members vote even though they still hear that leader.
   */
  readonly #isTransfer: boolean;
  readonly #votes = new Map<MemberId, VoteValue>();

  constructor(
    role: "pre-candidate" | "candidate",
    member: RaftMember,
    transfer: boolean,
    dependencies: { readonly transitions: Transitions },
  ) {
    this.role = role;
    this.#isTransfer = transfer;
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
    // A pre-vote promises nothing. A real vote, also the candidate's own, counts only when it is durable.
    if (this.role === "pre-candidate") this.#recordVote(id, true);
  }

  tick(): void {
    this.#claimIfDue();
    this.#member.timer.tick();
    if (!this.#member.timer.expired) return;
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
        return; // a response to a former role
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
   * The votes were requested from the voters of the old configuration, so they don't count in the new one.
   */
  reconfigured(): void {
    this.#transitions.follow(this.#member.term, undefined);
  }

  claimConfirmed(): void {
    this.#claimIfDue();
    this.#tallyVotes();
  }

  unreachable(): void {}

  restarted(): void {}

  snapshotOpened(): void {}

  snapshotClosed(): void {}

  snapshotInstalled(): void {}

  flush(): void {}

  leave(): void {}

  /** Records a member's vote. Only its first response counts. */
  #recordVote(from: MemberId, vote: VoteValue): void {
    if (this.#votes.has(from)) return;
    this.#votes.set(from, vote);
    this.#tallyVotes();
  }

  /**
   * Whether a pre-candidate goes on after refusals because it has a witness. The members that refuse may be
   * unable to lead, and a claim can replace their votes.
   */
  get #mayNeedClaim(): boolean {
    return this.role === "pre-candidate" && this.#member.witness.isInUse;
  }

  /**
   * Whether a pre-candidate goes on because it got an unsure vote. That voter can't lead either, and a
   * follower would drop the log tail that a slower voter sends.
   */
  get #mayNeedTail(): boolean {
    return this.role === "pre-candidate" && [...this.#votes.values()].includes("unsure");
  }

  #claimIfDue(): void {
    if (this.#mayNeedClaim && this.#member.mayClaim)
      this.#member.witness.claimAsCandidate((voter) => this.#votes.get(voter) === true);
  }

  /**
   * Returns a voter's vote for the tally. An unsure vote is pending as long as further responses could make
   * it count.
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
    const { configuration, witness, lacksCommitted } = this.#member;
    const claims = lacksCommitted ? undefined : witness.claims;
    const result = voteResult(configuration, (voter) => this.#voteOf(voter), claims);
    if (result === "won") {
      if (this.role === "candidate") this.#transitions.lead();
      else this.#transitions.campaign(false);
    } else if (result === "lost" && !this.#mayNeedClaim && !this.#mayNeedTail) {
      this.#transitions.follow(this.#member.term, undefined);
    }
  }
}

function toVoteValue({ granted, unsure }: { readonly granted: boolean; readonly unsure?: true }): VoteValue {
  return unsure ? "unsure" : granted;
}
