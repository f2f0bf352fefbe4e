import { preventRecycling, type Timer, BackOff, type BackOffOptions } from "@quorate/base";
import type { RequestResult } from "@quorate/transport";
import {
  encodeLeaseRequest,
  encodeReadRequest,
  type RespondAs,
  type NodeResponse,
  type NodeOperation,
  type ReadRequest,
  type Refusal,
  type Result,
} from "@quorate/wire";
import { definiteFailure, type RequestFailure } from "../call/request-failure";
import type { LeaseQueryCall, RoutedCall, ReadCall } from "../call/routed-call";
import type { CallQueueOptions } from "./call-queue";
import type { MemberId } from "./leader-view";
import { decodeBatchResults, settleFromResult } from "./node-result";
import { type BatchDependencies, BatchSender, latestDeadline } from "./batch-sender";

/** A kind of request to nodes: its subject and its encoding. */
export interface NodeRequestType<C extends RoutedCall> {
  readonly operation: NodeOperation;
  readonly encode: (calls: readonly C[], headerMemberId: RespondAs) => Uint8Array;
}

/**
 * Encodes a batch of reads. A large or multi-part response is allowed only for a call that is alone in its
 * batch, because other calls would have to wait for that response.
 */
function encodeRead(
  reads: readonly ReadCall[],
  headerMemberId: RespondAs,
  serializable: boolean,
  readLengthClass?: ReadRequest["length"],
): Uint8Array {
  const acceptsLargeResponse = reads.length === 1 && reads[0]!.prefersLarge;
  const acceptsResponseInParts = reads.length === 1 && reads[0]!.inParts;
  let minRevision = 0;
  if (serializable) for (const read of reads) minRevision = Math.max(minRevision, read.minRevision);
  return encodeReadRequest({
    reads,
    serializable,
    minRevision,
    answerAs: headerMemberId,
    takesLarge: acceptsLargeResponse,
    length: readLengthClass,
    inParts: acceptsResponseInParts,
  });
}

/** The request type for linearizable reads, which a member serves after a ReadIndex round. */
export const LINEARIZABLE_READ: NodeRequestType<ReadCall> = {
  operation: "read",
  encode: (reads, headerMemberId) => encodeRead(reads, headerMemberId, false),
};

/** The request type for serializable reads, which a member serves from its applied state. */
export const SERIALIZABLE_READ: NodeRequestType<ReadCall> = {
  operation: "read",
  encode: (reads, headerMemberId) => encodeRead(reads, headerMemberId, true),
};

/** Returns the request type for long-running reads. A member interleaves such a read with its other work. */
export function longRead(serializable: boolean, length: ReadRequest["length"]): NodeRequestType<ReadCall> {
  return {
    ...SERIALIZABLE_READ,
    encode: (reads, headerMemberId) => encodeRead(reads, headerMemberId, serializable, length),
  };
}

/**
 * Lease queries and renewals, which only the leader can answer. A renewal is safe to repeat: it only extends
 * the lease.
 */
export const LEASE_QUERY: NodeRequestType<LeaseQueryCall> = {
  operation: "lease",
  encode: (queries, headerMemberId) => encodeLeaseRequest({ queries, answerAs: headerMemberId }),
};

/** Why a request to a member failed. "absent": it isn't connected. "silent": it didn't answer in time. */
export type MemberFailure =
  { readonly kind: "refused"; readonly refusal: Refusal } | { readonly kind: "absent" | "silent" };

/** Chooses the members for requests. */
export interface TargetSelector {
  /**
   * Chooses the member for the next attempt, or returns `undefined` if none is known.
   *
   * @param tried The members that refused this batch or didn't respond.
   * @param isOnlyBatch True if no other batch is in flight, so that latency matters more than throughput.
   */
  choose(tried: ReadonlySet<MemberId>, isOnlyBatch: boolean): MemberId | undefined;
  failed(member: MemberId, failure: MemberFailure): void;
  succeeded(member: MemberId): void;
}

export interface ReaderOptions<C extends RoutedCall = ReadCall> {
  readonly requestType: NodeRequestType<C>;
  /** The maximum number of batches that wait for a response or for their next attempt. */
  readonly batchesInFlightMax: number;
  readonly queue: CallQueueOptions;
  /**
   * The timeout of the first attempt, in milliseconds. It doubles after each timeout, because a large
   * response may need longer.
   */
  readonly attemptMs: number;
  /** The upper limit for the timeout of an attempt, in milliseconds. */
  readonly attemptMsMax: number;
  /** The delay between two attempts. */
  readonly backOff: BackOffOptions;
}

export interface ReaderDependencies extends BatchDependencies {
  /** Chooses the member for each attempt. */
  readonly targets: TargetSelector;
}

interface ReadBatch<C extends RoutedCall> {
  readonly calls: readonly C[];
  /** The encoded request, which is the same for every attempt. */
  readonly payload: Uint8Array;
  readonly deadline: number;
  /** The members that have refused this batch or didn't respond. */
  readonly tried: Set<MemberId>;
  readonly backOff: BackOff;
  /** The timeout of the next attempt. */
  attemptMs: number;
  /** The number of attempts so far. */
  attempts: number;
  retryTimer: Timer | undefined;
}

/**
 * Sends reads to members in batches. Reads are safe to repeat, so it tries other members until one answers or
 * the calls time out.
 */
export class Reader<C extends RoutedCall = ReadCall> extends BatchSender<C, ReadBatch<C>> {
  readonly #batchSize: AdaptiveBatchSize;

  constructor(
    private readonly options: ReaderOptions<C>,
    protected override readonly dependencies: ReaderDependencies,
  ) {
    super(options.queue, dependencies);

    this.#batchSize = new AdaptiveBatchSize(options.queue.batchCallsMax);
  }

  override close(): void {
    for (const { retryTimer } of this.inFlight) retryTimer?.cancel();
    super.close();
  }

  /**
   * Retries all in-flight batches immediately. An attempt may be stuck at the former leader, and waiting for
   * its timeout, which doubles with each retry, could take long.
   */
  leaderChanged(): void {
    for (const batch of [...this.inFlight]) {
      batch.retryTimer?.cancel();
      batch.tried.clear();
      batch.backOff.reset();
      this.#attempt(batch);
    }
  }

  protected deadlineFailure(): RequestFailure {
    return definiteFailure("timeout");
  }

  protected sendBatches(): void {
    while (this.inFlight.size < this.options.batchesInFlightMax) {
      const calls = this.queue.takeBatch(this.#batchSize.callsMax);
      if (calls.length === 0) return;

      const { requestType, attemptMs, backOff } = this.options;
      const batch: ReadBatch<C> = {
        calls,
        payload: requestType.encode(calls, this.dependencies.answerAs()),
        deadline: latestDeadline(calls),
        tried: new Set(),
        backOff: new BackOff(backOff),
        attemptMs,
        attempts: 0,
        retryTimer: undefined,
      };
      this.begin(batch);
      this.#attempt(batch);
    }
  }

  #attempt(batch: ReadBatch<C>): void {
    const { subjects, clock, targets } = this.dependencies;
    const { operation } = this.options.requestType;
    const remainingMs = batch.deadline - clock.now();
    if (remainingMs <= 0)
      for (const call of batch.calls) if (!call.settled) call.fail(definiteFailure("timeout"));
    if (batch.calls.every((call) => call.settled)) return this.#finish(batch);
    batch.attempts += 1;
    const attemptNumber = batch.attempts;
    const member = targets.choose(batch.tried, this.inFlight.size === 1);
    if (member === undefined) return this.#attemptLater(batch);
    const subject = subjects.node(member, operation);
    this.request(batch, subject, batch.payload, Math.min(batch.attemptMs, remainingMs), (result) =>
      this.#onResult(batch, member, result, attemptNumber === batch.attempts),
    );
  }

  #onResult(batch: ReadBatch<C>, member: MemberId, result: RequestResult, isLatestAttempt: boolean): void {
    if (!this.inFlight.has(batch)) return; // another attempt has finished the batch, or the reader was closed
    const { attemptMsMax } = this.options;
    const { targets } = this.dependencies;
    const response =
      result.kind === "answer" ? decodeBatchResults(result.payload, batch.calls.length) : undefined;
    if (response?.kind === "results") {
      this.#adaptBatchSize(response.results);
      this.recordCosts(batch, response.results);
      targets.succeeded(member);
      const isResponseBufferImmutable = result.kind === "answer" && result.isLasting === true;
      if (result.kind === "answer" && batch.calls.length > 1) preventRecycling(result.payload);
      const areRevisionsHiddenFromClients = batch.calls.every((call) => call.isRevisionHidden);
      this.dependencies.newestSeen.recordBatch(response.results, areRevisionsHiddenFromClients);
      const partSource = { member, lostFailure: definiteFailure("timeout-connection-lost") };
      response.results.forEach((callResult, index) =>
        settleFromResult(
          batch.calls[index]!,
          callResult,
          partSource,
          this.dependencies,
          isResponseBufferImmutable,
        ),
      );
      return this.#finish(batch);
    }
    if (response?.refusal.reason === "malformed") {
      const failure = definiteFailure("internal", "a member could not read the request");
      for (const call of batch.calls) call.fail(failure);
      return this.#finish(batch);
    }
    if (!isLatestAttempt) return;
    if (result.kind === "no-answer" && result.why === "timeout") {
      batch.attemptMs = Math.min(batch.attemptMs * 2, attemptMsMax);
    }
    // If the request wasn't sent, the member isn't to blame.
    if (result.kind !== "not-sent") {
      targets.failed(member, toMemberFailure(result, response));
      batch.tried.add(member);
    }
    this.#attemptLater(batch);
  }

  #adaptBatchSize(results: readonly Result[]): void {
    let fullyAnsweredCalls = 0;
    let bytes = 0;
    for (const result of results) {
      if (!result.ok || result.next === undefined) fullyAnsweredCalls += 1;
      if (result.ok) bytes += result.bytes.length;
    }
    this.#batchSize.record(results.length, fullyAnsweredCalls, bytes);
  }

  #attemptLater(batch: ReadBatch<C>): void {
    batch.retryTimer = this.dependencies.clock.setTimer(batch.backOff.next(), () => this.#attempt(batch));
  }

  #finish(batch: ReadBatch<C>): void {
    batch.retryTimer?.cancel();
    this.inFlight.delete(batch);
    this.scheduleSend();
  }
}

function toMemberFailure(result: RequestResult, response: NodeResponse | undefined): MemberFailure {
  if (response?.kind === "refused") return { kind: "refused", refusal: response.refusal };
  return { kind: result.kind === "no-responders" ? "absent" : "silent" };
}

/** The approximate response size at which a member stops reading further calls of a batch. */
const RESPONSE_BYTES_LIMIT = 2 * 1024 * 1024;

/**
 * Chooses how many calls share a request, from the sizes of the last responses. If a batch were too large,
 * the member would serve only some of its calls and the others would have to be sent again.
 */
export class AdaptiveBatchSize {
  #callsMax: number;

  /** @param limit The maximum number of calls in a batch, which applies while responses are small. */
  constructor(private readonly limit: number) {
    this.#callsMax = limit;
  }

  get callsMax(): number {
    return this.#callsMax;
  }

  /**
   * Records a response.
   *
   * @param calls The number of calls in the batch.
   * @param completeCalls The number of calls that got their complete response.
   * @param bytes The size of the response.
   */
  record(calls: number, completeCalls: number, bytes: number): void {
    if (completeCalls < calls) this.#callsMax = Math.max(1, completeCalls);
    else if (bytes > RESPONSE_BYTES_LIMIT)
      this.#callsMax = Math.max(1, Math.floor((calls * RESPONSE_BYTES_LIMIT) / bytes));
    else if (bytes < RESPONSE_BYTES_LIMIT / 2) this.#callsMax = Math.min(this.limit, this.#callsMax * 2);
  }
}
