import { crc32c } from "@quorate/base";
import type { DatabaseReader } from "../bbolt/database-reader";
import { EtcdHistory } from "../rows/etcd-rows";

/** What `etcdutl snapshot status` of etcd 3.5 prints. */
export interface SnapshotStatus {
  /** CRC-32C of the names of all buckets and their rows. */
  readonly hash: number;
  readonly revision: number;
  /** The number of rows in all buckets, so each version of a key counts. */
  readonly totalKey: number;
  /** The size of the database's used pages, in bytes. */
  readonly totalSize: number;
}

/**
 * Computes the output of `etcdutl snapshot status`. This reads the whole database.
 *
 * @throws {CorruptDatabaseError}
 */
export function snapshotStatus(reader: DatabaseReader): SnapshotStatus {
  const revision = new EtcdHistory(reader).lastRevision();
  let hash = 0;
  let totalKey = 0;
  for (const name of reader.bucketNames()) {
    hash = crc32c(name, hash);
    for (const { key, value } of reader.bucket(name)!.rows()) {
      hash = crc32c(value, crc32c(key, hash));
      totalKey += 1;
    }
  }
  return { hash, revision, totalKey, totalSize: reader.meta.highWater * reader.meta.pageBytes };
}
