import { binaryString, crc32c } from "@quorate/base";
import type { DatabaseReader } from "../bbolt/database-reader";
import { EtcdHistory, readEtcdRevisions, type EtcdChange } from "../rows/etcd-rows";
import { EtcdBucket } from "../rows/etcd-schema";

/** What `etcdutl hashkv` prints. */
export interface FileHash {
  readonly hash: number;
  readonly hashRevision: number;
  /** The compact revision, or -1 if there was no compaction. */
  readonly compactRevision: number;
}

/**
 * Computes the HashKV that an etcd with this database would return. The hash covers the changes after the
 * compact revision, and those earlier changes that are still current at the hashed revision. The names of all
 * keys are kept in memory.
 *
 * @param requestedRevision The revision to hash. 0 means the newest revision.
 * @throws {CorruptDatabaseError | DecodeError}
 */
export function fileHash(
  reader: DatabaseReader,
  requestedRevision: number,
): FileHash | "compacted" | "future" {
  const { revision, compactRevision } = readEtcdRevisions(reader);
  const newestRevision = Math.max(revision, 1);
  const hashRevision = requestedRevision || newestRevision;
  if (hashRevision < compactRevision) return "compacted";
  if (hashRevision > newestRevision) return "future";
  const modRevisionByKey = new Map<string, number>();
  for (const { stored, main, isTombstone } of changesUpTo(reader, hashRevision)) {
    if (isTombstone) modRevisionByKey.delete(binaryString(stored.key));
    else modRevisionByKey.set(binaryString(stored.key), main);
  }
  let hash = crc32c(EtcdBucket.KEY);
  for (const { stored, main, isTombstone, row } of changesUpTo(reader, hashRevision)) {
    // As in etcd, there is a special case: if no key exists at the hashed revision, all puts that compaction
    // has left are hashed.
    const isRetained =
      !isTombstone &&
      (modRevisionByKey.size === 0 || modRevisionByKey.get(binaryString(stored.key)) === main);
    if (main > compactRevision || isRetained) hash = crc32c(row.value, crc32c(row.key, hash));
  }
  return { hash, hashRevision, compactRevision };
}

function* changesUpTo(reader: DatabaseReader, revision: number): Generator<EtcdChange> {
  for (const change of new EtcdHistory(reader).changes()) {
    if (change.main > revision) return;
    yield change;
  }
}
