const WIRE_TYPE = { varint: 0, fixed64: 1, bytes: 2, fixed32: 5 } as const;

/**
 * The fields of an encoded protobuf message, by their numbers. A missing field reads as protobuf's default.
 */
export class ProtobufFields {
  readonly #varintsByField = new Map<number, bigint>();
  readonly #bytesByField = new Map<number, Buffer[]>();

  /** @throws {RangeError} The bytes are no protobuf message. */
  constructor(message: Buffer) {
    let offset = 0;
    const readVarint = (): bigint => {
      let value = 0n;
      for (let shift = 0n; ; shift += 7n) {
        const byte = message.readUInt8(offset++);
        value |= BigInt(byte & 127) << shift;
        if (byte < 128) return value;
      }
    };
    const readBytes = (field: number, length: number): void => {
      if (offset + length > message.length) throw new RangeError(`The field ${field} is cut off`);
      if (!this.#bytesByField.has(field)) this.#bytesByField.set(field, []);
      this.#bytesByField.get(field)!.push(message.subarray(offset, offset + length));
      offset += length;
    };
    while (offset < message.length) {
      const tag = Number(readVarint());
      const field = tag >>> 3;
      const type = tag & 7;
      if (type === WIRE_TYPE.varint) this.#varintsByField.set(field, readVarint());
      else if (type === WIRE_TYPE.fixed64) readBytes(field, 8);
      else if (type === WIRE_TYPE.fixed32) readBytes(field, 4);
      else if (type === WIRE_TYPE.bytes) readBytes(field, Number(readVarint()));
      else throw new RangeError(`The field ${field} has the wire type ${type}`);
    }
  }

  has(field: number): boolean {
    return this.#varintsByField.has(field) || this.#bytesByField.has(field);
  }

  integer(field: number): number {
    return Number(BigInt.asIntN(64, this.#varintsByField.get(field) ?? 0n));
  }

  text(field: number, encoding: BufferEncoding = "utf8"): string {
    return this.#concatenatedBytes(field).toString(encoding);
  }

  message(field: number): ProtobufFields {
    return new ProtobufFields(this.#concatenatedBytes(field));
  }

  messages(field: number): ProtobufFields[] {
    return (this.#bytesByField.get(field) ?? []).map((bytes) => new ProtobufFields(bytes));
  }

  doubles(field: number): number[] {
    return [...new Float64Array(Uint8Array.from(this.#concatenatedBytes(field)).buffer)];
  }

  fixed64s(field: number): number[] {
    return Array.from(new BigInt64Array(Uint8Array.from(this.#concatenatedBytes(field)).buffer), Number);
  }

  #concatenatedBytes(field: number): Buffer {
    return Buffer.concat(this.#bytesByField.get(field) ?? []);
  }
}
