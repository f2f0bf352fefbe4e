import { binaryString, compareBytes, EMPTY_BYTES, equalBytes } from "@quorate/base";
import type { DatabaseReader, Row } from "../bbolt/database-reader";
import { DatabaseWriter, type DatabaseWriterDependencies } from "../bbolt/database-writer";
import { encodeUint64BigEndian, encodeConfState, memberRows } from "../rows/cluster-rows";
import { readEtcdRevisions } from "../rows/etcd-rows";
import { EtcdBucket, EtcdMeta } from "../rows/etcd-schema";
import { revisionKey } from "../rows/revision-key";
import { restoredPosition, type RestoredCluster } from "./first-log";

export interface RestoreRequest extends RestoredCluster {
  /**
   * The amount by which the restore raises the revision, like etcd's `--bump-revision`. All history before
   * the new revision then counts as compacted. With 0, the revision and the history stay unchanged.
   */
  readonly revisionBump: number;
}

/**
 * Writes the database of a restored member: a copy of the snapshot's database, with the membership and the
 * Raft position of the new cluster.
 *
 * @throws {CorruptDatabaseError}
 */
export function writeRestoredDatabase(
  reader: DatabaseReader,
  request: RestoreRequest,
  outputFile: DatabaseWriterDependencies,
): void {
  const { KEY, META, MEMBERS, MEMBERS_REMOVED } = EtcdBucket;
  const writer = new DatabaseWriter(outputFile);
  const writeBucket = (name: Uint8Array, ...rowGroups: readonly Iterable<Row>[]): void => {
    writer.beginBucket(name);
    for (const rows of rowGroups) for (const { key, value } of rows) writer.put(key, value);
  };
  const bumpedRevision = readEtcdRevisions(reader).revision + request.revisionBump;
  const bumpedRevisionKeys =
    request.revisionBump > 0 ? [revisionKey({ main: bumpedRevision, sub: 0, isTombstone: false })] : [];
  const { index, term } = restoredPosition(request);
  const metaRows = [
    ...reader.readAllRows(META),
    { key: EtcdMeta.CONSISTENT_INDEX, value: encodeUint64BigEndian(index) },
    { key: EtcdMeta.TERM, value: encodeUint64BigEndian(term) },
    { key: EtcdMeta.CONF_STATE, value: encodeConfState(request.members.map(({ id }) => id)) },
    ...bumpedRevisionKeys.map((value) => ({ key: EtcdMeta.SCHEDULED_COMPACTION, value })),
  ];
  writeBucket(META, keepLastRowPerKey(metaRows));
  writeBucket(
    KEY,
    reader.bucket(KEY)!.rows(),
    bumpedRevisionKeys.map((key) => ({ key, value: EMPTY_BYTES })),
  );
  writeBucket(MEMBERS, memberRows(request.members));
  writeBucket(MEMBERS_REMOVED);
  for (const name of reader.bucketNames())
    if (![KEY, META, MEMBERS, MEMBERS_REMOVED].some((writtenBucket) => equalBytes(writtenBucket, name)))
      writeBucket(name, reader.bucket(name)!.rows());
  writer.end();
}

function keepLastRowPerKey(rows: readonly Row[]): Row[] {
  const byKey = new Map(rows.map((row) => [binaryString(row.key), row]));
  return [...byKey.values()].sort((a, b) => compareBytes(a.key, b.key));
}
