import { concatBytes, invariant } from "@quorate/base";

/**
 * Joins the parts of a stream's responses as a gRPC client does, and checks that they have the announced
 * size.
 */
export class ResponseJoiner {
  readonly #parts: Uint8Array[] = [];
  #missingBytes = 0;

  /** Adds a part, and returns the response if it is complete. */
  add(bytes: Uint8Array, followingBytes = 0): Uint8Array | undefined {
    const isAnnounced = this.#parts.length === 0 || this.#missingBytes === bytes.length + followingBytes;
    invariant(isAnnounced, "the parts of an answer have the announced size");
    this.#missingBytes = followingBytes;
    this.#parts.push(bytes);
    return followingBytes === 0 ? concatBytes(this.#parts.splice(0)) : undefined;
  }
}
