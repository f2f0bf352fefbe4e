import { jsonPieces, type JsonOutputOptions } from "@quorate/protocol";

/** Pieces that are made in one turn of the event loop when all are joined. They take a few milliseconds. */
const PIECES_PER_TURN = 32;

/** Makes the JSON of a large response piece by piece. Made at once, it would block the thread, or exceed the length of a string. */
export class JsonText {
  readonly #pieces: Iterator<Uint8Array, void>;

  /**
   * @param bytes The encoded response. It must not change until the text ends.
   * @param hold Released when the text ends.
   */
  constructor(
    type: string,
    bytes: Uint8Array,
    private readonly hold: { release(): void } | undefined,
    options?: JsonOutputOptions,
  ) {
    this.#pieces = jsonPieces(type, bytes, options);
  }

  /** Returns the next piece; `undefined` after the last one. */
  next(): Uint8Array | "unreadable" | undefined {
    try {
      const piece = this.#pieces.next();
      if (piece.done !== true) return piece.value;
      this.close();
      return undefined;
    } catch {
      this.close();
      return "unreadable";
    }
  }

  /** Drops the rest of the text. Idempotent. */
  close(): void {
    this.#pieces.return?.();
    this.hold?.release();
  }

  /** @param done Gets the whole text, in a later turn of the event loop; `undefined`: the response can't be decoded. */
  join(done: (text: Uint8Array | undefined) => void): void {
    const pieces: Uint8Array[] = [];
    const turn = (): void => {
      for (let made = 0; made < PIECES_PER_TURN; made += 1) {
        const piece = this.next();
        if (piece === "unreadable") return done(undefined);
        if (piece === undefined) return done(Buffer.concat(pieces));
        pieces.push(piece);
      }
      setImmediate(turn);
    };
    setImmediate(turn);
  }
}
