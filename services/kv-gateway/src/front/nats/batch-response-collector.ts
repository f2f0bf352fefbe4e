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
 * A batch starts to read no further response while this many bytes are being read. A member holds several
 * copies of a response during that time.
 */
const READING_BYTES_MAX = 1024 * 1024;

/** The memory accounting that all batches of a gateway share. */
export class BatchMemory {
  /** The bytes of the responses that batches buffer until they are sent. Unread responses don't count. */
  bufferedBytes = 0;

  /**
   * @param bufferedBytesMax Once the responses of one batch have this size, its further ranges fail with "too
   *   many requests".
   */
  constructor(
    readonly bufferedBytesMax: number,
    readonly delivery: Pick<LargeResponseDelivery, "reserveForJoining" | "acquireStreamingSlot">,
  ) {}

  get isFull(): boolean {
    return this.bufferedBytes >= this.bufferedBytesMax / 2;
  }
}

/** Collects the responses to the calls of one batch. */
export class BatchResponseCollector {
  /** The responses in the order of their calls. For an unread response, this has only the header. */
  readonly #responses: BatchCallResult[];
  /** The responses that are still at their members, by the index of their calls. */
  #unread: Map<number, PartFetcher> | undefined;
  #pendingCalls: number;
  #bufferedBytes = 0;
  /** The memory handle of the response, if the batch has only one call. */
  #memoryHandle: ResponseMemoryHandle | undefined;

  constructor(
    calls: number,
    private readonly context: CallContext,
    private readonly memory: BatchMemory,
    private readonly done: ResponseCallback,
  ) {
    this.#responses = new Array<BatchCallResult>(calls);
    this.#pendingCalls = calls;
  }

  add(index: number, isRange: boolean, outcome: CallOutcome): void {
    this.#responses[index] =
      outcome.kind === "ok" ? this.#buffer(index, isRange, outcome) : toFailedResponse(outcome.failure);
    this.#pendingCalls -= 1;
    if (this.#pendingCalls > 0) return;
    if (this.#unread !== undefined || this.#bufferedBytes >= PACED_BYTES_MIN) return this.#respondLarge();
    this.memory.bufferedBytes -= this.#bufferedBytes;
    this.done({ kind: "ok", bytes: encodeBatchResponse(this.#responses) });
  }

  #buffer(
    index: number,
    isRange: boolean,
    { bytes, parts, memoryHandle }: CallOutcome & { kind: "ok" },
  ): BatchCallResult {
    if (parts !== undefined && isRange && parts.totalBytes > RESPONSE_BYTES_MAX) {
      parts.close();
      return toFailedResponse(definiteFailure("answer-too-large"));
    }
    if (parts !== undefined) (this.#unread ??= new Map()).set(index, parts);
    else if (isRange && this.#bufferedBytes >= this.memory.bufferedBytesMax)
      return toFailedResponse(definiteFailure("too-many-requests"));
    this.#bufferedBytes += bytes.length;
    this.memory.bufferedBytes += bytes.length;
    // Without a memory handle, the bytes are valid only during this callback. A small response may be a view
    // of much more memory.
    if (memoryHandle === undefined || bytes.length < PACED_BYTES_MIN)
      return { ok: true, bytes: new Uint8Array(bytes) };
    if (this.#responses.length === 1) {
      this.#memoryHandle = memoryHandle;
      memoryHandle.retain();
    }
    return { ok: true, bytes };
  }

  #respondLarge(): void {
    const unread = [...(this.#unread?.values() ?? [])];
    const chunks = this.#chunks();
    const length = chunks.reduce((sum, chunk) => sum + lengthOf(chunk), 0);
    const { delivery } = this.memory;
    const flow = flowOfCall(this.context);
    const isOfWrite = unread.some((parts) => parts.isOfWrite);
    if (length > MESSAGE_BYTES_MAX) {
      const acquireSlot: AcquireSlot = (admitted) => delivery.acquireStreamingSlot(flow, isOfWrite, admitted);
      const stream = new BatchResponseStream(chunks, length, acquireSlot, () => this.#release());
      return this.done({ kind: "ok", bytes: EMPTY_BYTES, stream });
    }
    if (unread.length === 0) return this.#respondInOneMessage(undefined);
    const bytes = unread.reduce((sum, { totalBytes }) => sum + totalBytes, 0);
    delivery.reserveForJoining(flow, isOfWrite, bytes, (reservation) =>
      this.#readAll(() => this.#respondInOneMessage(reservation)),
    );
  }

  #chunks(): Chunk[] {
    return this.#responses.flatMap((response, index): Chunk[] => {
      if (!response.ok) return [encodeBatchResponse([response])];
      const parts = this.#unread?.get(index);
      const head = encodeBatchEntryHead(response.bytes.length + (parts?.totalBytes ?? 0));
      return parts === undefined ? [head, response.bytes] : [head, response.bytes, parts];
    });
  }

  /** Reads the unread responses into memory, a few at a time. A lost response fails only its own call. */
  #readAll(done: () => void): void {
    const waiting = [...this.#unread!];
    this.#unread = undefined;
    let reading = 0;
    let readingBytes = 0;
    const readMore = (): void => {
      while (waiting.length > 0 && reading < CONCURRENT_JOINS_MAX && readingBytes < READING_BYTES_MAX) {
        const [index, parts] = waiting.shift()!;
        const { bytes: header } = this.#responses[index] as BatchCallResult & { ok: true };
        reading += 1;
        readingBytes += parts.totalBytes;
        const onJoined = (result: Uint8Array | RequestFailure): void => {
          this.#responses[index] =
            result instanceof Uint8Array ? { ok: true, bytes: result } : toFailedResponse(result);
          reading -= 1;
          readingBytes -= parts.totalBytes;
          if (reading === 0 && waiting.length === 0) done();
          else readMore();
        };
        parts.next((first) => joinParts(header, first, parts, onJoined));
      }
    };
    readMore();
  }

  #respondInOneMessage(reservation: Pick<MemoryReservation, "release"> | undefined): void {
    const chunks = new JoinedBytes(this.#chunks() as Uint8Array[]);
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

type Chunk = Uint8Array | PartFetcher;
type AcquireSlot = (admitted: (slot: Pick<MemoryReservation, "release">) => void) => void;

/**
 * Reads a response chunk by chunk. It acquires its streaming slot only at the first request, because a client
 * that has given up sends none.
 */
class BatchResponseStream implements AnswerStream {
  #index = 0;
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
    const chunk = this.chunks[this.#index]!;
    if (chunk instanceof Uint8Array) {
      this.chunks[this.#index++] = EMPTY_BYTES;
      return done(chunk);
    }
    chunk.next((part) => {
      if (part.kind === "lost") return this.close();
      if (part.isLast) this.#index += 1;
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
