import { compactLastChunk, decodeUtf8 } from "@quorate/base";

/** The request stream isn't a sequence of JSON objects, or one of them is too large. */
export class JsonStreamError extends Error {
  override readonly name = "JsonStreamError";

  constructor(
    readonly code: "malformed" | "message-too-large",
    message: string,
  ) {
    super(message);
  }
}

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN = [0x7b, 0x5b]; // { [
const CLOSE = [0x7d, 0x5d]; // } ]
const WHITESPACE = [0x20, 0x0a, 0x0d, 0x09];

/**
 * Cuts a stream of bytes into JSON objects. Between them may be whitespace. The splitter looks only at
 * brackets and strings, and the JSON parser finds other faults. These bytes never occur inside a multi-byte
 * character, so a chunk may end anywhere.
 */
export class JsonSplitter {
  #buffered: Uint8Array[] = [];
  #bufferedBytes = 0;
  #depth = 0;
  #inString = false;
  #escaped = false;

  constructor(private readonly bytesMax: number) {}

  /**
   * @returns The texts of the objects that `chunk` completes.
   * @throws {JsonStreamError}
   */
  push(chunk: Uint8Array): string[] {
    const texts: string[] = [];
    let start = 0;
    for (let index = 0; index < chunk.length; index += 1) {
      const byte = chunk[index]!;
      if (this.#depth === 0) {
        if (WHITESPACE.includes(byte)) continue;
        if (byte !== OPEN[0]) {
          throw new JsonStreamError(
            "malformed",
            `expected an object, given ${JSON.stringify(String.fromCharCode(byte))}`,
          );
        }
        start = index;
      }
      this.#step(byte);
      if (this.#depth === 0) {
        texts.push(this.#finishObject(chunk.subarray(start, index + 1)));
        start = index + 1;
      }
    }
    if (this.#depth > 0) this.#buffer(new Uint8Array(chunk.subarray(start)));
    compactLastChunk(this.#buffered);
    return texts;
  }

  /** The bytes of the object that isn't complete yet. */
  get partialBytes(): number {
    return this.#bufferedBytes;
  }

  /** @throws {JsonStreamError} The stream ended inside an object. */
  end(): void {
    if (this.#depth > 0) throw new JsonStreamError("malformed", "unexpected end of JSON");
  }

  #step(byte: number): void {
    if (this.#escaped) this.#escaped = false;
    else if (this.#inString) {
      if (byte === BACKSLASH) this.#escaped = true;
      else if (byte === QUOTE) this.#inString = false;
    } else if (byte === QUOTE) this.#inString = true;
    else if (OPEN.includes(byte)) this.#depth += 1;
    else if (CLOSE.includes(byte)) this.#depth -= 1;
  }

  #buffer(part: Uint8Array): void {
    this.#bufferedBytes += part.length;
    if (this.#bufferedBytes > this.bytesMax) {
      throw new JsonStreamError(
        "message-too-large",
        `http: message larger than max (${this.bytesMax} bytes)`,
      );
    }
    this.#buffered.push(part);
  }

  #finishObject(last: Uint8Array): string {
    this.#buffer(last);
    const text = decodeUtf8(this.#buffered.length === 1 ? last : Buffer.concat(this.#buffered));
    this.#buffered = [];
    this.#bufferedBytes = 0;
    return text;
  }
}
