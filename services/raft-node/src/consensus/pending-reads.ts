import type { ActorRef, Clock } from "@quorate/base";
import type { LogIndex, Term } from "@quorate/raft";
import type { Requester, LeadershipView } from "../messages/raft-messages";
import type { ApplierMessage } from "../messages/applier-messages";
import { encodeRefusalResponse } from "../messages/node-responses";

/** A read that waits for its read index. */
interface ReadAwaitingIndex extends Requester {
  readonly request: Uint8Array;
  readonly receivedAt: number;
}

/** A read that was sent to the applier. */
interface DispatchedRead extends Requester {
  readonly request: Uint8Array;
  readonly raftTerm: Term;
  /** The applier must have applied this index before it answers the read. */
  readonly minIndex: LogIndex;
}

/**
 * A read that the applier answers speculatively, while the leader's heartbeat round is still confirming the
 * read index.
 */
interface EarlyRead {
  /** The id of the read. */
  readonly id: number;
  /**
   * The id of the speculative request to the applier. If the read must be repeated, the repeat uses `id`
   * instead. The ids differ because two threads may both answer the speculative request. The second answer
   * must not be mistaken for the response to the repeat.
   */
  readonly earlyRequestId: number;
  /** The speculative response, and the applied index of the state from which it was read. */
  response: { readonly bytes: Uint8Array; readonly index: number } | undefined;
}

/** Counters of slow and failed read requests since this member started. Each request is a batch of reads. */
export interface ReadCounts {
  /** Requests that waited long for a majority. */
  slow: number;
  /** Requests that no majority confirmed. */
  failed: number;
}

/** A read that waits longer than this for its read index counts as slow, as in etcd. */
const SLOW_READ_INDEX_MS = 500;

/**
 * Read requests that wait for their response. A linearizable read needs a read index from Raft, and then a
 * response from a state that has applied that index. If only one read waits, the applier answers it while
 * Raft is still confirming the index, so the two waits overlap.
 */
export class PendingReads {
  readonly counts: ReadCounts = { slow: 0, failed: 0 };
  /** The linearizable reads that wait for their read index, by id. */
  readonly #unconfirmedReads = new Map<number, ReadAwaitingIndex>();
  /** The reads that wait for the applier's response, by id. */
  readonly #dispatchedReads = new Map<number, DispatchedRead>();
  /** The read that the applier is answering speculatively, before its read index is confirmed. */
  #earlyRead: EarlyRead | undefined;
  readonly #readIndexCallbacks = new Map<number, (index: LogIndex | undefined) => void>();
  #nextId = 1;

  constructor(
    private readonly dependencies: { readonly applier: ActorRef<ApplierMessage>; readonly clock: Clock },
  ) {}

  get size(): number {
    return this.#unconfirmedReads.size + this.#dispatchedReads.size + this.#readIndexCallbacks.size;
  }

  /**
   * Registers a linearizable read. The read keeps a reference to `request`, so `request` must not share
   * memory with the receive buffer.
   *
   * @returns The id for Raft's `read-index` input.
   */
  open(request: Uint8Array, requester: Requester): number {
    const id = this.#takeId();
    this.#unconfirmedReads.set(id, {
      respond: requester.respond,
      span: requester.span,
      request,
      receivedAt: this.dependencies.clock.now(),
    });
    return id;
  }

  /**
   * Lets the applier answer a read before its read index is known. If that response turns out to be from a
   * state before the read index, the read is sent to the applier again.
   *
   * @param id The id of the read, which must be the only pending read.
   */
  respondEarly(id: number, raftTerm: Term): void {
    const { request } = this.#unconfirmedReads.get(id)!;
    const earlyRequestId = this.#takeId();
    this.#earlyRead = { id, earlyRequestId, response: undefined };
    this.dependencies.applier.tell({
      kind: "read",
      id: earlyRequestId,
      minIndex: 0 as LogIndex,
      raftTerm,
      request,
    });
  }

  /**
   * Registers a request for a read index, for a caller that reads no keys. Returns the id for Raft's
   * `read-index` input.
   *
   * @param settled Called once, with the index, or with `undefined` if no quorum confirmed it.
   */
  registerReadIndexRequest(settled: (index: LogIndex | undefined) => void): number {
    const id = this.#takeId();
    this.#readIndexCallbacks.set(id, settled);
    return id;
  }

  /** Called when Raft has confirmed `index` as the read index for the reads with these ids. */
  confirmed(ids: readonly number[], index: LogIndex, raftTerm: Term): void {
    const slowIfStartedBefore = this.dependencies.clock.now() - SLOW_READ_INDEX_MS;
    for (const id of ids) {
      this.#runReadIndexCallback(id, index);
      const unconfirmedRead = this.#unconfirmedReads.get(id);
      if (unconfirmedRead === undefined) continue;
      this.#unconfirmedReads.delete(id);
      if (unconfirmedRead.receivedAt < slowIfStartedBefore) this.counts.slow += 1;
      unconfirmedRead.span?.committed();
      const dispatchedRead = {
        respond: unconfirmedRead.respond,
        span: unconfirmedRead.span,
        request: unconfirmedRead.request,
        minIndex: index,
        raftTerm,
      };
      this.#dispatchedReads.set(id, dispatchedRead);
      if (this.#earlyRead?.id === id) this.#settleEarlyRead(this.#earlyRead);
      else this.#sendToApplier(id, dispatchedRead);
    }
  }

  failed(ids: readonly number[], reason: "not-confirmed" | "overloaded", leadership: LeadershipView): void {
    for (const id of ids) {
      this.#runReadIndexCallback(id, undefined);
      const unconfirmedRead = this.#unconfirmedReads.get(id);
      if (unconfirmedRead === undefined) continue;
      this.#unconfirmedReads.delete(id);
      if (this.#earlyRead?.id === id) this.#earlyRead = undefined;
      if (reason === "not-confirmed") this.counts.failed += 1;
      unconfirmedRead.span?.end(reason);
      unconfirmedRead.respond(encodeRefusalResponse(reason, leadership));
    }
  }

  /** Reads the applied state of this member, without asking the leader. */
  readSerializable(request: Uint8Array, requester: Requester, raftTerm: Term): void {
    const id = this.#takeId();
    const dispatchedRead = {
      respond: requester.respond,
      span: requester.span,
      request,
      minIndex: 0 as LogIndex,
      raftTerm,
    };
    this.#dispatchedReads.set(id, dispatchedRead);
    this.#sendToApplier(id, dispatchedRead);
  }

  /**
   * Passes the applier's response on to the requester of the read.
   *
   * @param index The applied index of the state from which the response was read.
   */
  responded(id: number, bytes: Uint8Array, index: number): void {
    if (this.#earlyRead?.earlyRequestId === id) {
      this.#earlyRead.response = { bytes, index };
      return this.#settleEarlyRead(this.#earlyRead);
    }
    const dispatchedRead = this.#dispatchedReads.get(id);
    if (dispatchedRead === undefined) return;
    this.#dispatchedReads.delete(id);
    dispatchedRead.span?.end(undefined);
    dispatchedRead.respond(bytes);
  }

  /**
   * Completes a speculative read once both its response and its read index have arrived. If the response is
   * from a state before the read index, the read is sent to the applier again.
   */
  #settleEarlyRead({ id, response }: EarlyRead): void {
    const dispatchedRead = this.#dispatchedReads.get(id);
    if (dispatchedRead === undefined || response === undefined) return;
    this.#earlyRead = undefined;
    if (response.index >= dispatchedRead.minIndex) this.responded(id, response.bytes, response.index);
    else this.#sendToApplier(id, dispatchedRead);
  }

  #runReadIndexCallback(id: number, index: LogIndex | undefined): void {
    const settled = this.#readIndexCallbacks.get(id);
    if (settled === undefined) return;
    this.#readIndexCallbacks.delete(id);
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
