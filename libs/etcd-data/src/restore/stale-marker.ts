/**
 * The stale marker: a text that is written into an etcd database when Quorate takes it over. Such a file
 * lacks every later write, but runbooks suggest it as a backup.
 *
 * The marker must be part of every copy, and survive etcd's own `etcdutl snapshot restore`. And etcd must
 * still be able to start from the file, for a rollback. So no page that etcd uses is changed: the marker lies
 * at least a mebibyte after the last one. A restore copies the whole file and adds only a few pages. The
 * unused remainder of a meta page would not do, because every commit clears it.
 *
 * An etcd that runs on the file again leaves the marker there until it needs the space. So the marker
 * includes the transaction and the revision at which it was written.
 */
import { equalBytes, readUint64, utf8, writeUint64 } from "@quorate/base";
import type { DatabaseReader } from "../bbolt/database-reader";
import type { ReadAt } from "../file/read-at";
import { EtcdHistory, readEtcdRevisions } from "../rows/etcd-rows";

const MARKER_TEXT = utf8("Quorate has taken over this database. It lacks all writes since.");
const MEBIBYTE = 1024 * 1024;
/**
 * The size of the marker. It is a multiple of 512, because otherwise the file's size could look like that of
 * a snapshot with a digest.
 */
const MARKER_BYTES = 4096;

/**
 * How a database with a stale marker relates to the file that Quorate took over.
 *
 * - "left-behind": it is that file, or a copy of it.
 * - "same-keys": an etcd program has opened it since, but no key has changed. A restore does that.
 */
export type Staleness = "left-behind" | "same-keys";

/** Returns the stale marker for this database, and the file offset at which to write it. */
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
 * Checks whether the database has a stale marker that still applies.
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
  // `--bump-revision` adds a revision without a key.
  return laterChanges.some(({ stored }) => stored.key.length > 0) ? undefined : "same-keys";
}

function firstFreeOffset({ meta: { highWater, pageBytes } }: DatabaseReader): number {
  return Math.ceil((highWater * pageBytes) / MEBIBYTE) * MEBIBYTE;
}
