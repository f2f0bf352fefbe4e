import { invariant } from "@quorate/base";
import { ForwardedReads } from "../forwarded-reads";
import type { AppendMessage, InstallSnapshotMessage, Message } from "../message";
import type { IncomingSnapshot } from "../snapshot/incoming-snapshot";
import { NO_RETENTION } from "../snapshot/log-compaction";
import type { LogIndex, MemberId } from "../types";
import { appendEntries } from "./append-entries";
import type { RaftMember } from "../member/member";
import type { RoleBehaviour, Transitions } from "./role-behaviour";

type Heartbeat = Extract<Message, { kind: "heartbeat" }>;

/** Follows a leader, or waits for one. */
export class FollowerRole implements RoleBehaviour {
  readonly role = "follower";
  readonly established = false;
  readonly peers = [];
  readonly logRetention = NO_RETENTION;
  readonly #member: RaftMember;
  readonly #transitions: Transitions;
  readonly #forwardedReads: ForwardedReads;
  readonly #incomingSnapshot: IncomingSnapshot;
  readonly #onCorruption: () => void;
  #leader: MemberId | undefined;
  /**
   * A `timeout-now` may arrive while this member can't campaign yet. It is then remembered for this many more
   * ticks. After that, the leader has given up its leadership transfer.
   */
  #timeoutNowTicksLeft = 0;

  constructor(
    member: RaftMember,
    leader: MemberId | undefined,
    dependencies: {
      readonly transitions: Transitions;
      readonly incoming: IncomingSnapshot;
      readonly onCorruption: () => void;
    },
  ) {
    this.#member = member;
    this.#leader = leader;
    this.#transitions = dependencies.transitions;
    this.#incomingSnapshot = dependencies.incoming;
    this.#onCorruption = dependencies.onCorruption;
    const { pendingReadsMax, electionTimeoutTicks } = member.options;
    const limits = { pendingMax: pendingReadsMax, timeoutTicks: electionTimeoutTicks };
    this.#forwardedReads = new ForwardedReads(limits, { nextId: () => member.nextRequestId() });
  }

  get leader(): MemberId | undefined {
    return this.#leader;
  }

  get pendingReads(): number {
    return this.#forwardedReads.pendingCount;
  }

  enter(): void {
    this.#member.timer.restart();
  }

  tick(): void {
    const { timer } = this.#member;
    timer.tick();
    if (this.#timeoutNowTicksLeft > 0) this.#timeoutNowTicksLeft -= 1;
    this.#member.failReads(this.#forwardedReads.tick(), "no-leader");
    const isCampaignDue = timer.expired || this.#member.witness.isClaimDue;
    if (isCampaignDue && this.#member.mayCampaign) return this.#transitions.preCampaign();
    if (!timer.expired) return;
    timer.restart();
    // A learner or a removed member doesn't campaign. It must still forget a leader that is gone, because
    // clients read the leader from its status.
    if (this.#leader !== undefined) this.#transitions.follow(this.#member.term, undefined);
  }

  receive(from: MemberId, message: Message): void {
    switch (message.kind) {
      case "append":
        return this.#onAppend(from, message);
      case "heartbeat":
        return this.#onHeartbeat(from, message);
      case "install-snapshot":
        return this.#onSnapshotOffer(from, message);
      case "read-index":
        return this.#member.send(from, {
          kind: "read-index-response",
          term: this.#member.term,
          id: message.id,
          index: undefined,
        });
      case "read-index-response":
        return this.#onReadIndexResponse(message.id, message.index);
      case "timeout-now":
        return this.#onTimeoutNow();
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
    if (this.#leader === undefined || this.#member.repair.active) this.#member.failReads([id], "no-leader");
    else if (!this.#forwardedReads.add(id)) this.#member.failReads([id], "overloaded");
  }

  persisted(): void {}

  reconfigured(): void {
    if (this.#timeoutNowTicksLeft > 0 && this.#member.mayCampaign) this.#transitions.campaign(true);
  }

  claimConfirmed(): void {}

  unreachable(): void {}

  restarted(): void {}

  snapshotOpened(): void {}

  snapshotClosed(): void {}

  /** Tells the current leader that it can send entries again. */
  snapshotInstalled(index: LogIndex): void {
    if (this.#leader !== undefined) this.#acknowledgeAppend(this.#leader, 0, index);
  }

  flush(): void {
    if (this.#leader === undefined) return;
    const id = this.#forwardedReads.beginBatch();
    if (id !== undefined)
      this.#member.send(this.#leader, { kind: "read-index", term: this.#member.term, id });
  }

  leave(): void {
    this.#member.failReads(this.#forwardedReads.drain(), "leader-changed");
  }

  #onAppend(from: MemberId, message: AppendMessage): void {
    this.#onLeaderMessage(from);
    const outcome = appendEntries(this.#member, message);
    if (outcome.kind === "damaged") return this.#onCorruption();
    if (outcome.kind === "accepted") return this.#acknowledgeAppend(from, message.round, outcome.match);
    const { term } = this.#member;
    this.#member.send(from, { kind: "append-response", term, round: message.round, outcome });
  }

  #onSnapshotOffer(from: MemberId, message: InstallSnapshotMessage): void {
    this.#onLeaderMessage(from);
    const match = this.#incomingSnapshot.handleOffer(from, message);
    if (match !== undefined) this.#acknowledgeAppend(from, message.round, match);
  }

  #acknowledgeAppend(leader: MemberId, round: number, match: LogIndex): void {
    const { term } = this.#member;
    this.#member.advanceLeaderMatch(match);
    const outcome = { kind: "accepted", match } as const;
    this.#member.sendWhenDurable(leader, { kind: "append-response", term, round, outcome }, match);
  }

  #onHeartbeat(from: MemberId, message: Heartbeat): void {
    this.#onLeaderMessage(from);
    const { log, term, repair, leaderMatch } = this.#member;
    // The commit index in a heartbeat never exceeds what this member has acknowledged in this term, before or
    // after a restart. If the log ends before it, the log has lost entries.
    const possiblyLostEntry = { term, index: message.commit };
    if (possiblyLostEntry.index > log.lastIndex && repair.recordLoss(possiblyLostEntry))
      this.#member.emit({ kind: "loss-noticed", lost: possiblyLostEntry });
    // After a restart, entries that this member had acknowledged may be gone, with older entries in their
    // place. So commit only the entries that were matched against the leader's log since the restart.
    const commit = Math.min(message.commit, leaderMatch) as LogIndex;
    if (commit > log.commit) log.commitTo(commit);
    const needsSnapshot = this.#incomingSnapshot.isNeeded;
    this.#member.send(from, { kind: "heartbeat-response", term, round: message.round, needsSnapshot });
  }

  /**
   * Handles `timeout-now` by campaigning. A leader that removes itself sends this message after it has
   * applied the removal. If this member has not applied the removal yet, it campaigns as soon as it has. It
   * does not wait for a snapshot, which would take too long.
   */
  #onTimeoutNow(): void {
    if (this.#member.mayCampaign) return this.#transitions.campaign(true);
    this.#timeoutNowTicksLeft = this.#member.mayLead ? this.#member.options.electionTimeoutTicks : 0;
  }

  #onLeaderMessage(from: MemberId): void {
    this.#leader ??= from;
    invariant(this.#leader === from, "a term has one leader", {
      term: this.#member.term,
      leader: this.#leader,
      from,
    });
    this.#member.timer.onLeaderContact();
  }

  #onReadIndexResponse(id: number, index: LogIndex | undefined): void {
    const ids = this.#forwardedReads.completeBatch(id);
    if (ids.length === 0) return;
    if (index === undefined) this.#member.failReads(ids, "leader-changed");
    else this.#member.emit({ kind: "read-ready", ids, index });
  }
}
