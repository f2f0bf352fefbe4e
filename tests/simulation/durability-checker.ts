import type { ActorRef } from "@quorate/base";
import type { Entry, EntryId, HardState, LogIndex, MemberId, Message, Term } from "@quorate/raft";
import type { MemoryLogDisk } from "../../libs/storage/testing/memory-log-storage";
import { decodeMembershipEntry, decodePeerEnvelope } from "@quorate/wire";
import { HistoryViolation } from "../consistency/checkers/violation";
import type { LogWriterMessage } from "../../services/raft-node/src/messages/log-writer-messages";
import type { StartDecision } from "../../services/raft-node/src/startup/start-up";
import { isAtLeast } from "./log-order";
import type { Campaign, CheckedMember } from "./checked-member";
import type { ApplierMessage } from "../../services/raft-node/src/messages/applier-messages";

type TermAndVote = Pick<HardState, "term" | "vote">;

const CHANGES_OF_ATTRIBUTES = ["publish", "raise-version", "update"];

/** An outstanding write to the log. */
interface OutstandingWrite extends TermAndVote {
  readonly id: number;
  readonly isNewTerm: boolean;
  readonly isNewVote: boolean;
  /** The log is rewritten from this index on. */
  readonly from: LogIndex | undefined;
}

/**
 * Checks over all restarts that a member's messages only reveal durable data: its term, its vote and its log
 * must be on its disk before (thesis §3.8), and must not be forgotten. Without this check, only a crash in
 * between, and another member that relies on the message, would show a mistake.
 */
export class DurabilityChecker {
  /** The term and vote that other members may know, because their write was reported as durable. */
  #revealed: TermAndVote = { term: 0 as Term, vote: undefined };
  #end: EntryId = { term: 0, index: 0 } as EntryId;
  /** The term and vote of the last write. */
  #written = this.#revealed;
  #outstanding: OutstandingWrite[] = [];
  /**
   * True if it has written nothing since it entered its term. Messages that it held back before may leave
   * only now.
   */
  #hasNewTerm = false;
  /** The last written entry. */
  #last: EntryId | undefined;
  /**
   * The index of the first entry of the last term. `#lastConfigurationIndex` is that of the last
   * configuration entry.
   */
  #termStartIndex = 0;
  #lastConfigurationIndex = 0;
  #isRepairing = false;
  /** The term in which it has voted for a candidate that lacks entries which it has lost. */
  #unsureVoteTerm: Term | undefined;
  #campaign: Campaign | undefined;
  /** The newest configuration entry that is committed but not applied. */
  #pendingConfigurationIndex = Infinity;
  /** The indexes of the entries in its log that change the voters. */
  #changes: LogIndex[] = [];
  /** The last entry in its log that removes a member. */
  #removalIndex = 0;
  /** The last entry that this process has reported as applied. */
  #applied = 0;
  /**
   * For a leader that has committed nothing yet: the first entry of its term, and the commit index before.
   */
  #termStart: { readonly at: LogIndex; readonly commit: LogIndex } | undefined;

  constructor(
    readonly member: Pick<CheckedMember, "name" | "id" | "node">,
    private readonly log: Pick<MemoryLogDisk, "end" | "hardState">,
    /** Returns the end of the log according to the anchor. `undefined` if the anchor may lag. */
    private readonly anchored: (() => EntryId) | undefined,
    private readonly listeners: {
      /**
       * Called when the member votes for another one.
       *
       * @returns True if that vote must be unsure.
       */
      readonly voted: (candidate: MemberId, term: Term) => boolean;
      /** Called when the member commits everything up to `entry`. */
      readonly committed: (entry: EntryId) => void;
      /** Called when the member writes a change of the voters to its log. */
      readonly changeWritten: () => void;
    },
    private readonly hasWitness: boolean,
  ) {}

  /** Its last campaign. */
  get campaign(): Campaign | undefined {
    return this.#campaign;
  }

  /** The end of its log as other members may know it. Its disk may have lost entries since. */
  get end(): EntryId {
    return this.#end;
  }

  /** Returns the last entry up to `index` that changes the voters, or 0. */
  lastChangeUpTo(index: number): number {
    return this.#changes.findLast((change) => change <= index) ?? 0;
  }

  /** True if its log removes a member after `index`. */
  removesAfter(index: number): boolean {
    return this.#removalIndex > index && this.#changes.includes(this.#removalIndex as LogIndex);
  }

  /**
   * Checks the data with which a process of the member starts.
   *
   * @throws {HistoryViolation}
   */
  onStart({ hardState, repairTarget: promised }: StartDecision): void {
    const { term, vote } = hardState;
    this.#expectOneVote(hardState, this.#revealed);
    if (term < this.#revealed.term) this.#violated(`has forgotten term ${this.#revealed.term}`);
    this.#isRepairing = promised !== undefined;
    const { end } = this.log;
    if (!isAtLeast(promised?.at ?? end, this.#end))
      this.#violated(`does not detect that its log has lost entry ${this.#end.index}`);
    if (!this.#isRepairing) this.#end = end;
    this.#written = { term, vote };
    this.#revealed = this.#written;
    this.#outstanding = [];
    this.#hasNewTerm = false;
    this.#last = undefined;
    this.#termStartIndex = 0;
    this.#lastConfigurationIndex = 0;
    this.#applied = 0;
    this.#pendingConfigurationIndex = Infinity;
    this.#termStart = undefined;
  }

  /** Observes messages to the log thread. */
  logWriter(channel: ActorRef<LogWriterMessage>): ActorRef<LogWriterMessage> {
    return {
      tell: (message) => {
        if (message.kind === "write") this.#writing(message);
        channel.tell(message);
      },
    };
  }

  /** Observes messages to the apply thread. */
  applier(channel: ActorRef<ApplierMessage>): ActorRef<ApplierMessage> {
    return {
      tell: (message) => {
        if (message.kind === "apply") {
          this.#expectOwnCommit();
          this.#applying(message.entries);
        }
        channel.tell(message);
      },
    };
  }

  /** Records that the member has applied everything up to `index`. */
  applied(index: number): void {
    this.#applied = index;
    if (index >= this.#pendingConfigurationIndex) this.#pendingConfigurationIndex = Infinity;
  }

  /**
   * Is called when the member learns that write `id` and all before it are durable.
   *
   * @throws {HistoryViolation} They are not.
   */
  persisted(id: number): void {
    for (
      let write = this.#outstanding[0];
      write !== undefined && write.id <= id;
      [write] = this.#outstanding
    ) {
      this.#outstanding.shift();
      this.#revealed = write;
    }
    const { term, vote } = this.#revealed;
    const { hardState, end } = this.log;
    if (hardState?.term !== term || hardState.vote !== vote)
      this.#violated(`treats its vote in term ${term} as durable`);
    if (!this.#isRepairing || isAtLeast(end, this.#end)) {
      this.#isRepairing = false;
      this.#end = end;
    }
    // Otherwise a later start with a shorter log would not know the acknowledged write.
    if (this.anchored !== undefined && !isAtLeast(this.anchored(), this.#end))
      this.#violated(`would not detect it if its log lost entry ${this.#end.index}`);
  }

  /**
   * Checks a message that the member publishes.
   *
   * @throws {HistoryViolation}
   */
  onPublish(subject: string, payload: Uint8Array): void {
    const mayRevealUndurable = this.#outstanding.length > 0 || this.#hasNewTerm || this.#isRepairing;
    const mayBeBehind = (this.#changes.at(-2) ?? 0) > this.#applied;
    if (!(mayRevealUndurable || mayBeBehind) || !subject.includes(".raft.")) return;
    for (const message of decodePeerEnvelope(payload).messages) {
      if (message.kind === "pre-vote") this.#expectKnownVoters(message.last.index);
      if (!mayRevealUndurable) continue;
      // Responses of an older term may be wrong by now. The member's messages as a leader stay correct, and
      // may be sent a little later.
      if (message.kind !== "append" && message.term < this.#written.term)
        this.#violated(`answers for term ${message.term} in term ${this.#written.term}`);
      if (message.kind === "pre-vote" && this.#isRepairing)
        this.#violated(`asks for votes although its log has lost entry ${this.#end.index}`);
      if (message.kind === "vote-response" && message.granted && message.term === this.#unsureVoteTerm)
        this.#violated(`votes in full for a candidate without its lost entry ${this.#end.index}`);
      const undurablePart = this.#undurable(message);
      if (undurablePart !== undefined) this.#violated(`revealed ${undurablePart} before it was durable`);
    }
  }

  #applying(entries: readonly Entry[]): void {
    for (const { type, index } of entries)
      if (type === "configuration") this.#pendingConfigurationIndex = index;
    const { term, index } = entries.at(-1)!;
    this.listeners.committed({ term, index });
  }

  #writing({ id, write }: Extract<LogWriterMessage, { kind: "write" }>): void {
    const { restart, truncateFrom, entries, hardState } = write;
    if (restart?.keepsEntries === false) this.#last = restart.snapshot;
    if (restart !== undefined || (truncateFrom ?? Infinity) <= this.#lastConfigurationIndex)
      this.#lastConfigurationIndex = 0;
    const end = truncateFrom ?? entries[0]?.index ?? Infinity;
    if ((this.#changes.at(-1) ?? 0) >= end) this.#changes = this.#changes.filter((index) => index < end);
    if (restart?.keepsEntries === false) this.#changes = [];
    for (const entry of entries) {
      this.#checkFirstEntryOfTerm(entry);
      if (entry.type === "configuration") this.#expectOneChange(entry);
      if (changesVoters(entry)) this.#recordVoterChange(entry);
    }
    const before = this.#written;
    const { term, vote } = hardState ?? before;
    this.#expectOneVote({ term, vote }, before);
    const isNewTerm = term !== before.term;
    this.#hasNewTerm = isNewTerm || (this.#hasNewTerm && this.#outstanding.length > 0);
    if (isNewTerm && vote === this.member.id) this.#onCampaign(term);
    else if (vote !== undefined && (isNewTerm || before.vote === undefined)) this.#onVote(vote, term);
    this.#outstanding.push({
      id,
      term,
      vote,
      isNewTerm,
      isNewVote: vote !== undefined && (isNewTerm || vote !== before.vote),
      from: (restart?.keepsEntries === false ? restart.snapshot.index : truncateFrom) ?? entries[0]?.index,
    });
    this.#written = { term, vote };
  }

  #recordVoterChange({ index, data }: Entry): void {
    if (decodeMembershipEntry(data).change.kind === "remove") this.#removalIndex = index;
    this.#changes.push(index);
    this.listeners.changeWritten();
  }

  /** Voters that are two changes behind a candidate's log may elect a second leader. */
  #expectKnownVoters(lastIndex: LogIndex): void {
    const { appliedIndex } = this.member.node!.status();
    const { length } = this.#changes.filter((index) => index > appliedIndex && index <= lastIndex);
    if (length > 1) this.#violated(`asks for votes, but is ${length} changes of the voters behind its log`);
  }

  /**
   * The first entry of a term is the leader's own. The leader needs it to learn what is committed (thesis
   * §6.4).
   */
  #checkFirstEntryOfTerm({ term, index, type, data }: Entry): void {
    const before = this.#last;
    this.#last = { term, index };
    // With a witness, a leader appends further empty entries.
    if (type === "empty" && !(this.hasWitness && before?.term === term)) this.#onTermStart(term, index);
    // The source of a recovery writes its entry while its Raft is stopped.
    if (type === "configuration" && decodeMembershipEntry(data).change.kind === "recover") return;
    if (before?.index === index - 1 && before.term < term && type !== "empty")
      this.#violated(`has a log in which term ${term} begins with a ${type}`);
  }

  #onTermStart(term: Term, index: LogIndex): void {
    this.#termStartIndex = index;
    const status = this.member.node?.status();
    const leads = status?.leader === this.member.id && status.term === term;
    this.#termStart = leads ? { at: index, commit: status.commitIndex } : undefined;
  }

  /**
   * A leader's first commit must include an entry of its own term. An older entry can still be replaced, even
   * if a quorum holds it (thesis §3.6.2).
   */
  #expectOwnCommit(): void {
    if (this.#termStart === undefined) return;
    const { at, commit } = this.#termStart;
    const status = this.member.node!.status();
    const leads = status.leader === this.member.id;
    if (leads && status.commitIndex > commit && status.commitIndex < at)
      this.#violated(`commits entry ${status.commitIndex} of an older term before any of its own`);
    if (!leads || status.commitIndex >= at) this.#termStart = undefined;
  }

  /**
   * A leader may change the membership only after it has committed an entry of its own term and applied the
   * last change (thesis §4.1).
   */
  #expectOneChange({ index }: Entry): void {
    const before = this.#lastConfigurationIndex;
    this.#lastConfigurationIndex = index;
    const status = this.member.node?.status();
    if (status?.leader !== this.member.id) return;
    if (before < index && before > status.appliedIndex)
      this.#violated(`changes the membership at ${index}, but has not applied the change at ${before}`);
    if (status.commitIndex < this.#termStartIndex)
      this.#violated(`changes the membership before its term has begun`);
  }

  /** Returns the part of `message` that a crash could still undo. */
  #undurable(message: Message): string | undefined {
    const { kind, term } = message;
    // Its term is one that nobody has entered.
    if (kind === "pre-vote" || kind === "pre-vote-response") return undefined;
    const isOutstanding = (matches: (write: OutstandingWrite) => boolean): boolean =>
      this.#outstanding.some(matches);
    if (term === this.#written.term && isOutstanding(({ isNewTerm }) => isNewTerm)) return `term ${term}`;
    if (
      kind === "vote-response" &&
      (message.granted || message.unsure) &&
      isOutstanding(({ isNewVote }) => isNewVote)
    )
      return `its vote in term ${term}`;
    if (kind !== "append-response" || message.outcome.kind !== "accepted") return undefined;
    const { match } = message.outcome;
    return isOutstanding(({ from = Infinity }) => from <= match) ? `entry ${match}` : undefined;
  }

  /**
   * Reports a vote to the listeners. It is skipped during a write, because the disk doesn't show the end of
   * the log then.
   */
  #onVote(candidate: MemberId, term: Term): void {
    if (this.#outstanding.length === 0 && this.listeners.voted(candidate, term)) this.#unsureVoteTerm = term;
  }

  #onCampaign(term: Term): void {
    this.#campaign = { term, end: this.#last ?? this.log.end };
    if (this.#isRepairing) this.#violated(`campaigns although its log has lost entry ${this.#end.index}`);
    if (this.#pendingConfigurationIndex < Infinity && this.member.node!.status().heldIndex === 0)
      this.#violated("campaigns before it has applied a committed configuration");
  }

  #expectOneVote({ term, vote }: TermAndVote, before: TermAndVote): void {
    if (term === before.term && before.vote !== undefined && vote !== before.vote)
      this.#violated(`changes its vote in term ${term}`);
  }

  #violated(what: string): never {
    throw new HistoryViolation(`${this.member.name} ${what}`);
  }
}

function changesVoters({ type, data }: Entry): boolean {
  return type === "configuration" && !CHANGES_OF_ATTRIBUTES.includes(decodeMembershipEntry(data).change.kind);
}
