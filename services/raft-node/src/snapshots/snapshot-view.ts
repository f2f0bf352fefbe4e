import { EMPTY_BYTES, type Timer } from "@quorate/base";
import type { AppliedPosition, StateColumn } from "@quorate/state-machine";
import type { KeyValueStore } from "@quorate/storage";
import {
  chainChunk,
  encodeChunkPart,
  encodeSnapshotChunk,
  encodeSnapshotGone,
  encodeSnapshotRows,
  type ColumnRows,
  type PartRange,
} from "@quorate/wire";
import type { BackgroundPace } from "../disk/background-pace";
import { ChunkReader, type ChunkReaderOptions } from "./chunk-reader";

export interface SnapshotViewOptions extends ChunkReaderOptions {
  /** The id of the snapshot or backup transfer that reads this view. */
  readonly transfer: number;
  /** How many of the newest chunks are kept, in case the receiver requests them again. */
  readonly windowChunks: number;
}

interface ChunkRequest {
  readonly sequence: number;
  /** The requested byte range of the chunk. `undefined` means the whole chunk. */
  readonly part: PartRange | undefined;
  readonly respond: (chunk: Uint8Array | undefined) => void;
}

/**
 * A point-in-time view of the state, served in chunks. All iterators are created together on the writing
 * thread, so they see the same moment even while the state changes. The caller must dispose of the view,
 * because it keeps old data on disk.
 */
export class SnapshotView implements Disposable {
  /** The applied index and revision at which the view shows the state. */
  readonly position: AppliedPosition;
  readonly #chunkReader: ChunkReader;
  /**
   * The most recently produced chunks, oldest first. The last one has the sequence number
   * `#producedChunkCount - 1`.
   */
  readonly #recentChunks: Uint8Array[] = [];
  /**
   * The queue of chunk requests. The first request waits for the disk, or for the end of a throttling pause.
   */
  readonly #requests: ChunkRequest[] = [];
  #producedChunkCount = 0;
  /** The hash chain over all chunks produced so far. The receiver checks each chunk against it. */
  #chainHash = EMPTY_BYTES;
  #pauseTimer: Timer | undefined;

  constructor(
    private readonly options: SnapshotViewOptions,
    private readonly dependencies: {
      readonly store: KeyValueStore<StateColumn>;
      readonly position: AppliedPosition;
      readonly background?: BackgroundPace | undefined;
      /** This view's present share of the memory for chunks. Default: `chunkBytesMax`. */
      readonly chunkBytes?: (() => number) | undefined;
      /** Called when the state can't be read. The owner must dispose of the view. */
      readonly failed: (error: unknown) => void;
    },
  ) {
    this.position = dependencies.position;
    this.#chunkReader = new ChunkReader(options, {
      store: dependencies.store,
      loaded: () => this.#serveRequests(),
    });
  }

  /**
   * Requests a chunk. `respond` is called once, with the encoded SnapshotChunk, or with a "gone" marker if
   * the view was closed meanwhile. It gets `undefined` if the chunk is no longer kept, is too far ahead, or
   * lies beyond the end.
   *
   * @param part Default: the whole chunk.
   */
  request(sequence: number, respond: ChunkRequest["respond"], part?: PartRange): void {
    if (this.#requests.push({ sequence, respond, part }) === 1) this.#serveRequests();
  }

  [Symbol.dispose](): void {
    this.#pauseTimer?.cancel();
    this.#chunkReader[Symbol.dispose]();
    for (const { sequence, respond } of this.#requests.splice(0))
      respond(encodeSnapshotGone(this.options.transfer, sequence));
  }

  #serveRequests(): void {
    for (let request = this.#requests[0]; request !== undefined; request = this.#requests[0]) {
      try {
        if (!this.#produceUpTo(request.sequence)) return;
      } catch (error) {
        return this.dependencies.failed(error);
      }
      this.#requests.shift();
      const oldestKeptSequence = this.#producedChunkCount - this.#recentChunks.length;
      const chunk = this.#recentChunks[request.sequence - oldestKeptSequence];
      const isFinalChunk =
        this.#chunkReader.total !== undefined && request.sequence === this.#producedChunkCount - 1;
      request.respond(chunk && encodeChunkPart(chunk, request.part, isFinalChunk));
    }
  }

  /**
   * Produces the chunks up to `sequence`.
   *
   * @returns False while rows are being loaded, and during a pause.
   */
  #produceUpTo(sequence: number): boolean {
    // A valid request is never more than one flow-control window ahead, so produce nothing for one that is.
    if (sequence >= this.#producedChunkCount + this.options.windowChunks) return true;
    while (sequence >= this.#producedChunkCount && this.#chunkReader.total === undefined) {
      // The first chunk is never made smaller to save memory, because a backup expects to find the state's
      // revision in that chunk.
      const bytesMax = this.#producedChunkCount === 0 ? undefined : this.dependencies.chunkBytes?.();
      const columns = this.#pauseTimer === undefined ? this.#chunkReader.next(bytesMax) : undefined;
      if (columns === undefined) return false;
      this.#produceChunk(columns);
    }
    return true;
  }

  #produceChunk(columns: readonly ColumnRows[]): void {
    const { transfer, windowChunks } = this.options;
    const rows = encodeSnapshotRows(columns);
    this.#chainHash = chainChunk(this.#chainHash, rows);
    const { total } = this.#chunkReader;
    const summary = total && { ...this.position, ...total };
    this.#recentChunks.push(
      encodeSnapshotChunk({
        transfer,
        sequence: this.#producedChunkCount,
        rows,
        chain: this.#chainHash,
        summary,
      }),
    );
    if (this.#recentChunks.length > windowChunks) this.#recentChunks.shift();
    this.#producedChunkCount += 1;
    const { background } = this.dependencies;
    const resume = (): void => {
      this.#pauseTimer = undefined;
      this.#serveRequests();
    };
    this.#pauseTimer = background?.scheduleStep(resume, background.reserveBulkPauseMs());
  }
}
