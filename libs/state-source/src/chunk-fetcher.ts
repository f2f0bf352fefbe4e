import type { Clock, Instant, Timer } from "@quorate/base";
import { tryDecode } from "@quorate/protocol";
import type { RequestResult, Transport } from "@quorate/transport";
import {
  decodeChunkPart,
  decodeSnapshotChunk,
  parseReadTimeMs,
  type ChunkPart,
  type PartRange,
  type SnapshotChunk,
} from "@quorate/wire";
import { LinkWindow } from "./link-window";

export interface ChunkFetcherOptions {
  readonly subject: string;
  /** Encodes the request for a part of a chunk. */
  readonly request: (sequence: number, part: PartRange) => Uint8Array;
  /** A request is repeated after this many milliseconds, or later if the link is slow. */
  readonly retryAfterMs: number;
  /** The sender counts as unresponsive after this many milliseconds in which nothing has arrived. */
  readonly giveUpMs: number;
  /**
   * If set, the sender must be there from the start, and must give its first response within this many
   * milliseconds.
   */
  readonly firstResponseTimeoutMs?: number;
}

export interface FetchedChunk extends SnapshotChunk {
  /** The whole chunk as its sender has encoded it. The receiver may keep these bytes. */
  readonly encoded: Uint8Array;
}

/**
 * "gone": the sender has no such view. "silent": it doesn't answer. "malformed": this build can't read its
 * response.
 */
export type ChunkOutcome = FetchedChunk | "gone" | "silent" | "malformed";

interface PendingChunk {
  readonly sequence: number;
  readonly settled: (outcome: ChunkOutcome) => void;
  /** The bytes before this offset are requested. */
  requestedBytes: number;
  receivedBytes: number;
  /** The buffer for the complete chunk. It is allocated when the first part arrives and gives the size. */
  buffer: Uint8Array | undefined;
}

interface InFlightPart extends PartRange {
  readonly chunk: PendingChunk;
  requestedAt: Instant;
  timer: Timer | undefined;
}

/** A request is repeated only after this many times the last round trip. */
const RETRY_ROUND_TRIPS = 3;

/**
 * Fetches the chunks of a snapshot or a backup over a link of any speed. It asks for parts of chunks, as many
 * bytes at once as {@link LinkWindow} allows. On a fast link a part is a whole chunk. It repeats only the
 * parts that are lost, and fails only if nothing arrives at all.
 */
export class ChunkFetcher {
  readonly #window = new LinkWindow();
  /** The chunks that are being fetched, ordered by sequence number. */
  readonly #pendingChunks = new Set<PendingChunk>();
  /** The requested parts that haven't arrived, the oldest first. */
  readonly #inFlightParts = new Set<InFlightPart>();
  #lastSequence = Infinity;
  #hasResponded = false;
  #progressAt: Instant = 0;
  #roundTripMs = 0;

  constructor(
    private readonly options: ChunkFetcherOptions,
    private readonly dependencies: { readonly transport: Pick<Transport, "request">; readonly clock: Clock },
  ) {}

  /**
   * Chunks must be fetched in the order of their sequences.
   *
   * @param settled Called once, unless the chunk lies behind the last one.
   */
  fetch(sequence: number, settled: PendingChunk["settled"]): void {
    if (sequence > this.#lastSequence) return;
    if (this.#pendingChunks.size === 0) this.#progressAt = this.dependencies.clock.now();
    this.#pendingChunks.add({ sequence, settled, requestedBytes: 0, receivedBytes: 0, buffer: undefined });
    this.#fillWindow();
  }

  /** Settles all chunks that have not arrived as "silent". */
  giveUp(): void {
    const pending = [...this.#pendingChunks];
    for (const chunk of pending) this.#drop(chunk);
    for (const { settled } of pending) settled("silent");
  }

  #fillWindow(): void {
    let freeBytes = this.#window.bytes;
    for (const { bytes } of this.#inFlightParts) freeBytes -= bytes;
    for (const chunk of this.#pendingChunks)
      // Until its first part has arrived, nobody knows whether a chunk has more.
      while (freeBytes > 0 && chunk.requestedBytes < (chunk.buffer?.length ?? 1)) {
        const offset = chunk.requestedBytes;
        const bytes = Math.min(this.#window.partBytes, (chunk.buffer?.length ?? Infinity) - offset);
        const part = { chunk, offset, bytes, requestedAt: 0, timer: undefined };
        chunk.requestedBytes += bytes;
        freeBytes -= bytes;
        this.#inFlightParts.add(part);
        this.#request(part);
      }
  }

  #request(part: InFlightPart): void {
    const { transport, clock } = this.dependencies;
    const { subject, request, giveUpMs } = this.options;
    const requestedAt = clock.now();
    part.requestedAt = requestedAt;
    this.#checkLater(part);
    const payload = request(part.chunk.sequence, { offset: part.offset, bytes: part.bytes });
    // A late response still counts, also after the request was repeated.
    transport.request(subject, payload, { timeoutMs: giveUpMs }, (result) => {
      if (!this.#inFlightParts.has(part)) return;
      if (result.kind === "answer") this.#onResponse(part, result, clock.now() - requestedAt);
      else if (result.kind === "no-responders" && this.#firstResponseTimeoutMs !== undefined) this.giveUp();
    });
  }

  get #firstResponseTimeoutMs(): number | undefined {
    return this.#hasResponded ? undefined : this.options.firstResponseTimeoutMs;
  }

  #checkLater(part: InFlightPart): void {
    part.timer = this.dependencies.clock.setTimer(this.options.retryAfterMs, () => this.#check(part));
  }

  #check(part: InFlightPart): void {
    const now = this.dependencies.clock.now();
    if (now - this.#progressAt >= (this.#firstResponseTimeoutMs ?? this.options.giveUpMs))
      return this.giveUp();
    const isOverdue = now - part.requestedAt >= RETRY_ROUND_TRIPS * this.#roundTripMs;
    // While nothing arrives, the requests may only be stuck. Repeating all of them would flood the link when
    // it works again.
    const [oldest] = this.#inFlightParts;
    if (!isOverdue || (part !== oldest && this.#progressAt <= part.requestedAt))
      return this.#checkLater(part);
    this.#window.onLoss();
    this.#request(part);
  }

  #onResponse(
    part: InFlightPart,
    response: RequestResult & { readonly kind: "answer" },
    tookMs: number,
  ): void {
    const { payload, headers } = response;
    this.#close(part);
    this.#hasResponded = true;
    this.#progressAt = this.dependencies.clock.now();
    this.#roundTripMs = tookMs;
    this.#window.onResponse(payload.length, Math.max(0, tookMs - parseReadTimeMs(headers)));
    const received = tryDecode(decodeChunkPart, payload);
    // A copy, because the transport reuses its buffer.
    if (received === undefined) this.#onCompleteChunk(part.chunk, Uint8Array.from(payload));
    else this.#onPart(part, received);
    this.#fillWindow();
  }

  #onPart({ chunk, offset, bytes }: InFlightPart, received: ChunkPart): void {
    const buffer = (chunk.buffer ??= new Uint8Array(received.chunkBytes));
    if (
      received.chunkBytes !== buffer.length ||
      received.bytes.length !== bytes ||
      offset + bytes > buffer.length
    )
      return this.#settle(chunk, "malformed");
    buffer.set(received.bytes, offset);
    chunk.receivedBytes += bytes;
    if (received.isOfLastChunk) this.#markLast(chunk);
    if (chunk.receivedBytes === buffer.length) this.#onCompleteChunk(chunk, buffer);
  }

  #onCompleteChunk(chunk: PendingChunk, encoded: Uint8Array): void {
    const decoded = tryDecode(decodeSnapshotChunk, encoded);
    if (decoded === "gone") return this.#settle(chunk, decoded);
    if (decoded?.sequence !== chunk.sequence) return this.#settle(chunk, "malformed");
    if (decoded.summary !== undefined) this.#markLast(chunk);
    this.#settle(chunk, { ...decoded, encoded });
  }

  /**
   * Records that this is the last chunk, and drops the requests for later ones. Those get no response, and
   * would fill the window.
   */
  #markLast({ sequence }: PendingChunk): void {
    this.#lastSequence = sequence;
    for (const chunk of this.#pendingChunks) if (chunk.sequence > sequence) this.#drop(chunk);
  }

  #settle(chunk: PendingChunk, outcome: ChunkOutcome): void {
    this.#drop(chunk);
    chunk.settled(outcome);
  }

  #drop(chunk: PendingChunk): void {
    this.#pendingChunks.delete(chunk);
    for (const part of this.#inFlightParts) if (part.chunk === chunk) this.#close(part);
  }

  #close(part: InFlightPart): void {
    this.#inFlightParts.delete(part);
    part.timer?.cancel();
  }
}
