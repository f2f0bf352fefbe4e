import { PREFIX_BYTES } from "./grpc-frames";

/** Free buffers for long responses. Allocating one costs more than filling it. */
export type SpareMemory = Buffer[];

/**
 * Reads the message of a unary response as soon as it is complete. Most messages come in one frame and aren't
 * copied.
 */
export class GrpcResponse<T> {
  readonly #read: (message: Buffer) => T;
  readonly #spare: SpareMemory;
  /** The received part of a message in several frames. */
  #memory: Buffer | undefined;
  #bytes = 0;
  #messageEnd = 0;
  #result: { readonly value: T } | undefined;

  /** @param read Decodes the message, which is borrowed. */
  constructor(read: (message: Buffer) => T, spare: SpareMemory) {
    this.#read = read;
    this.#spare = spare;
  }

  /** The decoded message, or `undefined` if it isn't complete. */
  get result(): { readonly value: T } | undefined {
    return this.#result;
  }

  /**
   * @param payload The payload of a DATA frame. The first one must contain the whole prefix, as servers send
   *   it.
   */
  push(payload: Buffer): void {
    if (this.#memory === undefined) {
      if (payload.length < PREFIX_BYTES) return;
      this.#messageEnd = PREFIX_BYTES + payload.readUInt32BE(1);
      if (payload.length >= this.#messageEnd) return this.#finish(payload);
      this.#memory = this.#spare.pop();
      if (this.#memory === undefined || this.#memory.length < this.#messageEnd)
        this.#memory = Buffer.allocUnsafeSlow(this.#messageEnd);
    }
    this.#bytes += payload.copy(this.#memory, this.#bytes);
    if (this.#bytes < this.#messageEnd || this.#result !== undefined) return;
    this.#finish(this.#memory);
    this.#spare.push(this.#memory);
  }

  #finish(bytes: Buffer): void {
    this.#result = { value: this.#read(bytes.subarray(PREFIX_BYTES, this.#messageEnd)) };
  }
}
