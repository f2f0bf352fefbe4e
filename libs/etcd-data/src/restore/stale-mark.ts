/**
 * The mark in a database of etcd that Quorate has taken over. Such a file lacks every write since, but runbooks offer it as a backup.
 *
 * The mark must go with every copy, and survive etcd's own `etcdutl snapshot restore`. And etcd must still be able to go on from the file, for
 * the way back. So no page that etcd uses is changed: the mark lies at least a mebibyte behind the last one. A restore copies the whole
 * file and adds only a few pages. The unused rest of a meta page would not do, because every commit clears it.
 *
 * An etcd that goes on from the file leaves the mark there until it needs the room. So the mark names the state that it is about.
 */
import { equalBytes, readUint64, utf8, writeUint64 } from "@quorate/base";
import type { DatabaseReader } from "../bbolt/database-reader";
import type { ReadAt } from "../file/read-at";
import { EtcdHistory, revisionsOf } from "../rows/etcd-rows";

const TEXT = utf8("Quorate has taken over this database. It lacks all writes since.");
const MEBIBYTE = 1024 * 1024;
/** A file that grows by the mark must not get the size of a snapshot with its digest. */
const MARK_BYTES = 4096;

/**
 * - "left-behind": it is the marked file, or a copy of it.
 * - "same-keys": a program of etcd has opened it since, and no key has changed. A restore does that.
 */
export type Staleness = "left-behind" | "same-keys";

/** Returns what to write where. */
export function staleMarkFor(reader: DatabaseReader): {
  readonly offset: number;
  readonly bytes: Uint8Array;
} {
  const bytes = new Uint8Array(MARK_BYTES);
  bytes.set(TEXT);
  writeUint64(bytes, TEXT.length, reader.meta.transaction);
  writeUint64(bytes, TEXT.length + 8, revisionsOf(reader).revision);
  return { offset: firstFreeOffset(reader) + MEBIBYTE, bytes };
}

/** @returns `undefined` if there is no mark, or if etcd has changed keys since. @throws {DamagedDatabaseError} */
export function stalenessOf(reader: DatabaseReader, readAt: ReadAt): Staleness | undefined {
  // The later place comes first. The earlier one may have the mark of a former takeover.
  const mark = [MEBIBYTE, 0]
    .map((gap) => readAt(firstFreeOffset(reader) + gap, TEXT.length + 16))
    .find((bytes) => bytes.length === TEXT.length + 16 && equalBytes(bytes.subarray(0, TEXT.length), TEXT));
  if (mark === undefined) return undefined;
  if (readUint64(mark, TEXT.length) === reader.meta.transaction) return "left-behind";
  const later = new EtcdHistory(reader).changes(readUint64(mark, TEXT.length + 8) + 1);
  // `--bump-revision` adds a revision without a key.
  return later.some(({ stored }) => stored.key.length > 0) ? undefined : "same-keys";
}

function firstFreeOffset({ meta: { highWater, pageBytes } }: DatabaseReader): number {
  return Math.ceil((highWater * pageBytes) / MEBIBYTE) * MEBIBYTE;
}
