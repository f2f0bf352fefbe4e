import type { EntryId, LogIndex, RefusalReason, Term } from "@quorate/raft";
import type { TraceContext } from "@quorate/telemetry";
import type { RequestSteps } from "../meters/request-span";
import type { EntryResponse, PendingResponse } from "../messages/applier-messages";
import type { Requester, LeadershipView } from "../messages/raft-messages";
import { encodeRefusalResponse } from "../messages/node-responses";

interface PendingProposal extends Requester {
  readonly term: Term;
}

/**
 * Proposals that this member has accepted as leader, until they are answered. If the entry that is applied at
 * a proposal's index has the proposal's term, that entry is the proposal. If the term differs, another entry
 * has replaced the proposal, which then certainly has no effect.
 */
export class Proposals {
  /** Proposals that Raft has neither accepted nor refused yet, by id. */
  readonly #submittedById = new Map<number, Requester>();
  /**
   * Accepted proposals by log index, sorted by term. An index can have several proposals: this member's entry
   * was overwritten, and later this member became leader again and reused the index. The outcome of the older
   * proposal is still unknown then. Until the index is committed, another member may still have the older
   * entry and get it committed (Raft thesis §3.6.2).
   */
  readonly #pendingByIndex = new Map<LogIndex, PendingProposal[]>();
  /** The proposals whose latency is being measured, and which are not synced on this member's disk yet. */
  #unsyncedProposals: {
    readonly index: LogIndex;
    readonly span: RequestSteps;
    /** The id of the log write that contains the proposal. `undefined` until that write has begun. */
    persistId: number | undefined;
  }[] = [];
  #nextId = 1;

  get size(): number {
    return this.#submittedById.size + this.#pendingByIndex.size;
  }

  /**
   * Registers a proposal that is about to be passed to Raft.
   *
   * @returns The id for Raft's `propose` input.
   */
  open(requester: Requester): number {
    const id = this.#nextId;
    this.#nextId += 1;
    this.#submittedById.set(id, requester);
    return id;
  }

  accepted(id: number, index: LogIndex, term: Term): void {
    const requester = this.#submittedById.get(id);
    if (requester === undefined) return;
    this.#submittedById.delete(id);
    const proposalsAtIndex = this.#pendingByIndex.get(index);
    const pending: PendingProposal = {
      respond: requester.respond,
      span: requester.span,
      answerAs: requester.answerAs,
      leavesUnread: requester.leavesUnread,
      term,
    };
    if (proposalsAtIndex === undefined) this.#pendingByIndex.set(index, [pending]);
    else proposalsAtIndex.push(pending);
    if (requester.span === undefined) return;
    requester.span.appended(index);
    this.#unsyncedProposals.push({ index, span: requester.span, persistId: undefined });
  }

  /** Called when the log writer receives the write `persistId`, which has entries up to `lastIndex`. */
  syncBegins(persistId: number, lastIndex: LogIndex): void {
    for (const proposal of this.#unsyncedProposals) {
      if (proposal.persistId !== undefined || proposal.index > lastIndex) continue;
      proposal.persistId = persistId;
      proposal.span.syncBegins();
    }
  }

  /** Called when the write `persistId` and all before it are durable. */
  synced(persistId: number): void {
    if (this.#unsyncedProposals.length === 0) return;
    const isSynced = (proposal: { readonly persistId: number | undefined }): boolean =>
      proposal.persistId !== undefined && proposal.persistId <= persistId;
    for (const proposal of this.#unsyncedProposals) if (isSynced(proposal)) proposal.span.synced();
    this.#unsyncedProposals = this.#unsyncedProposals.filter((proposal) => !isSynced(proposal));
  }

  refused(id: number, reason: RefusalReason, leadership: LeadershipView): void {
    const requester = this.#submittedById.get(id);
    if (requester === undefined) return;
    this.#submittedById.delete(id);
    requester.span?.end(`refused: ${reason}`);
    requester.respond(encodeRefusal(reason, leadership));
  }

  /**
   * Called with entries that are about to be applied. Returns the entries whose response a requester awaits
   * at this member. Proposals that other entries have replaced are refused.
   */
  pendingResponses(entries: readonly EntryId[]): PendingResponse[] {
    const pendingResponses: PendingResponse[] = [];
    for (const entry of entries) {
      const proposalsAtIndex = this.#pendingByIndex.get(entry.index);
      if (proposalsAtIndex === undefined) continue;
      const committedProposal = proposalsAtIndex.find((pending) => pending.term === entry.term);
      for (const pending of proposalsAtIndex) if (pending !== committedProposal) refuseAsSuperseded(pending);
      if (committedProposal === undefined) this.#pendingByIndex.delete(entry.index);
      else {
        committedProposal.span?.committed();
        if (proposalsAtIndex.length > 1) this.#pendingByIndex.set(entry.index, [committedProposal]);
        const { answerAs, leavesUnread } = committedProposal;
        pendingResponses.push({ index: entry.index, answerAs, leavesUnread });
      }
    }
    return pendingResponses;
  }

  /**
   * Drops the proposals up to `index`, because an installed snapshot covers these indexes. This member can't
   * know their outcome, so the requesters get no response.
   */
  forgetUpTo(index: LogIndex): void {
    for (const [pendingIndex, proposalsAtIndex] of this.#pendingByIndex) {
      if (pendingIndex > index) continue;
      for (const { span } of proposalsAtIndex) span?.end("unknown: part of a snapshot");
      this.#pendingByIndex.delete(pendingIndex);
    }
  }

  /** Returns the trace context of the first given proposal that is sampled for tracing, if any. */
  traceOf(proposals: readonly Pick<EntryResponse, "index">[]): TraceContext | undefined {
    for (const { index } of proposals) {
      const context = this.#pendingByIndex.get(index)?.at(-1)?.span?.context;
      if (context !== undefined) return context;
    }
    return undefined;
  }

  responded(responses: readonly EntryResponse[]): void {
    for (const { index, bytes } of responses) {
      const committedProposal = this.#pendingByIndex.get(index)?.[0];
      if (committedProposal === undefined) continue;
      this.#pendingByIndex.delete(index);
      committedProposal.span?.end(undefined);
      committedProposal.respond(bytes);
    }
  }
}

/** Tells the requester that another entry has replaced its proposal in the log. */
function refuseAsSuperseded(pending: PendingProposal): void {
  pending.span?.end("superseded");
  pending.respond(encodeRefusalResponse("superseded", { term: 0 as Term, leader: undefined }));
}

/** Encodes the Raft core's reason for refusing a proposal as a response for the gateway. */
function encodeRefusal(reason: RefusalReason, leadership: LeadershipView): Uint8Array {
  switch (reason) {
    case "transferring":
      // Another member is about to become leader, and this member does not know whether the transfer has
      // finished. So the gateway must ask the other members.
      return encodeRefusalResponse("not-leader", { term: leadership.term, leader: undefined });
    case "not-established":
      return encodeRefusalResponse("configuration-pending", leadership);
    default:
      return encodeRefusalResponse(reason, leadership);
  }
}
