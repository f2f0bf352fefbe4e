/** A message ends in the middle of a field, or has a field of an unknown wire type. */
export class MalformedMessageError extends Error {
  override readonly name = "MalformedMessageError";
  readonly code = "malformed-message";

  constructor() {
    super("the message is malformed");
  }
}

const VARINT_BYTES_MAX = 10;
const WIRE = { varint: 0, fixed64: 1, bytes: 2, fixed32: 5 } as const;

/**
 * Reads the fields of a protobuf message in order. A log has hundreds of thousands of records, so nothing is allocated for fields
 * that the caller skips.
 */
export class ProtoReader {
  /** Number of the current field. */
  field = 0;
  #wire = 0;
  #at = 0;
  /** True if the value of the current field was not read yet. */
  #pending = false;

  constructor(private readonly bytes: Uint8Array) {}

  /** Moves to the next field. @returns False at the end. @throws {MalformedMessageError} */
  next(): boolean {
    if (this.#pending) this.#skip();
    if (this.#at === this.bytes.length) return false;
    const tag = this.#varint();
    this.field = Math.floor(tag / 8);
    this.#wire = tag % 8;
    if (this.field === 0) throw new MalformedMessageError();
    this.#pending = true;
    return true;
  }

  /** The value as a number. Values above 2^53 lose digits. */
  number(): number {
    this.#expect(WIRE.varint);
    return this.#varint();
  }

  /** The value as an unsigned 64-bit id. */
  id(): bigint {
    this.#expect(WIRE.varint);
    let value = 0n;
    for (let length = 0; length < VARINT_BYTES_MAX; length += 1) {
      const byte = this.#byte();
      value |= BigInt(byte & 0x7f) << BigInt(7 * length);
      if (byte < 0x80) return BigInt.asUintN(64, value);
    }
    throw new MalformedMessageError();
  }

  /** A view into the message. */
  view(): Uint8Array {
    this.#expect(WIRE.bytes);
    const length = this.#varint();
    const from = this.#at;
    this.#advance(length);
    return this.bytes.subarray(from, this.#at);
  }

  #expect(wire: number): void {
    if (!this.#pending || this.#wire !== wire) throw new MalformedMessageError();
    this.#pending = false;
  }

  #skip(): void {
    this.#pending = false;
    if (this.#wire === WIRE.varint) this.#varint();
    else if (this.#wire === WIRE.fixed64) this.#advance(8);
    else if (this.#wire === WIRE.fixed32) this.#advance(4);
    else if (this.#wire === WIRE.bytes) this.#advance(this.#varint());
    else throw new MalformedMessageError();
  }

  #varint(): number {
    let value = 0;
    let factor = 1;
    for (let length = 0; length < VARINT_BYTES_MAX; length += 1) {
      const byte = this.#byte();
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value;
      factor *= 0x80;
    }
    throw new MalformedMessageError();
  }

  #byte(): number {
    const byte = this.bytes[this.#at];
    if (byte === undefined) throw new MalformedMessageError();
    this.#at += 1;
    return byte;
  }

  #advance(length: number): void {
    this.#at += length;
    if (this.#at > this.bytes.length) throw new MalformedMessageError();
  }
}
