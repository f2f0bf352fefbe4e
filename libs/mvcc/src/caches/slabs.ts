import { invariant } from "@quorate/base";
import { PackedKeyValue } from "../model/packed-key-value";
import {
  createRevisionOfLatest,
  isInline,
  LATEST_HEADER_BYTES,
  leaseOfLatest,
  modRevisionOfLatest,
  versionOfLatest,
} from "../rows/latest-row";

/**
 * The location of a record: the number of its slab in the upper bits, and its offset in 32-bit words in the
 * lower bits.
 */
export type Address = number;

/** A block of memory that is filled with records from its start. */
export interface Slab {
  /** The slab's index in the list of all slabs. */
  readonly number: number;
  /**
   * The slab's memory. It has its own field, because reading the `buffer` property of a typed array is slow.
   */
  readonly memory: ArrayBuffer;
  /** A view of `memory` as bytes. */
  readonly bytes: Buffer;
  /** A view of `memory` as 32-bit words, for the record headers. */
  readonly words: Uint32Array;
  usedBytes: number;
  /** The bytes of the records that were not removed. */
  liveBytes: number;
}

/**
 * A record has a header of three 32-bit words, and then a key, its row of `latest`, and optionally its large
 * value. The header has the three lengths. Its first word also has two flags.
 */
const RECORD_HEADER_BYTES = 12;
const FLAG_REMOVED = 1;
const FLAG_WAS_READ = 2;
/**
 * The number of low bits in a header's first word that hold flags. The key length is in the bits above them.
 */
const FLAG_BITS = 2;
/** The largest record, as a fraction of a slab. Larger records would waste too much at the end of a slab. */
const RECORD_FRACTION_MAX = 1 / 4;
/** The number of possible addresses. An address has 31 bits. */
const ADDRESS_COUNT = 2 ** 31;

/**
 * A slab allocator that stores records in a few large blocks, so that the garbage collector never sees them.
 * New records are appended to the newest slab. A removed record leaves a gap until its whole slab is freed,
 * so views of it stay valid until then.
 */
export class Slabs {
  /** All slabs, indexed by their number. */
  readonly #slabs: (Slab | undefined)[] = [];
  readonly #freeSlabNumbers: number[] = [];
  /** The slabs that take no more records, oldest first. */
  readonly #closedSlabs = new Set<Slab>();
  /** The slab to which new records are appended. */
  #openSlab: Slab | undefined;
  /**
   * Freed slabs that are kept for reuse, because newly allocated memory costs a page fault for every 4 KiB.
   */
  readonly #spareSlabs: Slab[] = [];
  /** The number of low bits in an address that hold the record's offset within its slab. */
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
    return (this.#closedSlabs.size + (this.#openSlab === undefined ? 0 : 1)) * this.slabBytes;
  }

  get spareBytes(): number {
    return this.#spareSlabs.length * this.slabBytes;
  }

  get liveBytes(): number {
    return this.#liveBytes;
  }

  /** The closed slab that was filled first. */
  get oldest(): Slab | undefined {
    return this.#closedSlabs.values().next().value;
  }

  /** The closed slab with the fewest live bytes. */
  get emptiest(): Slab | undefined {
    let emptiest: Slab | undefined;
    for (const slab of this.#closedSlabs) {
      if (slab.liveBytes === 0) return slab;
      if (emptiest === undefined || slab.liveBytes < emptiest.liveBytes) emptiest = slab;
    }
    return emptiest;
  }

  /** Returns true if a record with this total size of key, row and value is small enough for a slab. */
  canStore(bytes: number): boolean {
    return alignedRecordSize(bytes) <= RECORD_FRACTION_MAX * this.slabBytes;
  }

  /**
   * Copies a key, its row and its large value into a new record.
   *
   * @param value Empty if the record has no large value.
   */
  add(key: Uint8Array, row: Uint8Array, value: Uint8Array): Address {
    const address = this.#allocateRecord(alignedRecordSize(key.length + row.length + value.length));
    const { bytes, words } = this.#openSlab!;
    const wordOffset = address & this.#offsetMask;
    words[wordOffset] = key.length << FLAG_BITS;
    words[wordOffset + 1] = row.length;
    words[wordOffset + 2] = value.length;
    const keyStart = 4 * wordOffset + RECORD_HEADER_BYTES;
    bytes.set(key, keyStart);
    bytes.set(row, keyStart + key.length);
    if (value.length > 0) bytes.set(value, keyStart + key.length + row.length);
    return address;
  }

  /**
   * Replaces the row of a record in place.
   *
   * @returns False if the record has a value, or a row of another length.
   */
  overwrite(address: Address, row: Uint8Array): boolean {
    const { bytes, words } = this.#slabOf(address);
    const wordOffset = address & this.#offsetMask;
    if (words[wordOffset + 1] !== row.length || words[wordOffset + 2] !== 0) return false;
    bytes.set(row, 4 * wordOffset + RECORD_HEADER_BYTES + (words[wordOffset]! >>> FLAG_BITS));
    words[wordOffset]! |= FLAG_WAS_READ;
    return true;
  }

  remove(address: Address): void {
    const slab = this.#slabOf(address);
    const wordOffset = address & this.#offsetMask;
    const recordBytes = storedRecordSize(slab.words, wordOffset);
    slab.words[wordOffset]! |= FLAG_REMOVED;
    slab.liveBytes -= recordBytes;
    this.#liveBytes -= recordBytes;
  }

  /**
   * Returns the slab memory that contains a record's key, from {@link keyStart} on. Searches use it, because
   * a view of the key would allocate an object.
   */
  slabBuffer(address: Address): Buffer {
    return this.#slabOf(address).bytes;
  }

  keyStart(address: Address): number {
    return 4 * (address & this.#offsetMask) + RECORD_HEADER_BYTES;
  }

  keyLength(address: Address): number {
    return this.#slabOf(address).words[address & this.#offsetMask]! >>> FLAG_BITS;
  }

  key(address: Address): Uint8Array {
    return new Uint8Array(this.#slabOf(address).memory, this.keyStart(address), this.keyLength(address));
  }

  row(address: Address): Uint8Array {
    const { memory, words } = this.#slabOf(address);
    const wordOffset = address & this.#offsetMask;
    return new Uint8Array(
      memory,
      4 * wordOffset + RECORD_HEADER_BYTES + (words[wordOffset]! >>> FLAG_BITS),
      words[wordOffset + 1],
    );
  }

  /**
   * Returns a record as a key-value, or `undefined` if the record lacks the large value to which its row
   * refers.
   */
  keyValue(address: Address): PackedKeyValue | undefined {
    const { bytes, words } = this.#slabOf(address);
    const wordOffset = address & this.#offsetMask;
    const keyStart = 4 * wordOffset + RECORD_HEADER_BYTES;
    const rowStart = keyStart + (words[wordOffset]! >>> FLAG_BITS);
    const rowEnd = rowStart + words[wordOffset + 1]!;
    if (words[wordOffset + 2] === 0 && !isInline(bytes, rowStart)) return undefined;
    const valueStart = words[wordOffset + 2] === 0 ? rowStart + LATEST_HEADER_BYTES : rowEnd;
    return new PackedKeyValue(
      bytes,
      keyStart,
      rowStart - keyStart,
      valueStart,
      rowEnd + words[wordOffset + 2]! - valueStart,
      createRevisionOfLatest(bytes, rowStart),
      modRevisionOfLatest(bytes, rowStart),
      versionOfLatest(bytes, rowStart),
      leaseOfLatest(bytes, rowStart),
    );
  }

  hasValue(address: Address): boolean {
    return this.#slabOf(address).words[(address & this.#offsetMask) + 2] !== 0;
  }

  value(address: Address): Uint8Array {
    const { memory, words } = this.#slabOf(address);
    const wordOffset = address & this.#offsetMask;
    const valueStart =
      4 * wordOffset + RECORD_HEADER_BYTES + (words[wordOffset]! >>> FLAG_BITS) + words[wordOffset + 1]!;
    return new Uint8Array(memory, valueStart, words[wordOffset + 2]);
  }

  markRead(address: Address): void {
    this.#slabOf(address).words[address & this.#offsetMask]! |= FLAG_WAS_READ;
  }

  wasRead(address: Address): boolean {
    return (this.#slabOf(address).words[address & this.#offsetMask]! & FLAG_WAS_READ) !== 0;
  }

  /**
   * Frees a closed slab for reuse.
   *
   * @param evacuate Is called for each live record before the slab is freed. It must remove the record from
   *   this slab.
   */
  free(slab: Slab, evacuate: (address: Address) => void): void {
    const { words, number: slabNumber, usedBytes } = slab;
    for (
      let wordOffset = 0;
      slab.liveBytes > 0 && 4 * wordOffset < usedBytes;
      wordOffset += storedRecordSize(words, wordOffset) / 4
    )
      if ((words[wordOffset]! & FLAG_REMOVED) === 0) evacuate((slabNumber << this.#offsetBits) | wordOffset);
    invariant(slab.liveBytes === 0, "a slab is freed without live records");
    this.#closedSlabs.delete(slab);
    slab.usedBytes = 0;
    this.#spareSlabs.push(slab);
  }

  /** Returns the spare slabs beyond `bytesMax` to the allocator. */
  trim(bytesMax: number): void {
    while (this.#spareSlabs.length > 0 && this.spareBytes > bytesMax) {
      const { number: slabNumber, memory } = this.#spareSlabs.pop()!;
      this.#slabs[slabNumber] = undefined;
      this.#freeSlabNumbers.push(slabNumber);
      memory.transfer(0); // frees the memory now, instead of at the next full garbage collection
    }
  }

  #slabOf(address: Address): Slab {
    return this.#slabs[address >>> this.#offsetBits]!;
  }

  #allocateRecord(recordBytes: number): Address {
    if (this.#openSlab === undefined || this.#openSlab.usedBytes + recordBytes > this.slabBytes) {
      if (this.#openSlab !== undefined) this.#closedSlabs.add(this.#openSlab);
      this.#openSlab = this.#spareSlabs.pop() ?? this.#allocateSlab();
    }
    const slab = this.#openSlab;
    const address = (slab.number << this.#offsetBits) | (slab.usedBytes >>> 2);
    slab.usedBytes += recordBytes;
    slab.liveBytes += recordBytes;
    this.#liveBytes += recordBytes;
    return address;
  }

  #allocateSlab(): Slab {
    const slabNumber = this.#freeSlabNumbers.pop() ?? this.#slabs.length;
    invariant((slabNumber + 1) * (this.slabBytes / 4) <= ADDRESS_COUNT, "the slabs have at most 8 GiB");
    const memory = new ArrayBuffer(this.slabBytes);
    const slab = {
      number: slabNumber,
      memory,
      bytes: Buffer.from(memory),
      words: new Uint32Array(memory),
      usedBytes: 0,
      liveBytes: 0,
    };
    this.#slabs[slabNumber] = slab;
    return slab;
  }
}

/** Returns the size in bytes of a record with its header, rounded up to a multiple of 32-bit words. */
function alignedRecordSize(contentBytes: number): number {
  return (RECORD_HEADER_BYTES + contentBytes + 3) & ~3;
}

function storedRecordSize(words: Uint32Array, wordOffset: number): number {
  return alignedRecordSize(
    (words[wordOffset]! >>> FLAG_BITS) + words[wordOffset + 1]! + words[wordOffset + 2]!,
  );
}
