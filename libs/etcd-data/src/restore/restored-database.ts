import { binaryString, compareBytes, EMPTY_BYTES, equalBytes } from "@quorate/base";
import type { DatabaseReader, Row } from "../bbolt/database-reader";
import { DatabaseWriter, type DatabaseWriterDependencies } from "../bbolt/database-writer";
import { bigEndian, encodeConfState, memberRows } from "../rows/cluster-rows";
import { readEtcdRevisions } from "../rows/etcd-rows";
import { EtcdBucket, EtcdMeta } from "../rows/etcd-schema";
import { revisionKey } from "../rows/revision-key";
import { restoredPosition, type RestoredCluster } from "./first-log";

export interface RestoreRequest extends RestoredCluster {
  /**
   * The amount that is added to the revision. All history before the new revision then counts as compacted. 0
   * changes neither.
   */
  readonly revisionBump: number;
}

/**
 * Copies the database of a snapshot, with the members and the position of the new cluster.
 *
 * @throws {CorruptDatabaseError}
 */
export function writeRestoredDatabase(
  reader: DatabaseReader,
  request: RestoreRequest,
  file: DatabaseWriterDependencies,
): void {
  const { KEY, META, MEMBERS, MEMBERS_REMOVED } = EtcdBucket;
  const writer = new DatabaseWriter(file);
  const write = (name: Uint8Array, ...parts: readonly Iterable<Row>[]): void => {
    writer.beginBucket(name);
    for (const rows of parts) for (const { key, value } of rows) writer.put(key, value);
  };
  const main = readEtcdRevisions(reader).revision + request.revisionBump;
  const bumpedRevisionKeys =
    request.revisionBump > 0 ? [revisionKey({ main, sub: 0, isTombstone: false })] : [];
  const { index, term } = restoredPosition(request);
  const meta = [
    ...reader.readAllRows(META),
    { key: EtcdMeta.CONSISTENT_INDEX, value: bigEndian(index) },
    { key: EtcdMeta.TERM, value: bigEndian(term) },
    { key: EtcdMeta.CONF_STATE, value: encodeConfState(request.members.map(({ id }) => id)) },
    ...bumpedRevisionKeys.map((value) => ({ key: EtcdMeta.SCHEDULED_COMPACTION, value })),
  ];
  write(META, lastOfEachKey(meta));
  write(
    KEY,
    reader.bucket(KEY)!.rows(),
    bumpedRevisionKeys.map((key) => ({ key, value: EMPTY_BYTES })),
  );
  write(MEMBERS, memberRows(request.members));
  write(MEMBERS_REMOVED);
  for (const name of reader.bucketNames())
    if (![KEY, META, MEMBERS, MEMBERS_REMOVED].some((written) => equalBytes(written, name)))
      write(name, reader.bucket(name)!.rows());
  writer.end();
}

function lastOfEachKey(rows: readonly Row[]): Row[] {
  const byKey = new Map(rows.map((row) => [binaryString(row.key), row]));
  return [...byKey.values()].sort((a, b) => compareBytes(a.key, b.key));
}
