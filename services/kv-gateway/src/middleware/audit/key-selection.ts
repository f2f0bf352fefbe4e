import { createHash } from "node:crypto";
import { afterPrefix, binaryString, binaryStringToBytes } from "@quorate/base";
import { parseKeyText } from "@quorate/inspection";
import type { AuditedKey } from "./audit-entry";

/** The range of keys that a filter selects. The bounds are binary strings, which sort like their bytes. */
export interface KeySelection {
  readonly start: string;
  /** The first key after the selection; `undefined`: it has no end. */
  readonly end: string | undefined;
  /** Set for a single key: its hash, with which it is found although an entry holds only its beginning. */
  readonly sha256?: string;
}

/** In etcd, this end of a range stands for "all keys from the first one on". */
const NO_END = "\0";

export function selectKey(key: Uint8Array): KeySelection {
  const start = binaryString(key);
  return { start, end: `${start}\0`, sha256: createHash("sha256").update(key).digest("hex") };
}

export function selectPrefix(prefix: Uint8Array): KeySelection {
  const start = binaryString(prefix);
  return { start, end: prefixEnd(start) };
}

/** True if the request named one of the selected keys, or a range with one of them. */
export function isSelected(audited: AuditedKey, { start, end, sha256 }: KeySelection): boolean {
  const from = binaryString(parseKeyText(audited.key));
  if (audited.end === undefined && audited.keySha256 !== undefined && sha256 !== undefined)
    return audited.keySha256 === sha256;
  const to = endOf(audited, from);
  return (end === undefined || from < end) && (to === undefined || start < to);
}

/**
 * Returns the exclusive end of an entry's range. A truncated key or end stands for all keys with that prefix,
 * so a selection may include an entry too many, but misses none.
 */
function endOf({ end, keySha256, endSha256 }: AuditedKey, from: string): string | undefined {
  if (end === undefined) return keySha256 === undefined ? `${from}\0` : prefixEnd(from);
  const to = binaryString(parseKeyText(end));
  if (to === NO_END) return undefined;
  return endSha256 === undefined ? to : prefixEnd(to);
}

/** Returns the first binary string after all that begin with `prefix`; `undefined` if there is none. */
function prefixEnd(prefix: string): string | undefined {
  const after = afterPrefix(binaryStringToBytes(prefix));
  return after && binaryString(after);
}
