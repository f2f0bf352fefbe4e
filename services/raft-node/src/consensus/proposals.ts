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
  readonly #submitted = new Map<number, Requester>();
  /**
   * Accepted proposals by index, sorted by term. An index has several proposals if this member lost its entry
   * and then led again. Until the index is committed, another member may still have the older entry and get
   * it committed (thesis §3.6.2). So its outcome stays open.
   */
  readonly #pending = new Map<LogIndex, PendingProposal[]>();
  /** Measured proposals that are not synced on this member's disk yet. */
  #unsynced: { readonly index: LogIndex; readonly span: RequestSteps; persistId: number | undefined }[] = [];
  #nextId = 1;

  get size(): number {
    return this.#submitted.size + this.#pending.size;
  }

  /** @returns The id for Raft's `propose` input. */
  open(requester: Requester): number {
    const id = this.#nextId;
    this.#nextId += 1;
    this.#submitted.set(id, requester);
    return id;
  }

  accepted(id: number, index: LogIndex, term: Term): void {
    const requester = this.#submitted.get(id);
    if (requester === undefined) return;
    this.#submitted.delete(id);
    const sameIndex = this.#pending.get(index);
    const pending: PendingProposal = {
      respond: requester.respond,
      span: requester.span,
      answerAs: requester.answerAs,
      leavesUnread: requester.leavesUnread,
      term,
    };
    if (sameIndex === undefined) this.#pending.set(index, [pending]);
    else sameIndex.push(pending);
    if (requester.span === undefined) return;
    requester.span.appended(index);
    this.#unsynced.push({ index, span: requester.span, persistId: undefined });
  }

  /** Called when the log writer receives the write `persistId`, which has entries up to `last`. */
  syncBegins(persistId: number, last: LogIndex): void {
    for (const waiting of this.#unsynced) {
      if (waiting.persistId !== undefined || waiting.index > last) continue;
      waiting.persistId = persistId;
      waiting.span.syncBegins();
    }
  }

  /** Called when the write `persistId` and all before it are durable. */
  synced(persistId: number): void {
    if (this.#unsynced.length === 0) return;
    const isDone = (waiting: { readonly persistId: number | undefined }): boolean =>
      waiting.persistId !== undefined && waiting.persistId <= persistId;
    for (const waiting of this.#unsynced) if (isDone(waiting)) waiting.span.synced();
    this.#unsynced = this.#unsynced.filter((waiting) => !isDone(waiting));
  }

  refused(id: number, reason: RefusalReason, view: LeadershipView): void {
    const requester = this.#submitted.get(id);
    if (requester === undefined) return;
    this.#submitted.delete(id);
    requester.span?.end(`refused: ${reason}`);
    requester.respond(encodeRefusal(reason, view));
  }

  /** Returns the entries that this member must answer, of those that are about to be applied. */
  pendingResponses(entries: readonly EntryId[]): PendingResponse[] {
    const pendingResponses: PendingResponse[] = [];
    for (const entry of entries) {
      const sameIndex = this.#pending.get(entry.index);
      if (sameIndex === undefined) continue;
      const winner = sameIndex.find((pending) => pending.term === entry.term);
      for (const pending of sameIndex) if (pending !== winner) supersede(pending);
      if (winner === undefined) this.#pending.delete(entry.index);
      else {
        winner.span?.committed();
        if (sameIndex.length > 1) this.#pending.set(entry.index, [winner]);
        const { answerAs, leavesUnread } = winner;
        pendingResponses.push({ index: entry.index, answerAs, leavesUnread });
      }
    }
    return pendingResponses;
  }

  /**
   * Drops the proposals up to `index`, which a snapshot includes. Their outcome is not known here, so the
   * senders get no response.
   */
  forgetUpTo(index: LogIndex): void {
    for (const [pendingIndex, sameIndex] of this.#pending) {
      if (pendingIndex > index) continue;
      for (const { span } of sameIndex) span?.end("unknown: part of a snapshot");
      this.#pending.delete(pendingIndex);
    }
  }

  /** Returns the trace of one of these proposals, if any is sampled. */
  traceOf(proposals: readonly Pick<EntryResponse, "index">[]): TraceContext | undefined {
    for (const { index } of proposals) {
      const context = this.#pending.get(index)?.at(-1)?.span?.context;
      if (context !== undefined) return context;
    }
    return undefined;
  }

  responded(responses: readonly EntryResponse[]): void {
    for (const { index, bytes } of responses) {
      const winner = this.#pending.get(index)?.[0];
      if (winner === undefined) continue;
      this.#pending.delete(index);
      winner.span?.end(undefined);
      winner.respond(bytes);
    }
  }
}

function supersede(pending: PendingProposal): void {
  pending.span?.end("superseded");
  pending.respond(encodeRefusalResponse("superseded", { term: 0 as Term, leader: undefined }));
}

/** Translates the reasons of the Raft core for the gateway. */
function encodeRefusal(reason: RefusalReason, view: LeadershipView): Uint8Array {
  switch (reason) {
    case "transferring":
      // Another member is about to lead, and this one does not know whether it already does. So the gateway
      // must ask the others.
      return encodeRefusalResponse("not-leader", { term: view.term, leader: undefined });
    case "not-established":
      return encodeRefusalResponse("configuration-pending", view);
    default:
      return encodeRefusalResponse(reason, view);
  }
}
