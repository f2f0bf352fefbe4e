import { createHash } from "node:crypto";
import { keyText } from "@quorate/inspection";

/**
 * The maximum number of bytes of a key in an audit entry. A longer key is truncated, and its length and hash
 * are added.
 */
export const KEY_BYTES_MAX = 1024;

/** A key or a range end, as it is written in an audit entry. */
export interface KeyText {
  /** The key, formatted by {@link keyText}. */
  readonly text: string;
  /** The full length and hash, if the key was truncated. */
  readonly truncated?: { readonly bytes: number; readonly sha256: string };
}

/** Formats a key for an entry, truncated after {@link KEY_BYTES_MAX}. */
export function formatAuditedKey(key: Uint8Array): KeyText {
  if (key.length <= KEY_BYTES_MAX) return { text: keyText(key) };
  return {
    text: keyText(key.subarray(0, KEY_BYTES_MAX)),
    truncated: { bytes: key.length, sha256: createHash("sha256").update(key).digest("hex") },
  };
}
