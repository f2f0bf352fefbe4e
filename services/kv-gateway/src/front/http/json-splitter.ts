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
const OPENING_BRACKETS = [0x7b, 0x5b]; // { [
const CLOSING_BRACKETS = [0x7d, 0x5d]; // } ]
const WHITESPACE = [0x20, 0x0a, 0x0d, 0x09];

/**
 * Splits a byte stream into JSON objects, which may be separated by whitespace. The splitter looks only at
 * brackets, quotes and backslashes, and leaves other syntax errors to the JSON parser. These bytes never
 * occur inside a multi-byte UTF-8 character, so a chunk may end anywhere.
 */
export class JsonSplitter {
  #bufferedChunks: Uint8Array[] = [];
  #bufferedBytes = 0;
  #nestingDepth = 0;
  #inString = false;
  #isAfterBackslash = false;

  constructor(private readonly bytesMax: number) {}

  /**
   * @returns The texts of the objects that `chunk` completes.
   * @throws {JsonStreamError}
   */
  push(chunk: Uint8Array): string[] {
    const objectTexts: string[] = [];
    let objectStart = 0;
    for (let index = 0; index < chunk.length; index += 1) {
      const byte = chunk[index]!;
      if (this.#nestingDepth === 0) {
        if (WHITESPACE.includes(byte)) continue;
        if (byte !== OPENING_BRACKETS[0]) {
          throw new JsonStreamError(
            "malformed",
            `expected an object, given ${JSON.stringify(String.fromCharCode(byte))}`,
          );
        }
        objectStart = index;
      }
      this.#scanByte(byte);
      if (this.#nestingDepth === 0) {
        objectTexts.push(this.#finishObject(chunk.subarray(objectStart, index + 1)));
        objectStart = index + 1;
      }
    }
    if (this.#nestingDepth > 0) this.#bufferPart(new Uint8Array(chunk.subarray(objectStart)));
    compactLastChunk(this.#bufferedChunks);
    return objectTexts;
  }

  /** The bytes of the object that isn't complete yet. */
  get partialBytes(): number {
    return this.#bufferedBytes;
  }

  /** @throws {JsonStreamError} The stream ended inside an object. */
  end(): void {
    if (this.#nestingDepth > 0) throw new JsonStreamError("malformed", "unexpected end of JSON");
  }

  #scanByte(byte: number): void {
    if (this.#isAfterBackslash) this.#isAfterBackslash = false;
    else if (this.#inString) {
      if (byte === BACKSLASH) this.#isAfterBackslash = true;
      else if (byte === QUOTE) this.#inString = false;
    } else if (byte === QUOTE) this.#inString = true;
    else if (OPENING_BRACKETS.includes(byte)) this.#nestingDepth += 1;
    else if (CLOSING_BRACKETS.includes(byte)) this.#nestingDepth -= 1;
  }

  #bufferPart(part: Uint8Array): void {
    this.#bufferedBytes += part.length;
    if (this.#bufferedBytes > this.bytesMax) {
      throw new JsonStreamError(
        "message-too-large",
        `http: message larger than max (${this.bytesMax} bytes)`,
      );
    }
    this.#bufferedChunks.push(part);
  }

  #finishObject(lastPart: Uint8Array): string {
    this.#bufferPart(lastPart);
    const text = decodeUtf8(
      this.#bufferedChunks.length === 1 ? lastPart : Buffer.concat(this.#bufferedChunks),
    );
    this.#bufferedChunks = [];
    this.#bufferedBytes = 0;
    return text;
  }
}
