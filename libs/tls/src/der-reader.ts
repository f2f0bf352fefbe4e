/** The DER tags that certificates and CRLs use. */
export const DER = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  objectId: 0x06,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
} as const;

/** The bytes are not the expected DER. */
export class DerError extends Error {
  override readonly name = "DerError";
  readonly code = "der";
}

/** Steps through the values of a DER encoding. */
export class DerReader {
  #offset = 0;

  constructor(private readonly bytes: Uint8Array) {}

  /** The tag of the next value, or `undefined` at the end. */
  get nextTag(): number | undefined {
    return this.bytes[this.#offset];
  }

  /**
   * Reads the content of the next value, which must have this tag.
   *
   * @throws {DerError}
   */
  read(tag: number): Uint8Array {
    let length = this.bytes[this.#offset + 1];
    let start = this.#offset + 2;
    if (this.nextTag !== tag || length === undefined) throw new DerError("a value is missing");
    if (length >= 0x80) {
      const end = start + (length & 0x7f);
      if (end === start || end > start + 4) throw new DerError("a length is invalid");
      for (length = 0; start < end; start += 1) length = length * 256 + (this.bytes[start] ?? NaN);
    }
    this.#offset = start + length;
    if (!(this.#offset <= this.bytes.length)) throw new DerError("a value is incomplete");
    return this.bytes.subarray(start, this.#offset);
  }

  readHex(tag: number): string {
    return this.read(tag).toHex();
  }

  /** Reads the next value, which must have this tag, and returns a reader for the values inside it. */
  enter(tag: number): DerReader {
    return new DerReader(this.read(tag));
  }
}
