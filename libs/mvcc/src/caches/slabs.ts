import { invariant } from "@quorate/base";
import { PackedKeyValue } from "../model/packed-key-value";
import {
  createOfLatest,
  isInline,
  LATEST_HEADER_BYTES,
  leaseOfLatest,
  modOfLatest,
  versionOfLatest,
} from "../rows/latest-row";

/** The place of a record: the number of its slab in the upper bits, and its offset in words in the lower ones. */
export type Address = number;

/** A block of memory that is filled with records from its start. */
export interface Slab {
  readonly number: number;
  /** Reading the `buffer` of an array is slow. */
  readonly memory: ArrayBuffer;
  readonly bytes: Buffer;
  readonly words: Uint32Array;
  usedBytes: number;
  /** The bytes of the records that were not removed. */
  liveBytes: number;
}

/*
 * A record has three words, and then a key, its row of `latest`, and perhaps its large value. The words are the three lengths. The first
 * word also has two flags.
 */
const HEAD_BYTES = 12;
const REMOVED = 1;
const WAS_READ = 2;
const FLAG_BITS = 2;
/** Larger records would waste too much at the end of a slab. */
const RECORD_PART_MAX = 1 / 4;
/** An address has 31 bits. */
const ADDRESSES = 2 ** 31;

/**
 * Holds records in a few large blocks, so that the garbage collector never sees them. New records are appended to the newest slab. A
 * removed record leaves a gap until its whole slab is freed, so views of it stay valid until then.
 */
export class Slabs {
  /** By number. */
  readonly #slabs: (Slab | undefined)[] = [];
  readonly #freeNumbers: number[] = [];
  /** The slabs that take no more records, oldest first. */
  readonly #closed = new Set<Slab>();
  #open: Slab | undefined;
  /** Freed slabs that wait to be used again. Fresh memory costs a page fault for every 4 KiB. */
  readonly #spare: Slab[] = [];
  readonly #offsetBits: number;
  readonly #offsetMask: number;
  #liveBytes = 0;

  /** @param slabBytes A power of two. */
  constructor(readonly slabBytes: number) {
    this.#offsetBits = Math.log2(slabBytes / 4);
    this.#offsetMask = slabBytes / 4 - 1;
  }

  /** The memory of the slabs that have records. */
  get usedBytes(): number {
    return (this.#closed.size + (this.#open === undefined ? 0 : 1)) * this.slabBytes;
  }

  get spareBytes(): number {
    return this.#spare.length * this.slabBytes;
  }

  get liveBytes(): number {
    return this.#liveBytes;
  }

  /** The closed slab that was filled first. */
  get oldest(): Slab | undefined {
    return this.#closed.values().next().value;
  }

  /** The closed slab with the fewest live bytes. */
  get emptiest(): Slab | undefined {
    let emptiest: Slab | undefined;
    for (const slab of this.#closed) {
      if (slab.liveBytes === 0) return slab;
      if (emptiest === undefined || slab.liveBytes < emptiest.liveBytes) emptiest = slab;
    }
    return emptiest;
  }

  /** True if a record with so many bytes of key, row and value isn't too large. */
  takes(bytes: number): boolean {
    return sizeOf(bytes) <= RECORD_PART_MAX * this.slabBytes;
  }

  /** Copies the three parts into a new record. @param value Empty: the record has none. */
  add(key: Uint8Array, row: Uint8Array, value: Uint8Array): Address {
    const address = this.#append(sizeOf(key.length + row.length + value.length));
    const { bytes, words } = this.#open!;
    const at = address & this.#offsetMask;
    words[at] = key.length << FLAG_BITS;
    words[at + 1] = row.length;
    words[at + 2] = value.length;
    const start = 4 * at + HEAD_BYTES;
    bytes.set(key, start);
    bytes.set(row, start + key.length);
    if (value.length > 0) bytes.set(value, start + key.length + row.length);
    return address;
  }

  /** Replaces the row of a record in place. @returns False if the record has a value, or a row of another length. */
  overwrite(address: Address, row: Uint8Array): boolean {
    const { bytes, words } = this.#slabOf(address);
    const at = address & this.#offsetMask;
    if (words[at + 1] !== row.length || words[at + 2] !== 0) return false;
    bytes.set(row, 4 * at + HEAD_BYTES + (words[at]! >>> FLAG_BITS));
    words[at]! |= WAS_READ;
    return true;
  }

  remove(address: Address): void {
    const slab = this.#slabOf(address);
    const at = address & this.#offsetMask;
    const size = sizeAt(slab.words, at);
    slab.words[at]! |= REMOVED;
    slab.liveBytes -= size;
    this.#liveBytes -= size;
  }

  /** The memory that has the key of a record, from {@link keyStart} on. A search uses it, because a view would be an object. */
  bytesOf(address: Address): Buffer {
    return this.#slabOf(address).bytes;
  }

  keyStart(address: Address): number {
    return 4 * (address & this.#offsetMask) + HEAD_BYTES;
  }

  keyLength(address: Address): number {
    return this.#slabOf(address).words[address & this.#offsetMask]! >>> FLAG_BITS;
  }

  key(address: Address): Uint8Array {
    return new Uint8Array(this.#slabOf(address).memory, this.keyStart(address), this.keyLength(address));
  }

  row(address: Address): Uint8Array {
    const { memory, words } = this.#slabOf(address);
    const at = address & this.#offsetMask;
    return new Uint8Array(memory, 4 * at + HEAD_BYTES + (words[at]! >>> FLAG_BITS), words[at + 1]);
  }

  /** @returns `undefined` if the record lacks the large value of its row. */
  keyValue(address: Address): PackedKeyValue | undefined {
    const { bytes, words } = this.#slabOf(address);
    const at = address & this.#offsetMask;
    const keyStart = 4 * at + HEAD_BYTES;
    const row = keyStart + (words[at]! >>> FLAG_BITS);
    const rowEnd = row + words[at + 1]!;
    if (words[at + 2] === 0 && !isInline(bytes, row)) return undefined;
    const valueStart = words[at + 2] === 0 ? row + LATEST_HEADER_BYTES : rowEnd;
    return new PackedKeyValue(
      bytes,
      keyStart,
      row - keyStart,
      valueStart,
      rowEnd + words[at + 2]! - valueStart,
      createOfLatest(bytes, row),
      modOfLatest(bytes, row),
      versionOfLatest(bytes, row),
      leaseOfLatest(bytes, row),
    );
  }

  hasValue(address: Address): boolean {
    return this.#slabOf(address).words[(address & this.#offsetMask) + 2] !== 0;
  }

  value(address: Address): Uint8Array {
    const { memory, words } = this.#slabOf(address);
    const at = address & this.#offsetMask;
    const start = 4 * at + HEAD_BYTES + (words[at]! >>> FLAG_BITS) + words[at + 1]!;
    return new Uint8Array(memory, start, words[at + 2]);
  }

  markRead(address: Address): void {
    this.#slabOf(address).words[address & this.#offsetMask]! |= WAS_READ;
  }

  wasRead(address: Address): boolean {
    return (this.#slabOf(address).words[address & this.#offsetMask]! & WAS_READ) !== 0;
  }

  /** Frees a closed slab. Its memory is used again. @param rescue Gets each live record first, and must remove it. */
  free(slab: Slab, rescue: (address: Address) => void): void {
    const { words, number, usedBytes } = slab;
    for (let at = 0; slab.liveBytes > 0 && 4 * at < usedBytes; at += sizeAt(words, at) / 4)
      if ((words[at]! & REMOVED) === 0) rescue((number << this.#offsetBits) | at);
    invariant(slab.liveBytes === 0, "a slab is freed without live records");
    this.#closed.delete(slab);
    slab.usedBytes = 0;
    this.#spare.push(slab);
  }

  /** Returns the spare slabs beyond `bytesMax` to the allocator. */
  trim(bytesMax: number): void {
    while (this.#spare.length > 0 && this.spareBytes > bytesMax) {
      const { number, memory } = this.#spare.pop()!;
      this.#slabs[number] = undefined;
      this.#freeNumbers.push(number);
      memory.transfer(0); // frees it now, and not at the next full collection
    }
  }

  #slabOf(address: Address): Slab {
    return this.#slabs[address >>> this.#offsetBits]!;
  }

  #append(size: number): Address {
    if (this.#open === undefined || this.#open.usedBytes + size > this.slabBytes) {
      if (this.#open !== undefined) this.#closed.add(this.#open);
      this.#open = this.#spare.pop() ?? this.#allocate();
    }
    const slab = this.#open;
    const address = (slab.number << this.#offsetBits) | (slab.usedBytes >>> 2);
    slab.usedBytes += size;
    slab.liveBytes += size;
    this.#liveBytes += size;
    return address;
  }

  #allocate(): Slab {
    const number = this.#freeNumbers.pop() ?? this.#slabs.length;
    invariant((number + 1) * (this.slabBytes / 4) <= ADDRESSES, "the slabs have at most 8 GiB");
    const memory = new ArrayBuffer(this.slabBytes);
    const slab = {
      number,
      memory,
      bytes: Buffer.from(memory),
      words: new Uint32Array(memory),
      usedBytes: 0,
      liveBytes: 0,
    };
    this.#slabs[number] = slab;
    return slab;
  }
}

/** The size of a record with this content, in whole words. */
function sizeOf(contentBytes: number): number {
  return (HEAD_BYTES + contentBytes + 3) & ~3;
}

function sizeAt(words: Uint32Array, at: number): number {
  return sizeOf((words[at]! >>> FLAG_BITS) + words[at + 1]! + words[at + 2]!);
}
