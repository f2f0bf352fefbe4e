/**
 * HashKV covers versions in key order, but their large values are stored by revision. Looking each one up
 * when the hash reaches it is a random read, which takes several times as long as the rest of the hash, and
 * far longer on a cold disk.
 *
 * The CRCs of two chunks can be combined without their bytes. So the stream is cut into chunks after each
 * large value, and reading the value is deferred. Many values are then read in storage order, and the chunks
 * are combined in stream order.
 */
import { crc32c, EMPTY_BYTES, equalBytes, Heap, invariant, joinCrc32c } from "@quorate/base";
import type { Revision } from "../model/types";
import type { UnreadValue } from "../model/unread-value";
import type { ReadView, RowIterator } from "../model/view";
import { eventRowKey, mainOfEventRowKey, subOfEventRowKey } from "../rows/event-row";

/** A part of the hashed byte stream that ends with a large value. */
interface Chunk {
  /** The main revision of the event whose row has the large value. */
  readonly main: Revision;
  readonly sub: number;
  readonly valueBytes: number;
  /** The length of the whole chunk, including its large value. */
  readonly bytes: number;
  /** The chunk's CRC. The CRC covers the chunk's large value only after that value has been read. */
  crc: number;
  /** The chunk's position in the heap of unread chunks. */
  heapIndex: number;
}

/**
 * The maximum number of chunks whose large values are still to be read and hashed. This many take about 6
 * MiB.
 */
const PENDING_CHUNKS_MAX = 65_536;

/**
 * Computes the CRC-32C of a byte stream that contains large values. These values are stored in the `event`
 * column, and are read later, in storage order. Writes after the construction are not visible. The object
 * must be disposed.
 */
export class DeferredValuesCrc implements Disposable {
  readonly #eventRows: RowIterator;
  /**
   * The CRC of the start of the stream, up to the first chunk whose CRC hasn't been merged into this one yet.
   */
  #combinedCrc = 0;
  #chunks: Chunk[] = [];
  #combinedChunkCount = 0;
  readonly #unreadChunks = new Heap<Chunk>((a, b) => (a.main - b.main || a.sub - b.sub) < 0);
  /** The CRC and the length of the stream after the last chunk. */
  #tailCrc = 0;
  #tailBytes = 0;

  constructor(
    view: ReadView,
    private readonly chunksMax = PENDING_CHUNKS_MAX,
  ) {
    this.#eventRows = view.scan("event", EMPTY_BYTES, undefined, { seeksBack: true, expect: Infinity });
  }

  /**
   * True if the maximum number of large values is waiting to be read. The caller must then call
   * `catchUp` until `hasPendingChunks` is false.
   */
  get isFull(): boolean {
    return this.#chunks.length >= this.chunksMax;
  }

  get hasPendingChunks(): boolean {
    return this.#chunks.length > 0;
  }

  get crc(): number {
    invariant(!this.hasPendingChunks, "a hash has all its values");
    return joinCrc32c(this.#combinedCrc, this.#tailCrc, this.#tailBytes);
  }

  add(bytes: Uint8Array): void {
    this.#tailCrc = crc32c(bytes, this.#tailCrc);
    this.#tailBytes += bytes.length;
  }

  /** Appends a large value to the stream without reading it yet. `catchUp` reads it later. */
  addDeferred({ column, rowKey, length }: UnreadValue): void {
    invariant(column === "event", "only values in events are read late");
    const main = mainOfEventRowKey(rowKey);
    const sub = subOfEventRowKey(rowKey);
    const chunkBytes = this.#tailBytes + length;
    const chunk = { main, sub, valueBytes: length, bytes: chunkBytes, crc: this.#tailCrc | 0, heapIndex: -1 };
    this.#chunks.push(chunk);
    this.#unreadChunks.set(chunk);
    this.#tailCrc = 0;
    this.#tailBytes = 0;
  }

  /**
   * Does one step of the deferred work. It reads and hashes one large value. Once all values are read, it
   * merges the CRC of one chunk into the CRC of the stream.
   *
   * @returns The number of bytes that were read.
   */
  catchUp(): number {
    const [unreadChunk] = this.#unreadChunks.items;
    if (unreadChunk !== undefined) return this.#readChunkValue(unreadChunk);
    const { crc, bytes } = this.#chunks[this.#combinedChunkCount++]!;
    this.#combinedCrc = joinCrc32c(this.#combinedCrc, crc, bytes);
    if (this.#combinedChunkCount === this.#chunks.length) {
      this.#chunks = [];
      this.#combinedChunkCount = 0;
    }
    return 0;
  }

  [Symbol.dispose](): void {
    this.#eventRows[Symbol.dispose]();
  }

  #readChunkValue(chunk: Chunk): number {
    this.#unreadChunks.delete(chunk);
    const key = eventRowKey(chunk.main, chunk.sub);
    this.#eventRows.seek(key);
    const row = this.#eventRows.next();
    invariant(
      row !== undefined && equalBytes(row.key, key) && row.value.length > chunk.valueBytes,
      "a large value is in its row",
    );
    chunk.crc = crc32c(row.value.subarray(row.value.length - chunk.valueBytes), chunk.crc) | 0;
    return row.value.length;
  }
}
