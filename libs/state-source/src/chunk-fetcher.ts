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
   * If set, the fetch fails at once when NATS reports no responders, and the sender's first response must
   * arrive within this many milliseconds.
   */
  readonly firstResponseTimeoutMs?: number;
}

export interface FetchedChunk extends SnapshotChunk {
  /** The whole chunk as its sender has encoded it. The receiver may keep these bytes. */
  readonly encoded: Uint8Array;
}

/**
 * A fetched chunk, or the reason why the fetch failed. "gone": the sender has closed the view of its state
 * that the chunk comes from. "silent": the sender doesn't respond. "malformed": this build can't decode the
 * response.
 */
export type ChunkOutcome = FetchedChunk | "gone" | "silent" | "malformed";

interface PendingChunk {
  readonly sequence: number;
  readonly onSettled: (outcome: ChunkOutcome) => void;
  /** How many bytes of the chunk, from its start, have been requested so far. */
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

/** A request counts as overdue, and is repeated, only after this multiple of the latest round-trip time. */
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
  /** The sequence number of the transfer's final chunk, or `Infinity` while it is unknown. */
  #finalChunkSequence = Infinity;
  #hasSenderResponded = false;
  /** When the last response arrived, or when fetching began after an idle time. */
  #lastProgressAt: Instant = 0;
  #latestRoundTripMs = 0;

  constructor(
    private readonly options: ChunkFetcherOptions,
    private readonly dependencies: { readonly transport: Pick<Transport, "request">; readonly clock: Clock },
  ) {}

  /**
   * Starts to fetch one chunk. Chunks must be fetched in the order of their sequence numbers.
   *
   * @param onSettled Called once with the outcome. Never called if the sequence number is beyond the
   *   transfer's last chunk.
   */
  fetch(sequence: number, onSettled: PendingChunk["onSettled"]): void {
    if (sequence > this.#finalChunkSequence) return;
    if (this.#pendingChunks.size === 0) this.#lastProgressAt = this.dependencies.clock.now();
    this.#pendingChunks.add({ sequence, onSettled, requestedBytes: 0, receivedBytes: 0, buffer: undefined });
    this.#fillWindow();
  }

  /**
   * Aborts the fetch: every chunk that has not arrived gets the outcome "silent" (the sender doesn't
   * respond).
   */
  giveUp(): void {
    const pendingChunks = [...this.#pendingChunks];
    for (const chunk of pendingChunks) this.#dropChunk(chunk);
    for (const { onSettled } of pendingChunks) onSettled("silent");
  }

  #fillWindow(): void {
    let freeBytes = this.#window.bytes;
    for (const { bytes } of this.#inFlightParts) freeBytes -= bytes;
    for (const chunk of this.#pendingChunks)
      // A chunk's size is unknown until its first part arrives, so only one part is requested until then.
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
    const { subject, request: encodeRequest, giveUpMs } = this.options;
    const requestedAt = clock.now();
    part.requestedAt = requestedAt;
    this.#scheduleRetryCheck(part);
    const payload = encodeRequest(part.chunk.sequence, { offset: part.offset, bytes: part.bytes });
    // A late response still counts, also after the request was repeated.
    transport.request(subject, payload, { timeoutMs: giveUpMs }, (result) => {
      if (!this.#inFlightParts.has(part)) return;
      if (result.kind === "answer") this.#onResponse(part, result, clock.now() - requestedAt);
      else if (result.kind === "no-responders" && this.#firstResponseTimeoutMs !== undefined) this.giveUp();
    });
  }

  get #firstResponseTimeoutMs(): number | undefined {
    return this.#hasSenderResponded ? undefined : this.options.firstResponseTimeoutMs;
  }

  #scheduleRetryCheck(part: InFlightPart): void {
    part.timer = this.dependencies.clock.setTimer(this.options.retryAfterMs, () =>
      this.#retryIfOverdue(part),
    );
  }

  #retryIfOverdue(part: InFlightPart): void {
    const now = this.dependencies.clock.now();
    if (now - this.#lastProgressAt >= (this.#firstResponseTimeoutMs ?? this.options.giveUpMs))
      return this.giveUp();
    const isOverdue = now - part.requestedAt >= RETRY_ROUND_TRIPS * this.#latestRoundTripMs;
    // If nothing has arrived since a request was sent, the link may only be stalled. Then only the oldest
    // request is repeated, because repeating all requests would flood the link once it recovers.
    const [oldestPart] = this.#inFlightParts;
    if (!isOverdue || (part !== oldestPart && this.#lastProgressAt <= part.requestedAt))
      return this.#scheduleRetryCheck(part);
    this.#window.onLoss();
    this.#request(part);
  }

  #onResponse(
    part: InFlightPart,
    response: RequestResult & { readonly kind: "answer" },
    roundTripMs: number,
  ): void {
    const { payload, headers } = response;
    this.#stopWaitingForPart(part);
    this.#hasSenderResponded = true;
    this.#lastProgressAt = this.dependencies.clock.now();
    this.#latestRoundTripMs = roundTripMs;
    this.#window.onResponse(payload.length, Math.max(0, roundTripMs - parseReadTimeMs(headers)));
    const receivedPart = tryDecode(decodeChunkPart, payload);
    // A copy, because the transport reuses its buffer.
    if (receivedPart === undefined) this.#onCompleteChunk(part.chunk, Uint8Array.from(payload));
    else this.#onPart(part, receivedPart);
    this.#fillWindow();
  }

  #onPart({ chunk, offset, bytes }: InFlightPart, receivedPart: ChunkPart): void {
    const buffer = (chunk.buffer ??= new Uint8Array(receivedPart.chunkBytes));
    if (
      receivedPart.chunkBytes !== buffer.length ||
      receivedPart.bytes.length !== bytes ||
      offset + bytes > buffer.length
    )
      return this.#settle(chunk, "malformed");
    buffer.set(receivedPart.bytes, offset);
    chunk.receivedBytes += bytes;
    if (receivedPart.isOfLastChunk) this.#markAsLastChunk(chunk);
    if (chunk.receivedBytes === buffer.length) this.#onCompleteChunk(chunk, buffer);
  }

  #onCompleteChunk(chunk: PendingChunk, encoded: Uint8Array): void {
    const decoded = tryDecode(decodeSnapshotChunk, encoded);
    if (decoded === "gone") return this.#settle(chunk, decoded);
    if (decoded?.sequence !== chunk.sequence) return this.#settle(chunk, "malformed");
    if (decoded.summary !== undefined) this.#markAsLastChunk(chunk);
    this.#settle(chunk, { ...decoded, encoded });
  }

  /**
   * Records that this is the transfer's last chunk, and drops the requests for later chunks. Such requests
   * get no response, and would use up the flow-control window.
   */
  #markAsLastChunk({ sequence }: PendingChunk): void {
    this.#finalChunkSequence = sequence;
    for (const chunk of this.#pendingChunks) if (chunk.sequence > sequence) this.#dropChunk(chunk);
  }

  #settle(chunk: PendingChunk, outcome: ChunkOutcome): void {
    this.#dropChunk(chunk);
    chunk.onSettled(outcome);
  }

  #dropChunk(chunk: PendingChunk): void {
    this.#pendingChunks.delete(chunk);
    for (const part of this.#inFlightParts) if (part.chunk === chunk) this.#stopWaitingForPart(part);
  }

  #stopWaitingForPart(part: InFlightPart): void {
    this.#inFlightParts.delete(part);
    part.timer?.cancel();
  }
}
