/**
 * The text of the stale marker. Quorate writes the marker into etcd's database file when it takes over from
 * etcd. That file lacks every later write. Runbooks suggest using the file as a backup, so the marker warns
 * that it is outdated.
 *
 * The marker must be part of every copy of the file, and survive etcd's own `etcdutl snapshot restore`. etcd
 * must also still be able to start from the file, for a rollback. So no page that etcd uses is changed: the
 * marker lies at least a mebibyte after the last used page. That gap is enough, because a restore copies the
 * whole file and adds only a few pages. The unused remainder of a meta page can't hold the marker, because
 * every commit clears that remainder.
 *
 * If etcd runs on the file again, the marker stays until etcd needs the space. To detect such a run, the
 * marker includes the bbolt transaction and the revision at which it was written.
 */
import { equalBytes, readUint64, utf8, writeUint64 } from "@quorate/base";
import type { DatabaseReader } from "../bbolt/database-reader";
import type { ReadAt } from "../file/read-at";
import { EtcdHistory, readEtcdRevisions } from "../rows/etcd-rows";

const MARKER_TEXT = utf8("Quorate has taken over this database. It lacks all writes since.");
const MEBIBYTE = 1024 * 1024;
/**
 * The size of the stale marker. It is a multiple of 512, so that the marked file isn't mistaken for a
 * snapshot. A snapshot is recognized by its size: a multiple of 512, plus 32 bytes of SHA-256 digest.
 */
const MARKER_BYTES = 4096;

/**
 * How a database with a stale marker relates to the etcd database file that Quorate took over.
 *
 * - "left-behind": the database is that file, or a copy of that file.
 * - "same-keys": an etcd program has opened the file since, for example to restore it, but no key has
 *   changed.
 */
export type Staleness = "left-behind" | "same-keys";

/**
 * Creates the marker that flags this etcd database as outdated after Quorate's takeover. Returns the marker's
 * bytes and the file offset at which to write them.
 */
export function createStaleMarker(reader: DatabaseReader): {
  readonly offset: number;
  readonly bytes: Uint8Array;
} {
  const bytes = new Uint8Array(MARKER_BYTES);
  bytes.set(MARKER_TEXT);
  writeUint64(bytes, MARKER_TEXT.length, reader.meta.transaction);
  writeUint64(bytes, MARKER_TEXT.length + 8, readEtcdRevisions(reader).revision);
  return { offset: firstFreeOffset(reader) + MEBIBYTE, bytes };
}

/**
 * Checks whether an etcd database is outdated because Quorate has taken over from etcd. That is so if the
 * file has a stale marker, and etcd hasn't changed any key since the marker was written.
 *
 * @returns `undefined` if there is no marker, or if etcd has changed keys since.
 * @throws {CorruptDatabaseError}
 */
export function detectStaleness(reader: DatabaseReader, readAt: ReadAt): Staleness | undefined {
  // The higher offset is tried first, because the lower one may have the marker of an earlier takeover.
  const marker = [MEBIBYTE, 0]
    .map((gap) => readAt(firstFreeOffset(reader) + gap, MARKER_TEXT.length + 16))
    .find(
      (bytes) =>
        bytes.length === MARKER_TEXT.length + 16 &&
        equalBytes(bytes.subarray(0, MARKER_TEXT.length), MARKER_TEXT),
    );
  if (marker === undefined) return undefined;
  if (readUint64(marker, MARKER_TEXT.length) === reader.meta.transaction) return "left-behind";
  const laterChanges = new EtcdHistory(reader).changes(readUint64(marker, MARKER_TEXT.length + 8) + 1);
  // Changes with an empty key are ignored, because etcd's `--bump-revision` adds such a change.
  return laterChanges.some(({ stored }) => stored.key.length > 0) ? undefined : "same-keys";
}

function firstFreeOffset({ meta: { highWater, pageBytes } }: DatabaseReader): number {
  return Math.ceil((highWater * pageBytes) / MEBIBYTE) * MEBIBYTE;
}
