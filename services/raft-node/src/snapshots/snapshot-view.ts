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
  readonly transfer: number;
  /** The newest chunks are kept in case the receiver requests them again. */
  readonly windowChunks: number;
}

interface ChunkRequest {
  readonly sequence: number;
  readonly part: PartRange | undefined;
  readonly respond: (chunk: Uint8Array | undefined) => void;
}

/**
 * The state at one position, in chunks. All iterators are created in one turn of the thread that writes, so
 * they show the same moment, also while the state changes. The caller must dispose of a view, because it
 * keeps old data on disk.
 */
export class SnapshotView implements Disposable {
  readonly position: AppliedPosition;
  readonly #source: ChunkReader;
  /** The last chunk of `#window` has the sequence `#produced - 1`. */
  readonly #window: Uint8Array[] = [];
  /** The waiting requests. The first one waits for the disk, or for the end of a pause. */
  readonly #requests: ChunkRequest[] = [];
  #produced = 0;
  #chain = EMPTY_BYTES;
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
    this.#source = new ChunkReader(options, {
      store: dependencies.store,
      loaded: () => this.#serveRequests(),
    });
  }

  /**
   * Calls `respond` once with an encoded SnapshotChunk, which says "gone" if the view has ended meanwhile.
   * There is no chunk if it is no longer kept, too far ahead, or after the end.
   *
   * @param part Default: the whole chunk.
   */
  request(sequence: number, respond: ChunkRequest["respond"], part?: PartRange): void {
    if (this.#requests.push({ sequence, respond, part }) === 1) this.#serveRequests();
  }

  [Symbol.dispose](): void {
    this.#pauseTimer?.cancel();
    this.#source[Symbol.dispose]();
    for (const { sequence, respond } of this.#requests.splice(0))
      respond(encodeSnapshotGone(this.options.transfer, sequence));
  }

  #serveRequests(): void {
    for (let first = this.#requests[0]; first !== undefined; first = this.#requests[0]) {
      try {
        if (!this.#produceUpTo(first.sequence)) return;
      } catch (error) {
        return this.dependencies.failed(error);
      }
      this.#requests.shift();
      const oldest = this.#produced - this.#window.length;
      const chunk = this.#window[first.sequence - oldest];
      const isLast = this.#source.total !== undefined && first.sequence === this.#produced - 1;
      first.respond(chunk && encodeChunkPart(chunk, first.part, isLast));
    }
  }

  /**
   * Produces the chunks up to `sequence`.
   *
   * @returns False while rows are being loaded, and during a pause.
   */
  #produceUpTo(sequence: number): boolean {
    // Requests may arrive out of order, but never by more than a window.
    if (sequence >= this.#produced + this.options.windowChunks) return true;
    while (sequence >= this.#produced && this.#source.total === undefined) {
      // The first chunk has the full size, because a backup looks for the state's revision in it.
      const bytesMax = this.#produced === 0 ? undefined : this.dependencies.chunkBytes?.();
      const columns = this.#pauseTimer === undefined ? this.#source.next(bytesMax) : undefined;
      if (columns === undefined) return false;
      this.#produce(columns);
    }
    return true;
  }

  #produce(columns: readonly ColumnRows[]): void {
    const { transfer, windowChunks } = this.options;
    const rows = encodeSnapshotRows(columns);
    this.#chain = chainChunk(this.#chain, rows);
    const { total } = this.#source;
    const summary = total && { ...this.position, ...total };
    this.#window.push(
      encodeSnapshotChunk({ transfer, sequence: this.#produced, rows, chain: this.#chain, summary }),
    );
    if (this.#window.length > windowChunks) this.#window.shift();
    this.#produced += 1;
    const { background } = this.dependencies;
    const resume = (): void => {
      this.#pauseTimer = undefined;
      this.#serveRequests();
    };
    this.#pauseTimer = background?.scheduleStep(resume, background.reserveBulkPauseMs());
  }
}
