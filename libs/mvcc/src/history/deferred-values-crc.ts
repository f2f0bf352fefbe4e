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

/** A part of the stream that ends with a large value. */
interface Chunk {
  readonly main: Revision;
  readonly sub: number;
  readonly valueBytes: number;
  readonly bytes: number;
  /** The chunk's CRC. It doesn't include the value until that is read. */
  crc: number;
  heapIndex: number;
}

/** How many chunks may be pending. They take about 6 MiB. */
const CHUNKS_MAX = 65_536;

/**
 * Computes the CRC-32C of a stream whose large values are in rows of `event`, and are read later. It doesn't
 * see later writes. It must be disposed.
 */
export class DeferredValuesCrc implements Disposable {
  readonly #events: RowIterator;
  /** The CRC of the stream up to the first chunk that isn't combined yet. */
  #combinedCrc = 0;
  #chunks: Chunk[] = [];
  #combinedChunks = 0;
  readonly #unread = new Heap<Chunk>((a, b) => (a.main - b.main || a.sub - b.sub) < 0);
  /** The CRC and the length of the stream after the last chunk. */
  #endCrc = 0;
  #endBytes = 0;

  constructor(
    view: ReadView,
    private readonly chunksMax = CHUNKS_MAX,
  ) {
    this.#events = view.scan("event", EMPTY_BYTES, undefined, { seeksBack: true, expect: Infinity });
  }

  /**
   * True if no more values may be deferred. `catchUp` must then be called until `hasPendingChunks` is false.
   */
  get isFull(): boolean {
    return this.#chunks.length >= this.chunksMax;
  }

  get hasPendingChunks(): boolean {
    return this.#chunks.length > 0;
  }

  get crc(): number {
    invariant(!this.hasPendingChunks, "a hash has all its values");
    return joinCrc32c(this.#combinedCrc, this.#endCrc, this.#endBytes);
  }

  add(bytes: Uint8Array): void {
    this.#endCrc = crc32c(bytes, this.#endCrc);
    this.#endBytes += bytes.length;
  }

  addDeferred({ column, rowKey, length }: UnreadValue): void {
    invariant(column === "event", "only values in events are read late");
    const main = mainOfEventRowKey(rowKey);
    const sub = subOfEventRowKey(rowKey);
    const bytes = this.#endBytes + length;
    const chunk = { main, sub, valueBytes: length, bytes, crc: this.#endCrc | 0, heapIndex: -1 };
    this.#chunks.push(chunk);
    this.#unread.set(chunk);
    this.#endCrc = 0;
    this.#endBytes = 0;
  }

  /**
   * Reads one deferred value, or combines one chunk once all values are read.
   *
   * @returns The number of bytes that were read.
   */
  catchUp(): number {
    const [unread] = this.#unread.items;
    if (unread !== undefined) return this.#read(unread);
    const { crc, bytes } = this.#chunks[this.#combinedChunks++]!;
    this.#combinedCrc = joinCrc32c(this.#combinedCrc, crc, bytes);
    if (this.#combinedChunks === this.#chunks.length) {
      this.#chunks = [];
      this.#combinedChunks = 0;
    }
    return 0;
  }

  [Symbol.dispose](): void {
    this.#events[Symbol.dispose]();
  }

  #read(chunk: Chunk): number {
    this.#unread.delete(chunk);
    const key = eventRowKey(chunk.main, chunk.sub);
    this.#events.seek(key);
    const row = this.#events.next();
    invariant(
      row !== undefined && equalBytes(row.key, key) && row.value.length > chunk.valueBytes,
      "a large value is in its row",
    );
    chunk.crc = crc32c(row.value.subarray(row.value.length - chunk.valueBytes), chunk.crc) | 0;
    return row.value.length;
  }
}
