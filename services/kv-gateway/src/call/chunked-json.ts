import { jsonChunks, type JsonOutputOptions } from "@quorate/protocol";

/**
 * The number of JSON chunks that `join` converts in one turn of the event loop. Converting this many takes a
 * few milliseconds.
 */
const CHUNKS_PER_TURN = 32;

/**
 * Produces the JSON of a large response chunk by chunk. Converting it at once would block the thread, or
 * exceed the maximum length of a string.
 */
export class ChunkedJson {
  readonly #chunks: Iterator<Uint8Array, void>;

  /**
   * @param bytes The encoded response. It must not change until the conversion ends.
   * @param hold The handle to the memory of `bytes`. It is released when the conversion ends.
   */
  constructor(
    messageTypeName: string,
    bytes: Uint8Array,
    private readonly hold: { release(): void } | undefined,
    options?: JsonOutputOptions,
  ) {
    this.#chunks = jsonChunks(messageTypeName, bytes, options);
  }

  /** Returns the next chunk; `undefined` after the last one. */
  next(): Uint8Array | "unreadable" | undefined {
    try {
      const chunk = this.#chunks.next();
      if (chunk.done !== true) return chunk.value;
      this.close();
      return undefined;
    } catch {
      this.close();
      return "unreadable";
    }
  }

  /** Stops the conversion and releases the response's memory. Idempotent. */
  close(): void {
    this.#chunks.return?.();
    this.hold?.release();
  }

  /**
   * Joins all chunks.
   *
   * @param done Gets the complete text, in a later turn of the event loop; `undefined`: the response can't be
   *   decoded.
   */
  join(done: (text: Uint8Array | undefined) => void): void {
    const chunks: Uint8Array[] = [];
    const convertNextChunks = (): void => {
      for (let count = 0; count < CHUNKS_PER_TURN; count += 1) {
        const chunk = this.next();
        if (chunk === "unreadable") return done(undefined);
        if (chunk === undefined) return done(Buffer.concat(chunks));
        chunks.push(chunk);
      }
      setImmediate(convertNextChunks);
    };
    setImmediate(convertNextChunks);
  }
}
