/**
 * Builds the response to a batch, which is one message with the responses to all its calls.
 *
 * A thousand small calls may each return a large value. If each response reserved memory from the budget for
 * large responses as it arrives, some half-finished batches could fill that budget and wait for each other.
 * So large responses stay *unread* at their members, and are only measured. Once all calls have completed,
 * the size of the batch's response is known. It then waits for all its memory at once. A response that is too
 * large for one message needs no such memory: the client fetches it in parts, and the responses are read as
 * it does.
 */
import { EMPTY_BYTES, JoinedBytes } from "@quorate/base";
import { encodeBatchEntryHead, encodeBatchResponse, type BatchCallResult } from "@quorate/protocol";
import { MESSAGE_BYTES_MAX, type AnswerStream } from "@quorate/transport";
import { respondWithReservation, type MemoryReservation } from "../../api/response-budget";
import {
  CONCURRENT_JOINS_MAX,
  joinParts,
  type LargeResponseDelivery,
} from "../../api/large-response-delivery";
import type { PartFetcher } from "../../call/part-fetcher";
import {
  RESPONSE_BYTES_MAX,
  PACED_BYTES_MIN,
  type ResponseCallback,
  type CallContext,
} from "../../call/api-method";
import {
  definiteFailure,
  toFailureIdentity,
  toClientStatus,
  type RequestFailure,
} from "../../call/request-failure";
import type { ResponseMemoryHandle, CallOutcome } from "../../call/routed-call";
import { flowOfCall } from "../../call/flows";

/**
 * While a batch is fetching this many bytes from the members, it starts no further fetch. The limit exists
 * because a member holds several copies of a response while it is fetched.
 */
const FETCHING_BYTES_MAX = 1024 * 1024;

/** The memory accounting that all batches of a gateway share. */
export class BatchMemory {
  /**
   * The total size of the responses that batches buffer in the gateway. Responses that are still at their
   * members don't count.
   */
  bufferedBytes = 0;

  /**
   * @param bufferedBytesMax Once the responses of one batch have this size, its further ranges fail with "too
   *   many requests".
   */
  constructor(
    readonly bufferedBytesMax: number,
    readonly delivery: Pick<LargeResponseDelivery, "reserveForJoining" | "acquireStreamingSlot">,
  ) {}

  /**
   * True once the batches together buffer half of `bufferedBytesMax`. Smaller responses then stay at their
   * members too.
   */
  get isFull(): boolean {
    return this.bufferedBytes >= this.bufferedBytesMax / 2;
  }
}

/** Collects the responses to the calls of one batch. */
export class BatchResponseCollector {
  /**
   * The responses in the order of their calls. For a response that is still at its member, only the header is
   * stored here.
   */
  readonly #responses: BatchCallResult[];
  /** The responses that are still at their members, by the index of their calls. */
  #unfetchedResponses: Map<number, PartFetcher> | undefined;
  #pendingCallCount: number;
  #bufferedBytes = 0;
  /** The memory handle of the response, if the batch has only one call. */
  #memoryHandle: ResponseMemoryHandle | undefined;

  constructor(
    callCount: number,
    private readonly context: CallContext,
    private readonly memory: BatchMemory,
    private readonly done: ResponseCallback,
  ) {
    this.#responses = new Array<BatchCallResult>(callCount);
    this.#pendingCallCount = callCount;
  }

  add(index: number, isRange: boolean, outcome: CallOutcome): void {
    this.#responses[index] =
      outcome.kind === "ok"
        ? this.#bufferResponse(index, isRange, outcome)
        : toFailedResponse(outcome.failure);
    this.#pendingCallCount -= 1;
    if (this.#pendingCallCount > 0) return;
    if (this.#unfetchedResponses !== undefined || this.#bufferedBytes >= PACED_BYTES_MIN)
      return this.#respondLarge();
    this.memory.bufferedBytes -= this.#bufferedBytes;
    this.done({ kind: "ok", bytes: encodeBatchResponse(this.#responses) });
  }

  #bufferResponse(
    index: number,
    isRange: boolean,
    { bytes, parts, memoryHandle }: CallOutcome & { kind: "ok" },
  ): BatchCallResult {
    if (parts !== undefined && isRange && parts.totalBytes > RESPONSE_BYTES_MAX) {
      parts.close();
      return toFailedResponse(definiteFailure("answer-too-large"));
    }
    if (parts !== undefined) (this.#unfetchedResponses ??= new Map()).set(index, parts);
    else if (isRange && this.#bufferedBytes >= this.memory.bufferedBytesMax)
      return toFailedResponse(definiteFailure("too-many-requests"));
    this.#bufferedBytes += bytes.length;
    this.memory.bufferedBytes += bytes.length;
    // Copy the bytes in two cases. Without a memory handle they are valid only during this callback. And a
    // small response may be a view that would keep a much larger buffer alive.
    if (memoryHandle === undefined || bytes.length < PACED_BYTES_MIN)
      return { ok: true, bytes: new Uint8Array(bytes) };
    if (this.#responses.length === 1) {
      this.#memoryHandle = memoryHandle;
      memoryHandle.retain();
    }
    return { ok: true, bytes };
  }

  #respondLarge(): void {
    const unfetchedResponses = [...(this.#unfetchedResponses?.values() ?? [])];
    const chunks = this.#toChunks();
    const responseBytes = chunks.reduce((sum, chunk) => sum + lengthOf(chunk), 0);
    const { delivery } = this.memory;
    const flow = flowOfCall(this.context);
    const isOfWrite = unfetchedResponses.some((parts) => parts.isOfWrite);
    if (responseBytes > MESSAGE_BYTES_MAX) {
      const acquireSlot: AcquireSlot = (onAcquired) =>
        delivery.acquireStreamingSlot(flow, isOfWrite, onAcquired);
      const stream = new BatchResponseStream(chunks, responseBytes, acquireSlot, () => this.#release());
      return this.done({ kind: "ok", bytes: EMPTY_BYTES, stream });
    }
    if (unfetchedResponses.length === 0) return this.#respondInOneMessage(undefined);
    const unfetchedBytes = unfetchedResponses.reduce((sum, { totalBytes }) => sum + totalBytes, 0);
    delivery.reserveForJoining(flow, isOfWrite, unfetchedBytes, (reservation) =>
      this.#fetchRemainingResponses(() => this.#respondInOneMessage(reservation)),
    );
  }

  #toChunks(): Chunk[] {
    return this.#responses.flatMap((response, index): Chunk[] => {
      if (!response.ok) return [encodeBatchResponse([response])];
      const parts = this.#unfetchedResponses?.get(index);
      const head = encodeBatchEntryHead(response.bytes.length + (parts?.totalBytes ?? 0));
      return parts === undefined ? [head, response.bytes] : [head, response.bytes, parts];
    });
  }

  /**
   * Fetches the responses that are still at their members, a few at a time. If a response is lost, only its
   * own call fails.
   */
  #fetchRemainingResponses(done: () => void): void {
    const queuedFetches = [...this.#unfetchedResponses!];
    this.#unfetchedResponses = undefined;
    let runningFetchCount = 0;
    let fetchingBytes = 0;
    const startFetches = (): void => {
      while (
        queuedFetches.length > 0 &&
        runningFetchCount < CONCURRENT_JOINS_MAX &&
        fetchingBytes < FETCHING_BYTES_MAX
      ) {
        const [index, parts] = queuedFetches.shift()!;
        const { bytes: header } = this.#responses[index] as BatchCallResult & { ok: true };
        runningFetchCount += 1;
        fetchingBytes += parts.totalBytes;
        const onJoined = (result: Uint8Array | RequestFailure): void => {
          this.#responses[index] =
            result instanceof Uint8Array ? { ok: true, bytes: result } : toFailedResponse(result);
          runningFetchCount -= 1;
          fetchingBytes -= parts.totalBytes;
          if (runningFetchCount === 0 && queuedFetches.length === 0) done();
          else startFetches();
        };
        parts.next((firstPart) => joinParts(header, firstPart, parts, onJoined));
      }
    };
    startFetches();
  }

  #respondInOneMessage(reservation: Pick<MemoryReservation, "release"> | undefined): void {
    const chunks = new JoinedBytes(this.#toChunks() as Uint8Array[]);
    const release = (): void => {
      this.#release();
      reservation?.release();
    };
    respondWithReservation(EMPTY_BYTES, { release }, this.done, { chunks });
  }

  #release(): void {
    this.memory.bufferedBytes -= this.#bufferedBytes;
    this.#bufferedBytes = 0;
    this.#memoryHandle?.release();
  }
}

/**
 * A piece of a batch's response: bytes in memory, or a call's response that must still be fetched from its
 * member.
 */
type Chunk = Uint8Array | PartFetcher;
type AcquireSlot = (onAcquired: (slot: Pick<MemoryReservation, "release">) => void) => void;

/**
 * Provides a batch's response chunk by chunk. That needs a streaming slot, of which there are few. The slot
 * is acquired only when the client requests the first chunk, so a client that has given up never takes one.
 */
class BatchResponseStream implements AnswerStream {
  #nextChunkIndex = 0;
  #slot: Pick<MemoryReservation, "release"> | undefined;
  #isClosed = false;

  constructor(
    private readonly chunks: Chunk[],
    readonly length: number,
    private readonly acquireSlot: AcquireSlot,
    private readonly closed: () => void,
  ) {}

  next(done: (chunk: Uint8Array) => void): void {
    if (this.#isClosed) return;
    if (this.#slot === undefined)
      return this.acquireSlot((slot) => {
        this.#slot = slot;
        if (this.#isClosed) slot.release();
        this.next(done);
      });
    const chunk = this.chunks[this.#nextChunkIndex]!;
    if (chunk instanceof Uint8Array) {
      this.chunks[this.#nextChunkIndex++] = EMPTY_BYTES;
      return done(chunk);
    }
    chunk.next((part) => {
      if (part.kind === "lost") return this.close();
      if (part.isLast) this.#nextChunkIndex += 1;
      done(part.content);
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const chunk of this.chunks.splice(0)) if (!(chunk instanceof Uint8Array)) chunk.close();
    this.#slot?.release();
    this.closed();
  }
}

function lengthOf(chunk: Chunk): number {
  return chunk instanceof Uint8Array ? chunk.length : chunk.totalBytes;
}

export function toFailedResponse(failure: RequestFailure): BatchCallResult {
  return {
    ok: false,
    ...toClientStatus(failure),
    unknownOutcome: failure.unknownOutcome,
    ...toFailureIdentity(failure),
  };
}
