import { binaryString, copyBytes, equalBytes, decodeUtf8 } from "@quorate/base";
import { decodeMessage, mvccpb } from "@quorate/protocol";
import { EtcdBucket, EtcdMeta, QUOTA_BUCKET } from "./etcd-schema";
import type { BucketReader, DatabaseReader, Row } from "../bbolt/database-reader";
import type { QuotaDefinition } from "@quorate/state-machine";
import { type EtcdAuthRows, decodeQuotaCommand } from "@quorate/wire";
import { type EtcdLease, decodeLeaseRow } from "./lease-row";
import { type EtcdRevision, revisionKey, parseRevisionKey } from "./revision-key";
import { CorruptDatabaseError } from "../file/errors";

/**
 * Reads the users and roles of an etcd database.
 *
 * @throws {CorruptDatabaseError}
 */
export function etcdAuthRows(reader: DatabaseReader): EtcdAuthRows {
  const copyRows = (bucket: Uint8Array): EtcdAuthRows["auth"] =>
    reader.readAllRows(bucket).map(({ key, value }) => ({ key: copyBytes(key), value: copyBytes(value) }));
  return {
    auth: copyRows(EtcdBucket.AUTH),
    users: copyRows(EtcdBucket.AUTH_USERS),
    roles: copyRows(EtcdBucket.AUTH_ROLES),
  };
}

/**
 * Reads the quotas of a snapshot that Quorate has written.
 *
 * @throws {CorruptDatabaseError | DecodeError}
 */
export function readSnapshotQuotas(reader: DatabaseReader): QuotaDefinition[] {
  return reader.readAllRows(QUOTA_BUCKET).flatMap(({ value }) => {
    const command = decodeQuotaCommand(copyBytes(value));
    return command.action === "set" ? [command] : [];
  });
}

export function readEtcdLeases(reader: DatabaseReader): EtcdLease[] {
  return reader.readAllRows(EtcdBucket.LEASE).map(({ value }) => decodeLeaseRow(value));
}

/**
 * Returns the member ids in an etcd database, in hexadecimal. The database doesn't store the cluster id.
 *
 * @throws {CorruptDatabaseError}
 */
export function etcdMemberIds(reader: DatabaseReader): string[] {
  return reader.readAllRows(EtcdBucket.MEMBERS).map(({ key }) => decodeUtf8(key));
}

/**
 * Reads the history of an etcd database, by revision.
 *
 * @throws {CorruptDatabaseError | DecodeError}
 */
export function etcdChanges(reader: DatabaseReader): Generator<EtcdChange> {
  return new EtcdHistory(reader).changes();
}

/**
 * Reads the current revision and the compact revision. The compact revision is -1 if there was no compaction.
 *
 * @throws {CorruptDatabaseError} This is not a database of etcd.
 */
export function readEtcdRevisions(reader: DatabaseReader): {
  readonly revision: number;
  readonly compactRevision: number;
} {
  const row = reader
    .readAllRows(EtcdBucket.META)
    .find(({ key }) => equalBytes(key, EtcdMeta.SCHEDULED_COMPACTION));
  const compactRevision = (row && parseRevisionKey(row.value)?.main) ?? -1;
  // The compact revision can be above the last stored change, because a compaction may have deleted that
  // change.
  return { revision: Math.max(new EtcdHistory(reader).lastRevision(), compactRevision), compactRevision };
}

/** A put or delete in etcd's history: one row of the bucket `key`. */
export interface EtcdChange extends EtcdRevision {
  /** The key-value that the row stores. */
  readonly stored: mvccpb.KeyValue;
  /** The raw bbolt row, over which etcd computes its HashKV. */
  readonly row: Row;
}

/** The changes of keys in an etcd database. All methods throw {@link CorruptDatabaseError}. */
export class EtcdHistory {
  readonly #bucket: BucketReader;

  constructor(reader: DatabaseReader) {
    const bucket = reader.bucket(EtcdBucket.KEY);
    if (bucket === undefined)
      throw new CorruptDatabaseError("bucket key", "it is missing, so this is not an etcd database");
    this.#bucket = bucket;
  }

  /**
   * Yields the changes in revision order, from (`mainRevision`, `subRevision`) on.
   *
   * @throws {DecodeError}
   */
  *changes(mainRevision = 0, subRevision = 0): Generator<EtcdChange> {
    const startKey =
      mainRevision === 0 && subRevision === 0
        ? undefined
        : revisionKey({ main: mainRevision, sub: subRevision, isTombstone: false });
    for (const row of this.#bucket.rows(startKey)) {
      const { main, sub, isTombstone } = parseRevisionOrThrow(row.key);
      yield { main, sub, isTombstone, row, stored: decodeMessage("KeyValue", mvccpb.KeyValue, row.value) };
    }
  }

  /**
   * Yields the selected key-values as they were at a revision, in key order. All selected keys are held in
   * memory, but only one value at a time.
   *
   * @param revision A revision that is not compacted.
   */
  *keysAt(revision: number, isSelected: (key: Uint8Array) => boolean): Generator<mvccpb.KeyValue> {
    const lastPutRevisionByKey = new Map<string, { readonly main: number; readonly sub: number }>();
    for (const { main, sub, isTombstone, stored } of this.changes()) {
      if (main > revision) break;
      if (!isSelected(stored.key)) continue;
      if (isTombstone) lastPutRevisionByKey.delete(binaryString(stored.key));
      else lastPutRevisionByKey.set(binaryString(stored.key), { main, sub });
    }
    for (const key of [...lastPutRevisionByKey.keys()].sort()) {
      const { main, sub } = lastPutRevisionByKey.get(key)!;
      const [put] = this.changes(main, sub);
      yield put!.stored;
    }
  }

  /** Returns the revision of the last change, or 0 if there is none. */
  lastRevision(): number {
    const key = this.#bucket.lastKey();
    return key === undefined ? 0 : parseRevisionOrThrow(key).main;
  }

  /** Estimates the fraction of the history that comes before a revision, from 0 to 1. */
  fractionBefore(revision: number): number {
    return this.#bucket.fractionBefore(revisionKey({ main: revision, sub: 0, isTombstone: false }));
  }
}

function parseRevisionOrThrow(key: Uint8Array): EtcdRevision {
  const revision = parseRevisionKey(key);
  if (revision === undefined)
    throw new CorruptDatabaseError("bucket key", "one of its keys is not a revision");
  return revision;
}
