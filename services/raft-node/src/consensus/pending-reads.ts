import type { ActorRef, Clock } from "@quorate/base";
import type { LogIndex, Term } from "@quorate/raft";
import type { Requester, LeadershipView } from "../messages/raft-messages";
import type { ApplierMessage } from "../messages/applier-messages";
import { encodeRefusalResponse } from "../messages/node-responses";

/** A read that waits for its read index. */
interface UnconfirmedRead extends Requester {
  readonly request: Uint8Array;
  readonly since: number;
}

/** A read that was sent to the applier. */
interface DispatchedRead extends Requester {
  readonly request: Uint8Array;
  readonly raftTerm: Term;
  /** The state must include this entry. */
  readonly minIndex: LogIndex;
}

/** A read that the applier already answers while the leader's heartbeat round is still under way. */
interface EarlyRead {
  readonly id: number;
  /**
   * The id of the early request to the applier. It differs from `id`, under which the read may be sent again.
   * Two threads may answer the early request, and the second response must not be taken for that of the
   * repeated read.
   */
  readonly earlyRequestId: number;
  /** The early response, and the applied index of the state from which it was read. */
  response: { readonly bytes: Uint8Array; readonly index: number } | undefined;
}

/** Counts since the start. Each request is a batch of reads. */
export interface ReadCounts {
  /** Requests that waited long for a majority. */
  slow: number;
  /** Requests that no majority confirmed. */
  failed: number;
}

/** A read that waits longer than this for its read index counts as slow, as in etcd. */
const SLOW_MS = 500;

/**
 * Read requests that wait for their response. A linearizable read needs a read index from Raft, and then a
 * response from a state that has applied that index. If only one read waits, the applier answers it while
 * Raft is still confirming the index, so the two waits overlap.
 */
export class PendingReads {
  readonly counts: ReadCounts = { slow: 0, failed: 0 };
  readonly #unconfirmed = new Map<number, UnconfirmedRead>();
  readonly #dispatched = new Map<number, DispatchedRead>();
  #early: EarlyRead | undefined;
  readonly #confirmations = new Map<number, (index: LogIndex | undefined) => void>();
  #nextId = 1;

  constructor(
    private readonly dependencies: { readonly applier: ActorRef<ApplierMessage>; readonly clock: Clock },
  ) {}

  get size(): number {
    return this.#unconfirmed.size + this.#dispatched.size + this.#confirmations.size;
  }

  /**
   * Registers a linearizable read. It keeps `request`, which must not share memory with the receive buffer.
   *
   * @returns The id for Raft's `read-index` input.
   */
  open(request: Uint8Array, requester: Requester): number {
    const id = this.#takeId();
    this.#unconfirmed.set(id, {
      respond: requester.respond,
      span: requester.span,
      request,
      since: this.dependencies.clock.now(),
    });
    return id;
  }

  /**
   * Lets the applier answer a read before its read index is known. If that response turns out to be from a
   * state before the read index, the read is sent to the applier again.
   *
   * @param id The only read that waits.
   */
  respondEarly(id: number, raftTerm: Term): void {
    const { request } = this.#unconfirmed.get(id)!;
    const earlyRequestId = this.#takeId();
    this.#early = { id, earlyRequestId, response: undefined };
    this.dependencies.applier.tell({
      kind: "read",
      id: earlyRequestId,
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
      const waiting = this.#unconfirmed.get(id);
      if (waiting === undefined) continue;
      this.#unconfirmed.delete(id);
      if (waiting.since < slowSince) this.counts.slow += 1;
      waiting.span?.committed();
      const reading = {
        respond: waiting.respond,
        span: waiting.span,
        request: waiting.request,
        minIndex: index,
        raftTerm,
      };
      this.#dispatched.set(id, reading);
      if (this.#early?.id === id) this.#settleEarly(this.#early);
      else this.#sendToApplier(id, reading);
    }
  }

  failed(ids: readonly number[], reason: "not-confirmed" | "overloaded", view: LeadershipView): void {
    for (const id of ids) {
      this.#settleConfirmation(id, undefined);
      const waiting = this.#unconfirmed.get(id);
      if (waiting === undefined) continue;
      this.#unconfirmed.delete(id);
      if (this.#early?.id === id) this.#early = undefined;
      if (reason === "not-confirmed") this.counts.failed += 1;
      waiting.span?.end(reason);
      waiting.respond(encodeRefusalResponse(reason, view));
    }
  }

  /** Reads the applied state of this member, without asking the leader. */
  serializable(request: Uint8Array, requester: Requester, raftTerm: Term): void {
    const id = this.#takeId();
    const reading = {
      respond: requester.respond,
      span: requester.span,
      request,
      minIndex: 0 as LogIndex,
      raftTerm,
    };
    this.#dispatched.set(id, reading);
    this.#sendToApplier(id, reading);
  }

  /** @param index The last entry that the state of this response includes. */
  responded(id: number, bytes: Uint8Array, index: number): void {
    if (this.#early?.earlyRequestId === id) {
      this.#early.response = { bytes, index };
      return this.#settleEarly(this.#early);
    }
    const reading = this.#dispatched.get(id);
    if (reading === undefined) return;
    this.#dispatched.delete(id);
    reading.span?.end(undefined);
    reading.respond(bytes);
  }

  /**
   * Completes an early read once both its response and its read index are there. If the response is too old,
   * the read is sent again.
   */
  #settleEarly({ id, response }: EarlyRead): void {
    const reading = this.#dispatched.get(id);
    if (reading === undefined || response === undefined) return;
    this.#early = undefined;
    if (response.index >= reading.minIndex) this.responded(id, response.bytes, response.index);
    else this.#sendToApplier(id, reading);
  }

  #settleConfirmation(id: number, index: LogIndex | undefined): void {
    const settled = this.#confirmations.get(id);
    if (settled === undefined) return;
    this.#confirmations.delete(id);
    settled(index);
  }

  #sendToApplier(id: number, { minIndex, raftTerm, request }: DispatchedRead): void {
    this.dependencies.applier.tell({ kind: "read", id, minIndex, raftTerm, request });
  }

  #takeId(): number {
    const id = this.#nextId;
    this.#nextId += 1;
    return id;
  }
}
