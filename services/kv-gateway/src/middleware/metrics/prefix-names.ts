import { copyBytes, EMPTY_BYTES } from "@quorate/base";
import { keyText } from "@quorate/inspection";
import { prefixLength } from "../../routing/key-prefixes";

/** The placeholder for a missing prefix or user. */
export const NO_NAME = "(none)";

/** Names the prefixes of keys: with depth 2, `/registry/pods/` for `/registry/pods/default/web`. */
export class PrefixNames {
  /** The last prefix is cached, because a comparison costs less than a new string. */
  #bytes = EMPTY_BYTES;
  #name = NO_NAME;

  constructor(private readonly depth: number) {}

  nameOf(key: Uint8Array): string {
    const length = prefixLength(key, this.depth);
    let isSame = length === this.#bytes.length;
    for (let index = 0; isSame && index < length; index += 1) isSame = key[index] === this.#bytes[index];
    if (!isSame) {
      this.#bytes = copyBytes(key.subarray(0, length));
      this.#name = length === 0 ? NO_NAME : keyText(this.#bytes);
    }
    return this.#name;
  }
}
