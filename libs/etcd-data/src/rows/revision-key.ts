import { readUint64, writeUint64 } from "@quorate/base";

/** The position of a change in etcd's history: the main revision, and the number of the change within it. */
export interface EtcdRevision {
  readonly main: number;
  readonly sub: number;
  readonly isTombstone: boolean;
}

const REVISION_KEY_BYTES = 17;
const SEPARATOR = 0x5f; // "_"
const TOMBSTONE_SUFFIX = 0x74; // "t"

/**
 * Encodes a revision as a key of etcd's bucket `key`: main revision (8 bytes, big endian), "_", sub revision
 * (8 bytes). The key of a delete ends with an additional "t".
 */
export function revisionKey({ main, sub, isTombstone }: EtcdRevision): Uint8Array {
  const key = new Uint8Array(REVISION_KEY_BYTES + (isTombstone ? 1 : 0));
  writeUint64(key, 0, main);
  key[8] = SEPARATOR;
  writeUint64(key, 9, sub);
  if (isTombstone) key[REVISION_KEY_BYTES] = TOMBSTONE_SUFFIX;
  return key;
}

/** Decodes a key of the bucket `key`. Returns `undefined` if it has another format. */
export function parseRevisionKey(key: Uint8Array): EtcdRevision | undefined {
  const isTombstone = key.length === REVISION_KEY_BYTES + 1 && key[REVISION_KEY_BYTES] === TOMBSTONE_SUFFIX;
  if ((key.length !== REVISION_KEY_BYTES && !isTombstone) || key[8] !== SEPARATOR) return undefined;
  const main = readUint64(key, 0);
  const sub = readUint64(key, 9);
  return Number.isSafeInteger(main) && Number.isSafeInteger(sub) ? { main, sub, isTombstone } : undefined;
}
