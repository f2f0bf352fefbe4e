import { createHash } from "node:crypto";
import { keyText } from "@quorate/inspection";

/** Bytes of a key that an entry holds. A longer key is cut there, and its length and hash stand beside it. */
export const KEY_BYTES_MAX = 1024;

/** A key, or the end of a range, in an entry. */
export interface KeyText {
  /** As {@link keyText} spells it. */
  readonly text: string;
  /** Set if the key was cut. */
  readonly cut?: { readonly bytes: number; readonly sha256: string };
}

/** Returns the text of a key, cut after {@link KEY_BYTES_MAX}. */
export function keyTextOf(key: Uint8Array): KeyText {
  if (key.length <= KEY_BYTES_MAX) return { text: keyText(key) };
  return {
    text: keyText(key.subarray(0, KEY_BYTES_MAX)),
    cut: { bytes: key.length, sha256: createHash("sha256").update(key).digest("hex") },
  };
}
