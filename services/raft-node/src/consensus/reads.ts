import type { ActorRef, Clock } from "@quorate/base";
import type { LogIndex, Term } from "@quorate/raft";
import type { Requester, LeadershipView } from "../messages/raft-messages";
import type { ApplierMessage } from "../messages/applier-messages";
import { refusal } from "../messages/node-answers";

interface Waiting extends Requester {
  readonly request: Uint8Array;
  readonly since: number;
}

interface Reading extends Requester {
  readonly request: Uint8Array;
  readonly raftTerm: Term;
  /** The state must include this entry. */
  readonly minIndex: LogIndex;
}

/** A read that the applier already answers while the leader's heartbeat round is still under way. */
interface EarlyRead {
  readonly id: number;
  /**
   * The id under which the applier was asked for the early answer. It differs from `id`, under which the applier may be asked again. Two
   * threads may answer the early question, and the second of these responses must not pass for the new one.
   */
  readonly question: number;
  /** The early answer, and the applied index of the state from which it was read. */
  answer: { readonly bytes: Uint8Array; readonly index: number } | undefined;
}

/** Counts since the start. Each request is a batch of reads. */
export interface ReadCounts {
  /** Requests that waited long for a majority. */
  slow: number;
  /** Requests that no majority confirmed. */
  failed: number;
}

/** As in etcd. */
const SLOW_MS = 500;

/**
 * Read requests that wait for their response. A linearizable read needs a read index from Raft, and then a response from a state that has
 * applied that index. If only one read waits, the applier answers it while Raft is still confirming the index, so the two waits overlap.
 */
export class Reads {
  readonly counts: ReadCounts = { slow: 0, failed: 0 };
  readonly #confirming = new Map<number, Waiting>();
  readonly #reading = new Map<number, Reading>();
  #early: EarlyRead | undefined;
  readonly #confirmations = new Map<number, (index: LogIndex | undefined) => void>();
  #nextId = 1;

  constructor(
    private readonly dependencies: { readonly applier: ActorRef<ApplierMessage>; readonly clock: Clock },
  ) {}

  get size(): number {
    return this.#confirming.size + this.#reading.size + this.#confirmations.size;
  }

  /**
   * Keeps `request`, which must not share memory with the receive buffer.
   *
   * @returns The id for Raft's `read-index` input.
   */
  open(request: Uint8Array, requester: Requester): number {
    const id = this.#takeId();
    this.#confirming.set(id, {
      answer: requester.answer,
      span: requester.span,
      request,
      since: this.dependencies.clock.now(),
    });
    return id;
  }

  /**
   * Lets the applier answer a read before its read index is known. If that answer turns out to be from a state before the read index, the
   * applier is asked again.
   *
   * @param id The only read that waits.
   */
  answerEarly(id: number, raftTerm: Term): void {
    const { request } = this.#confirming.get(id)!;
    const question = this.#takeId();
    this.#early = { id, question, answer: undefined };
    this.dependencies.applier.tell({
      kind: "read",
      id: question,
      minIndex: 0 as LogIndex,
      raftTerm,
      request,
    });
  }

  /**
   * Like `open`, for a caller that needs only the index.
   *
   * @param settled Called once, with the index, or with `undefined` if no quorum confirmed it.
   */
  openConfirmation(settled: (index: LogIndex | undefined) => void): number {
    const id = this.#takeId();
    this.#confirmations.set(id, settled);
    return id;
  }

  confirmed(ids: readonly number[], index: LogIndex, raftTerm: Term): void {
    const slowSince = this.dependencies.clock.now() - SLOW_MS;
    for (const id of ids) {
      this.#settleConfirmation(id, index);
      const waiting = this.#confirming.get(id);
      if (waiting === undefined) continue;
      this.#confirming.delete(id);
      if (waiting.since < slowSince) this.counts.slow += 1;
      waiting.span?.committed();
      const reading = {
        answer: waiting.answer,
        span: waiting.span,
        request: waiting.request,
        minIndex: index,
        raftTerm,
      };
      this.#reading.set(id, reading);
      if (this.#early?.id === id) this.#settleEarly(this.#early);
      else this.#ask(id, reading);
    }
  }

  failed(ids: readonly number[], reason: "not-confirmed" | "overloaded", view: LeadershipView): void {
    for (const id of ids) {
      this.#settleConfirmation(id, undefined);
      const waiting = this.#confirming.get(id);
      if (waiting === undefined) continue;
      this.#confirming.delete(id);
      if (this.#early?.id === id) this.#early = undefined;
      if (reason === "not-confirmed") this.counts.failed += 1;
      waiting.span?.end(reason);
      waiting.answer(refusal(reason, view));
    }
  }

  /** Reads the applied state of this member, without asking the leader. */
  serializable(request: Uint8Array, requester: Requester, raftTerm: Term): void {
    const id = this.#takeId();
    const reading = {
      answer: requester.answer,
      span: requester.span,
      request,
      minIndex: 0 as LogIndex,
      raftTerm,
    };
    this.#reading.set(id, reading);
    this.#ask(id, reading);
  }

  /** @param index The last entry that the state of this response includes. */
  answered(id: number, bytes: Uint8Array, index: number): void {
    if (this.#early?.question === id) {
      this.#early.answer = { bytes, index };
      return this.#settleEarly(this.#early);
    }
    const reading = this.#reading.get(id);
    if (reading === undefined) return;
    this.#reading.delete(id);
    reading.span?.end(undefined);
    reading.answer(bytes);
  }

  /** Needs both the response and the read index. */
  #settleEarly({ id, answer }: EarlyRead): void {
    const reading = this.#reading.get(id);
    if (reading === undefined || answer === undefined) return;
    this.#early = undefined;
    if (answer.index >= reading.minIndex) this.answered(id, answer.bytes, answer.index);
    else this.#ask(id, reading);
  }

  #settleConfirmation(id: number, index: LogIndex | undefined): void {
    const settled = this.#confirmations.get(id);
    if (settled === undefined) return;
    this.#confirmations.delete(id);
    settled(index);
  }

  #ask(id: number, { minIndex, raftTerm, request }: Reading): void {
    this.dependencies.applier.tell({ kind: "read", id, minIndex, raftTerm, request });
  }

  #takeId(): number {
    const id = this.#nextId;
    this.#nextId += 1;
    return id;
  }
}
