import { ByteArena, invariant } from "@quorate/base";

const SLOT_BYTES = 8;

/**
 * A buffer for records, which are messages between threads encoded as numbers and bytes. Each field begins at
 * a multiple of 8 bytes.
 */
export class RecordMemory {
  readonly numbers: Float64Array;
  readonly bytes: Uint8Array;

  constructor(readonly buffer: ArrayBufferLike) {
    this.numbers = new Float64Array(buffer);
    this.bytes = new Uint8Array(buffer);
  }
}

/**
 * Encodes a message between threads as a record of numbers and bytes. The record is written to shared memory,
 * and is moved to a buffer of its own if it doesn't fit there.
 */
export class RecordWriter {
  /** The memory that the current record is written to: the shared memory, or a buffer of its own. */
  #memory: RecordMemory;
  /** The position at which the record starts. Positions count 8-byte numbers, not bytes. */
  #recordStart = 0;
  #writePosition = 0;

  constructor(private readonly shared: RecordMemory) {
    this.#memory = shared;
  }

  /** The position after the record. */
  get end(): number {
    return this.#writePosition;
  }

  begin(position: number): void {
    this.#recordStart = position;
    this.#writePosition = position;
  }

  /**
   * Ends the record.
   *
   * @returns The record's separate buffer, if the record didn't fit into shared memory.
   */
  finish(): ArrayBuffer | undefined {
    const { buffer } = this.#memory;
    this.#memory = this.shared;
    return buffer === this.shared.buffer ? undefined : (buffer as ArrayBuffer);
  }

  number(value: number): void {
    if (this.#writePosition === this.#memory.numbers.length) this.#moveToOwnBuffer(1);
    this.#memory.numbers[this.#writePosition++] = value;
  }

  optionalNumber(value: number | undefined): void {
    this.number(value ?? NaN);
  }

  /** Writes an id of 64 bits. */
  id(value: bigint | undefined): void {
    if (value === undefined) return this.number(NaN);
    this.number(Number(value >> 32n));
    this.number(Number(BigInt.asUintN(32, value)));
  }

  bytes(value: Uint8Array): void {
    this.reserve(1, value.length);
    this.number(value.length);
    this.#memory.bytes.set(value, this.#writePosition * SLOT_BYTES);
    this.#writePosition += Math.ceil(value.length / SLOT_BYTES);
  }

  /** Reserves space for several fields at once, so that a large record moves only once. */
  reserve(numberCount: number, byteCount: number): void {
    const neededSlots = numberCount + Math.ceil(byteCount / SLOT_BYTES);
    if (this.#writePosition + neededSlots > this.#memory.numbers.length) this.#moveToOwnBuffer(neededSlots);
  }

  #moveToOwnBuffer(neededSlots: number): void {
    const writtenBytes = this.#memory.bytes.subarray(
      this.#recordStart * SLOT_BYTES,
      this.#writePosition * SLOT_BYTES,
    );
    // Unlike a new ArrayBuffer, this memory isn't zeroed first.
    const newBuffer = Buffer.allocUnsafeSlow(2 * writtenBytes.length + neededSlots * SLOT_BYTES);
    newBuffer.set(writtenBytes);
    this.#memory = new RecordMemory(newBuffer.buffer);
    this.#writePosition -= this.#recordStart;
    this.#recordStart = 0;
  }
}

/** Reads the fields of a record, in the order in which they were written. */
export class RecordReader {
  /** Allocates the copies of byte fields. Only records in shared memory need copies. */
  readonly #arena: ByteArena | undefined;
  /** The position of the next field, in 8-byte slots. */
  position = 0;

  constructor(private readonly memory: RecordMemory) {
    this.#arena = memory.buffer instanceof SharedArrayBuffer ? new ByteArena() : undefined;
  }

  /**
   * Reads a number. A value that fits into a 32-bit integer is converted to one. V8 can then store it in an
   * object without an allocation.
   */
  number(): number {
    const value = this.memory.numbers[this.position++];
    invariant(value !== undefined, "a record is read as it was written");
    return (value | 0) === value ? value | 0 : value;
  }

  optionalNumber(): number | undefined {
    const value = this.number();
    return Number.isNaN(value) ? undefined : value;
  }

  id(): bigint | undefined {
    const highBits = this.optionalNumber();
    return highBits === undefined ? undefined : (BigInt(highBits) << 32n) | BigInt(this.number());
  }

  /**
   * Reads a byte field, and returns bytes that stay valid. Bytes in shared memory are copied, because a later
   * record overwrites them.
   *
   * @param arena The arena for the copy. Pass a separate one if a cache will keep the bytes.
   */
  bytes(arena = this.#arena): Uint8Array {
    const length = this.number();
    const start = this.position * SLOT_BYTES;
    this.position += Math.ceil(length / SLOT_BYTES);
    const view = this.memory.bytes.subarray(start, start + length);
    return arena?.copy(view) ?? view;
  }
}
