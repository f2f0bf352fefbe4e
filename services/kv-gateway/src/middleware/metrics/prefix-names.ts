import { copyBytes, EMPTY_BYTES } from "@quorate/base";
import { keyText } from "@quorate/inspection";
import { prefixLength } from "../../routing/key-prefixes";

/** The placeholder for a missing prefix or user. */
export const NO_NAME = "(none)";

/**
 * Returns the prefix of a key as text. For example, with depth 2 the key `/registry/pods/default/web` has the
 * prefix `/registry/pods/`.
 */
export class PrefixNames {
  /**
   * The prefix of the previous key. Its text is cached in `#lastPrefixName`, because comparing the bytes is
   * cheaper than building a new string.
   */
  #lastPrefixBytes = EMPTY_BYTES;
  #lastPrefixName = NO_NAME;

  constructor(private readonly depth: number) {}

  nameOf(key: Uint8Array): string {
    const length = prefixLength(key, this.depth);
    let isSameAsLastPrefix = length === this.#lastPrefixBytes.length;
    for (let index = 0; isSameAsLastPrefix && index < length; index += 1)
      isSameAsLastPrefix = key[index] === this.#lastPrefixBytes[index];
    if (!isSameAsLastPrefix) {
      this.#lastPrefixBytes = copyBytes(key.subarray(0, length));
      this.#lastPrefixName = length === 0 ? NO_NAME : keyText(this.#lastPrefixBytes);
    }
    return this.#lastPrefixName;
  }
}
