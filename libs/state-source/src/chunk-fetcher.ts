import type { Clock, Instant, Timer } from "@quorate/base";
import { tryDecode } from "@quorate/protocol";
import type { RequestResult, Transport } from "@quorate/transport";
import {
  decodeChunkPart,
  decodeSnapshotChunk,
  readingMsOf,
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
  readonly answerMs: number;
  /** The sender counts as silent after this many milliseconds in which nothing has arrived. */
  readonly giveUpMs: number;
  /** If set, the sender must be there from the start, and must give its first response within this many milliseconds. */
  readonly firstAnswerMs?: number;
}

export interface FetchedChunk extends SnapshotChunk {
  /** The whole chunk as its sender has encoded it. The receiver may keep these bytes. */
  readonly encoded: Uint8Array;
}

/** "gone": the sender has no such view. "silent": it doesn't answer. "malformed": this build can't read its response. */
export type ChunkOutcome = FetchedChunk | "gone" | "silent" | "malformed";

interface WantedChunk {
  readonly sequence: number;
  readonly settled: (outcome: ChunkOutcome) => void;
  /** The bytes before this offset are requested. */
  requested: number;
  arrived: number;
  /** Has the size of the chunk, which its first part tells. */
  whole: Uint8Array | undefined;
}

interface OpenPart extends PartRange {
  readonly chunk: WantedChunk;
  requestedAt: Instant;
  timer: Timer | undefined;
}

/** A request is repeated only after this many times the last round trip. */
const ROUND_TRIPS = 3;

/**
 * Fetches the chunks of a snapshot or a backup over a link of any speed. It asks for parts of chunks, as many bytes at once as
 * {@link LinkWindow} allows. On a fast link a part is a whole chunk. It repeats only the parts that are lost, and fails only if nothing
 * arrives at all.
 */
export class ChunkFetcher {
  readonly #window = new LinkWindow();
  /** In the order of their sequences. */
  readonly #wanted = new Set<WantedChunk>();
  /** The oldest comes first. */
  readonly #open = new Set<OpenPart>();
  #lastSequence = Infinity;
  #hasAnswered = false;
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
  fetch(sequence: number, settled: WantedChunk["settled"]): void {
    if (sequence > this.#lastSequence) return;
    if (this.#wanted.size === 0) this.#progressAt = this.dependencies.clock.now();
    this.#wanted.add({ sequence, settled, requested: 0, arrived: 0, whole: undefined });
    this.#fillWindow();
  }

  /** Settles all chunks that have not arrived as "silent". */
  giveUp(): void {
    const wanted = [...this.#wanted];
    for (const chunk of wanted) this.#drop(chunk);
    for (const { settled } of wanted) settled("silent");
  }

  #fillWindow(): void {
    let room = this.#window.bytes;
    for (const { bytes } of this.#open) room -= bytes;
    for (const chunk of this.#wanted)
      // Until its first part has arrived, nobody knows whether a chunk has more.
      while (room > 0 && chunk.requested < (chunk.whole?.length ?? 1)) {
        const offset = chunk.requested;
        const bytes = Math.min(this.#window.partBytes, (chunk.whole?.length ?? Infinity) - offset);
        const part = { chunk, offset, bytes, requestedAt: 0, timer: undefined };
        chunk.requested += bytes;
        room -= bytes;
        this.#open.add(part);
        this.#request(part);
      }
  }

  #request(part: OpenPart): void {
    const { transport, clock } = this.dependencies;
    const { subject, request, giveUpMs } = this.options;
    const requestedAt = (part.requestedAt = clock.now());
    this.#checkLater(part);
    const payload = request(part.chunk.sequence, { offset: part.offset, bytes: part.bytes });
    // A late response still counts, also after the request was repeated.
    transport.request(subject, payload, { timeoutMs: giveUpMs }, (result) => {
      if (!this.#open.has(part)) return;
      if (result.kind === "answer") this.#answered(part, result, clock.now() - requestedAt);
      else if (result.kind === "no-responders" && this.#firstAnswerMs !== undefined) this.giveUp();
    });
  }

  get #firstAnswerMs(): number | undefined {
    return this.#hasAnswered ? undefined : this.options.firstAnswerMs;
  }

  #checkLater(part: OpenPart): void {
    part.timer = this.dependencies.clock.setTimer(this.options.answerMs, () => this.#check(part));
  }

  #check(part: OpenPart): void {
    const now = this.dependencies.clock.now();
    if (now - this.#progressAt >= (this.#firstAnswerMs ?? this.options.giveUpMs)) return this.giveUp();
    const isOverdue = now - part.requestedAt >= ROUND_TRIPS * this.#roundTripMs;
    // While nothing arrives, the requests may only be stuck. Repeating all of them would flood the link when it works again.
    const [oldest] = this.#open;
    if (!isOverdue || (part !== oldest && this.#progressAt <= part.requestedAt))
      return this.#checkLater(part);
    this.#window.lost();
    this.#request(part);
  }

  #answered(part: OpenPart, answer: RequestResult & { readonly kind: "answer" }, tookMs: number): void {
    const { payload, headers } = answer;
    this.#close(part);
    this.#hasAnswered = true;
    this.#progressAt = this.dependencies.clock.now();
    this.#roundTripMs = tookMs;
    this.#window.arrived(payload.length, Math.max(0, tookMs - readingMsOf(headers)));
    const received = tryDecode(decodeChunkPart, payload);
    // A copy, because the transport reuses its buffer.
    if (received === undefined) this.#arrivedWhole(part.chunk, Uint8Array.from(payload));
    else this.#arrivedPart(part, received);
    this.#fillWindow();
  }

  #arrivedPart({ chunk, offset, bytes }: OpenPart, received: ChunkPart): void {
    const whole = (chunk.whole ??= new Uint8Array(received.chunkBytes));
    if (
      received.chunkBytes !== whole.length ||
      received.bytes.length !== bytes ||
      offset + bytes > whole.length
    )
      return this.#settle(chunk, "malformed");
    whole.set(received.bytes, offset);
    chunk.arrived += bytes;
    if (received.isOfLastChunk) this.#endWith(chunk);
    if (chunk.arrived === whole.length) this.#arrivedWhole(chunk, whole);
  }

  #arrivedWhole(chunk: WantedChunk, encoded: Uint8Array): void {
    const decoded = tryDecode(decodeSnapshotChunk, encoded);
    if (decoded === "gone") return this.#settle(chunk, decoded);
    if (decoded?.sequence !== chunk.sequence) return this.#settle(chunk, "malformed");
    if (decoded.summary !== undefined) this.#endWith(chunk);
    this.#settle(chunk, { ...decoded, encoded });
  }

  /** Requests for chunks behind the last one get no response, and would take the room in the window. */
  #endWith({ sequence }: WantedChunk): void {
    this.#lastSequence = sequence;
    for (const chunk of this.#wanted) if (chunk.sequence > sequence) this.#drop(chunk);
  }

  #settle(chunk: WantedChunk, outcome: ChunkOutcome): void {
    this.#drop(chunk);
    chunk.settled(outcome);
  }

  #drop(chunk: WantedChunk): void {
    this.#wanted.delete(chunk);
    for (const part of this.#open) if (part.chunk === chunk) this.#close(part);
  }

  #close(part: OpenPart): void {
    this.#open.delete(part);
    part.timer?.cancel();
  }
}
