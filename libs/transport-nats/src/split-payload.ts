/** The `nats` library's buffer for a payload that hasn't arrived completely. */
interface PartialPayload {
  readonly length: number;
  write(part: Uint8Array): void;
  bytes(options: { readonly copy: boolean }): Uint8Array;
}

export interface PayloadParser {
  parse(chunk: Uint8Array): void;
  /**
   * The arguments, such as the payload size, of the message that is being parsed. `ma` is the library's name.
   */
  readonly ma?: { readonly size: number } | undefined;
  /** The bytes of the payload that have arrived so far. Set only while the payload is incomplete. */
  msgBuf?: PartialPayload | undefined;
}

/**
 * Makes the `nats` parser collect a payload that arrives in several chunks in one buffer of exactly the
 * payload's size. The library's own buffer doubles repeatedly, is zeroed and copied each time, and needs up
 * to four times the memory in total.
 */
export function reserveSplitPayloads(parser: PayloadParser): void {
  const parse = parser.parse.bind(parser);
  parser.parse = (chunk) => {
    parse(chunk);
    const { ma, msgBuf } = parser;
    if (msgBuf !== undefined && ma !== undefined && !(msgBuf instanceof PreallocatedPayload))
      parser.msgBuf = new PreallocatedPayload(ma.size, msgBuf.bytes({ copy: false }));
  };
}

class PreallocatedPayload implements PartialPayload {
  readonly #buffer: Uint8Array;
  length = 0;

  constructor(totalBytes: number, firstChunk: Uint8Array) {
    this.#buffer = Buffer.allocUnsafeSlow(totalBytes);
    this.write(firstChunk);
  }

  write(part: Uint8Array): void {
    this.#buffer.set(part, this.length);
    this.length += part.length;
  }

  bytes(): Uint8Array {
    return this.#buffer;
  }
}
