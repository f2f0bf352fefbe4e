import { copyOf, EMPTY_BYTES } from "@quorate/base";
import { keyText } from "@quorate/inspection";

const SLASH = 0x2f;
/** Slashes behind this many bytes don't count, so that names stay short. */
export const PREFIX_BYTES_MAX = 128;
/** Stands for a missing prefix or user. */
export const NO_NAME = "(none)";

/** Names the prefixes of keys: with depth 2, `/registry/pods/` for `/registry/pods/default/web`. */
export class PrefixNames {
  /** The last prefix is kept, because a comparison costs less than a new string. */
  #bytes = EMPTY_BYTES;
  #name = NO_NAME;

  constructor(private readonly depth: number) {}

  of(key: Uint8Array): string {
    const end = Math.min(key.length, PREFIX_BYTES_MAX);
    let length = 0;
    for (let at = 1, parts = 0; at < end && parts < this.depth; at += 1) {
      if (key[at] !== SLASH) continue;
      parts += 1;
      length = at + 1;
    }
    let isSame = length === this.#bytes.length;
    for (let at = 0; isSame && at < length; at += 1) isSame = key[at] === this.#bytes[at];
    if (!isSame) {
      this.#bytes = copyOf(key.subarray(0, length));
      this.#name = length === 0 ? NO_NAME : keyText(this.#bytes);
    }
    return this.#name;
  }
}
