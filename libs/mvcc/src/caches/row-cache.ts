import { readUint32, writeUint32 } from "@quorate/base";

/** Memory is allocated in chunks of this size. A row never crosses the end of a chunk. */
const CHUNK_BYTES = 256 * 1024;
/** The largest row that is kept, key included. Copying a larger one takes as long as a lookup. */
export const CACHED_ROW_BYTES_MAX = 16 * 1024;
const LENGTH_BYTES = 4;
/** Stored in place of a row's length after `take` has removed the row. No real row is this long. */
const TAKEN = CHUNK_BYTES;
/** Heap bytes of a name besides its characters. */
const NAME_BYTES = 64;
/** The rows move into a new ring if they take less than this part of the old one. */
const USED_PART_MIN = 1 / 4;

/**
 * Keeps the rows written last, by key as a binary string. Keys are often written again soon, and a lookup in the engine costs more
 * than everything else that a put does here.
 *
 * The memory is a ring of chunks. A row with an unchanged length is overwritten in place; other rows are added at the end. When the
 * ring is full, it overwrites the rows that were added first. A ring with few current rows is replaced, so a small store has a small cache.
 */
export class RowCache {
  readonly #chunks: Uint8Array[] = [];
  readonly #chunksMax: number;
  /** The position of each row, counted in bytes since the beginning. Also holds rows that the ring has overwritten. */
  readonly #places = new Map<string, number>();
  #end = 0;
  /** The value of `#end` at which the next sweep is due. */
  #sweepAt = CHUNK_BYTES;

  /** @param bytesMax For rows and names. 0 turns the cache off. */
  constructor(bytesMax: number) {
    this.#chunksMax = Math.floor(bytesMax / CHUNK_BYTES);
  }

  /** The memory of the ring. */
  get bytes(): number {
    return this.#chunks.length * CHUNK_BYTES;
  }

  /** @returns A view that is valid until the next `set`. */
  get(name: string): Uint8Array | undefined {
    const place = this.#places.get(name);
    return place === undefined ? undefined : this.#rowAt(place);
  }

  /** Like `get` and `delete`, with one search. The name stays until the next sweep. */
  take(name: string): Uint8Array | undefined {
    const place = this.#places.get(name);
    if (place === undefined) return undefined;
    const row = this.#rowAt(place);
    if (row !== undefined) writeUint32(this.#chunkOf(place), place % CHUNK_BYTES, TAKEN);
    return row;
  }

  /** Copies the row. */
  set(name: string, row: Uint8Array): void {
    if (name.length + row.length > CACHED_ROW_BYTES_MAX || this.#chunksMax === 0) return this.delete(name);
    let place = this.#places.get(name);
    if (place === undefined || !this.#isKept(place) || this.#lengthAt(place) !== row.length) {
      place = this.#reserve(bytesOf(name, row.length));
      this.#places.set(name, place);
    }
    const chunk = this.#chunkOf(place);
    const start = place % CHUNK_BYTES;
    writeUint32(chunk, start, row.length);
    chunk.set(row, start + LENGTH_BYTES);
    if (this.#end > this.#sweepAt) this.#sweep();
  }

  delete(name: string): void {
    this.#places.delete(name);
  }

  #rowAt(place: number): Uint8Array | undefined {
    if (!this.#isKept(place)) return undefined;
    const chunk = this.#chunkOf(place);
    const start = (place % CHUNK_BYTES) + LENGTH_BYTES;
    const length = readUint32(chunk, start - LENGTH_BYTES);
    return length === TAKEN ? undefined : chunk.subarray(start, start + length);
  }

  #lengthAt(place: number): number {
    return readUint32(this.#chunkOf(place), place % CHUNK_BYTES);
  }

  #isKept(place: number): boolean {
    return chunkNumber(place) > chunkNumber(this.#end) - this.#chunksMax;
  }

  #chunkOf(place: number): Uint8Array {
    return this.#chunks[chunkNumber(place) % this.#chunksMax]!;
  }

  #reserve(bytes: number): number {
    // A chunk is never filled completely: then `#end` would be in a chunk that doesn't exist yet.
    if ((this.#end % CHUNK_BYTES) + bytes >= CHUNK_BYTES || this.#chunks.length === 0) this.#nextChunk();
    const place = this.#end;
    this.#end += bytes;
    return place;
  }

  #nextChunk(): void {
    if (this.#chunks.length > 0) this.#end = (chunkNumber(this.#end) + 1) * CHUNK_BYTES;
    if (this.#chunks.length < this.#chunksMax) this.#chunks.push(new Uint8Array(CHUNK_BYTES));
  }

  /** Forgets the names without a row. It runs each time that a ring's worth of bytes was added, so its cost for each row is small. */
  #sweep(): void {
    let usedBytes = 0;
    for (const [name, place] of this.#places) {
      const length = this.#isKept(place) ? this.#lengthAt(place) : TAKEN;
      if (length === TAKEN) this.#places.delete(name);
      else usedBytes += bytesOf(name, length);
    }
    if (usedBytes < USED_PART_MIN * this.bytes) this.#moveToNewRing();
    this.#sweepAt = this.#end + this.bytes;
  }

  #moveToNewRing(): void {
    const rows = Array.from(this.#places, ([name, place]) => [name, this.#rowAt(place)!] as const);
    this.#places.clear();
    this.#chunks.length = this.#end = 0;
    this.#sweepAt = Infinity;
    for (const [name, row] of rows) this.set(name, row);
  }
}

function bytesOf(name: string, rowBytes: number): number {
  return LENGTH_BYTES + rowBytes + NAME_BYTES + name.length;
}

function chunkNumber(place: number): number {
  return Math.floor(place / CHUNK_BYTES);
}
