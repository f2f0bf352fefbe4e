import { copyBytes, invariant } from "@quorate/base";
import type { LeaseId } from "@quorate/mvcc";
import { wireId } from "./int64";

const TWO_TO_32 = 0x1_0000_0000;
const VARINT = 0;
const FIXED_64 = 1;
const LENGTH_DELIMITED = 2;
const EMPTY = new Uint8Array(0);

/**
 * Encodes a protobuf message into a sequence of buffers of equal size, the "parts". A part is never enlarged
 * or copied, so the content of a message of any size is copied only once. The length of a field must be known
 * before its content is written.
 */
export class PartWriter {
  #currentPart: Uint8Array = EMPTY;
  #usedBytesInCurrentPart = 0;
  #fullParts: Uint8Array[] = [];

  /**
   * @param allocate Returns the memory for one part of the message. The memory must not come from a shared
   *   pool, because each part's buffer is transferred to another thread.
   */
  constructor(
    private readonly partBytes: number,
    private readonly allocate: (bytes: number) => Uint8Array = Buffer.allocUnsafeSlow,
  ) {}

  /** Removes and returns the parts that are full. Each has its own memory. */
  takeFull(): readonly Uint8Array[] {
    if (this.#fullParts.length === 0) return [];
    const fullParts = this.#fullParts;
    this.#fullParts = [];
    return fullParts;
  }

  /**
   * Removes and returns the message's only part. The message must fill that part exactly. Nothing may be
   * written afterwards.
   */
  takeOnlyPart(): Uint8Array {
    invariant(
      this.#usedBytesInCurrentPart === this.partBytes && this.#fullParts.length === 0,
      "the size of a message is known",
    );
    const part = this.#currentPart;
    this.#currentPart = EMPTY;
    return part;
  }

  /**
   * Removes and returns the last, partly filled part, which may be empty. Nothing may be written afterwards.
   */
  takeLast(): Uint8Array {
    const lastPart = copyBytes(this.#currentPart.subarray(0, this.#usedBytesInCurrentPart));
    this.#currentPart = EMPTY;
    return lastPart;
  }

  /** Writes a field with a whole number. 0 is omitted, as proto3 requires. */
  number(field: number, value: number): void {
    if (value === 0) return;
    this.#byte((field << 3) | VARINT);
    this.#varint(value >>> 0, upperHalfOf(value));
  }

  lease(field: number, id: LeaseId): void {
    if (id === 0n) return;
    this.#byte((field << 3) | VARINT);
    const { low, high } = wireId(id);
    this.#varint(low, high);
  }

  /** Writes a `fixed64` field, which takes {@link FIXED_ID_SIZE} bytes. */
  fixedId(field: number, id: bigint): void {
    const { low, high } = wireId(id);
    this.#byte((field << 3) | FIXED_64);
    for (let shift = 0; shift < 64; shift += 8) this.#byte((shift < 32 ? low : high) >>> (shift % 32));
  }

  /** Writes a repeated `uint32` field. */
  packed(field: number, values: readonly number[]): void {
    if (values.length === 0) return;
    this.begin(field, totalVarintSize(values));
    for (const value of values) this.#varint(value, 0);
  }

  bytes(field: number, value: Uint8Array): void {
    this.begin(field, value.length);
    this.raw(value);
  }

  /** Writes a bytes field like `bytes`, from a slice of `source`. An empty field is omitted. */
  bytesSlice(field: number, source: Buffer, start: number, length: number): void {
    if (length === 0) return;
    this.begin(field, length);
    if (length > this.#currentPart.length - this.#usedBytesInCurrentPart)
      return this.raw(source.subarray(start, start + length));
    this.#usedBytesInCurrentPart += source.copy(
      this.#currentPart,
      this.#usedBytesInCurrentPart,
      start,
      start + length,
    );
  }

  /** Writes bytes that are already encoded. */
  raw(value: Uint8Array): void {
    if (value.length <= this.#currentPart.length - this.#usedBytesInCurrentPart) {
      this.#currentPart.set(value, this.#usedBytesInCurrentPart);
      this.#usedBytesInCurrentPart += value.length;
      return;
    }
    for (let offset = 0; offset < value.length;) {
      this.#ensureSpace();
      const length = Math.min(value.length - offset, this.partBytes - this.#usedBytesInCurrentPart);
      this.#currentPart.set(
        offset === 0 && length === value.length ? value : value.subarray(offset, offset + length),
        this.#usedBytesInCurrentPart,
      );
      this.#usedBytesInCurrentPart += length;
      offset += length;
    }
  }

  /** Starts a nested message with `length` bytes. */
  begin(field: number, length: number): void {
    this.#byte((field << 3) | LENGTH_DELIMITED);
    this.#varint(length, 0);
  }

  /** Writes a 64-bit varint from its two 32-bit halves, which may be signed. */
  #varint(low: number, high: number): void {
    let lower = low >>> 0;
    let upper = high >>> 0;
    while (upper > 0 || lower > 127) {
      this.#byte((lower & 127) | 128);
      lower = ((lower >>> 7) | (upper << 25)) >>> 0;
      upper >>>= 7;
    }
    this.#byte(lower);
  }

  #byte(value: number): void {
    if (this.#usedBytesInCurrentPart === this.#currentPart.length) this.#ensureSpace();
    this.#currentPart[this.#usedBytesInCurrentPart++] = value;
  }

  #ensureSpace(): void {
    if (this.#usedBytesInCurrentPart < this.#currentPart.length) return;
    if (this.#usedBytesInCurrentPart > 0) this.#fullParts.push(this.#currentPart);
    this.#currentPart = this.allocate(this.partBytes);
    this.#usedBytesInCurrentPart = 0;
  }
}

/** The size of a field that {@link PartWriter.number} writes. */
export function numberSize(value: number): number {
  return value === 0 ? 0 : 1 + varintSize(value >>> 0, upperHalfOf(value));
}

/** The size of a field that {@link PartWriter.lease} writes. */
export function leaseSize(id: LeaseId): number {
  if (id === 0n) return 0;
  const { low, high } = wireId(id);
  return 1 + varintSize(low, high);
}

/** The size of a field with `contentBytes` of content, including its tag and length. */
export function fieldSize(contentBytes: number): number {
  return 1 + varintSize(contentBytes, 0) + contentBytes;
}

/** The encoded size of a `fixed64` field: one byte for the tag and eight for the value. */
export const FIXED_ID_SIZE = 9;

/** The size of a field that {@link PartWriter.packed} writes. */
export function packedSize(values: readonly number[]): number {
  return values.length === 0 ? 0 : fieldSize(totalVarintSize(values));
}

/** The size of a repeated `bytes` field. */
export function repeatedSize(values: readonly Uint8Array[]): number {
  let size = 0;
  for (const { length } of values) size += fieldSize(length);
  return size;
}

function totalVarintSize(values: readonly number[]): number {
  let size = 0;
  for (const value of values) size += varintSize(value, 0);
  return size;
}

function varintSize(low: number, high: number): number {
  const bits = high === 0 ? 32 - Math.clz32(low) : 64 - Math.clz32(high);
  return bits === 0 ? 1 : ((bits + 6) / 7) | 0;
}

/** Returns the upper 32 bits of a number. Most numbers are small, and need no division. */
function upperHalfOf(value: number): number {
  return value >>> 0 === value ? 0 : Math.floor(value / TWO_TO_32);
}
