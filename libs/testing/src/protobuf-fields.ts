const WIRE = { varint: 0, fixed64: 1, bytes: 2, fixed32: 5 } as const;

/**
 * The fields of an encoded protobuf message, by their numbers. A missing field reads as protobuf's default.
 */
export class ProtobufFields {
  readonly #varints = new Map<number, bigint>();
  readonly #bytes = new Map<number, Buffer[]>();

  /** @throws {RangeError} The bytes are no protobuf message. */
  constructor(message: Buffer) {
    let offset = 0;
    const varint = (): bigint => {
      let value = 0n;
      for (let shift = 0n; ; shift += 7n) {
        const byte = message.readUInt8(offset++);
        value |= BigInt(byte & 127) << shift;
        if (byte < 128) return value;
      }
    };
    const readBytes = (field: number, length: number): void => {
      if (offset + length > message.length) throw new RangeError(`The field ${field} is cut off`);
      if (!this.#bytes.has(field)) this.#bytes.set(field, []);
      this.#bytes.get(field)!.push(message.subarray(offset, offset + length));
      offset += length;
    };
    while (offset < message.length) {
      const tag = Number(varint());
      const field = tag >>> 3;
      const type = tag & 7;
      if (type === WIRE.varint) this.#varints.set(field, varint());
      else if (type === WIRE.fixed64) readBytes(field, 8);
      else if (type === WIRE.fixed32) readBytes(field, 4);
      else if (type === WIRE.bytes) readBytes(field, Number(varint()));
      else throw new RangeError(`The field ${field} has the wire type ${type}`);
    }
  }

  has(field: number): boolean {
    return this.#varints.has(field) || this.#bytes.has(field);
  }

  integer(field: number): number {
    return Number(BigInt.asIntN(64, this.#varints.get(field) ?? 0n));
  }

  text(field: number, encoding: BufferEncoding = "utf8"): string {
    return this.#joined(field).toString(encoding);
  }

  message(field: number): ProtobufFields {
    return new ProtobufFields(this.#joined(field));
  }

  messages(field: number): ProtobufFields[] {
    return (this.#bytes.get(field) ?? []).map((bytes) => new ProtobufFields(bytes));
  }

  doubles(field: number): number[] {
    return [...new Float64Array(Uint8Array.from(this.#joined(field)).buffer)];
  }

  fixed64s(field: number): number[] {
    return Array.from(new BigInt64Array(Uint8Array.from(this.#joined(field)).buffer), Number);
  }

  #joined(field: number): Buffer {
    return Buffer.concat(this.#bytes.get(field) ?? []);
  }
}
