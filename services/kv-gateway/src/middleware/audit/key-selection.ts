import { createHash } from "node:crypto";
import { afterPrefix, binaryString, binaryStringToBytes } from "@quorate/base";
import { parseKeyText } from "@quorate/inspection";
import type { AuditedKey } from "./audit-entry";

/** The range of keys that a filter selects. The bounds are binary strings, which sort like their bytes. */
export interface KeySelection {
  readonly start: string;
  /** The exclusive end of the selection, or `undefined` if it has no upper bound. */
  readonly end: string | undefined;
  /**
   * The key's SHA-256 hash, set only if a single key is selected. An audit entry stores only the beginning
   * and the hash of a long key, so such a key is matched by its hash.
   */
  readonly sha256?: string;
}

/** etcd's special `range_end`, which means that the range has no upper bound. */
const UNBOUNDED_RANGE_END = "\0";

export function selectKey(key: Uint8Array): KeySelection {
  const start = binaryString(key);
  return { start, end: `${start}\0`, sha256: createHash("sha256").update(key).digest("hex") };
}

export function selectPrefix(prefix: Uint8Array): KeySelection {
  const start = binaryString(prefix);
  return { start, end: prefixEnd(start) };
}

/** True if the audited key is in the selection, or the audited range overlaps the selection. */
export function isSelected(audited: AuditedKey, { start, end, sha256 }: KeySelection): boolean {
  const auditedStart = binaryString(parseKeyText(audited.key));
  if (audited.end === undefined && audited.keySha256 !== undefined && sha256 !== undefined)
    return audited.keySha256 === sha256;
  const auditedEnd = auditedRangeEnd(audited, auditedStart);
  return (end === undefined || auditedStart < end) && (auditedEnd === undefined || start < auditedEnd);
}

/**
 * Returns the exclusive end of the key range in an audit entry. A truncated key or range end is treated as a
 * prefix. So a search may match an entry by mistake, but never misses an entry.
 */
function auditedRangeEnd({ end, keySha256, endSha256 }: AuditedKey, rangeStart: string): string | undefined {
  if (end === undefined) return keySha256 === undefined ? `${rangeStart}\0` : prefixEnd(rangeStart);
  const rangeEnd = binaryString(parseKeyText(end));
  if (rangeEnd === UNBOUNDED_RANGE_END) return undefined;
  return endSha256 === undefined ? rangeEnd : prefixEnd(rangeEnd);
}

/**
 * Returns the smallest binary string that is greater than all strings with this prefix, or `undefined` if
 * there is none.
 */
function prefixEnd(prefix: string): string | undefined {
  const endBytes = afterPrefix(binaryStringToBytes(prefix));
  return endBytes && binaryString(endBytes);
}
