import { copyOf } from "@quorate/base";
import { EtcdBucket } from "./etcd-schema";
import type { DatabaseReader } from "../bbolt/database-reader";
import { type EtcdAuthRows, decodeMessage, mvccpb } from "@quorate/wire";
import { type EtcdLease, decodeLeaseRow } from "./lease-row";
import { type EtcdRevision, revisionOfKey } from "./revision-key";
import { DamagedDatabaseError } from "../file/errors";

/** Reads the users and roles of an etcd database. @throws {DamagedDatabaseError} */
export function etcdAuthRows(reader: DatabaseReader): EtcdAuthRows {
  const rowsOf = (bucket: Uint8Array): EtcdAuthRows["auth"] =>
    reader.rowsOf(bucket).map(({ key, value }) => ({ key: copyOf(key), value: copyOf(value) }));
  return {
    auth: rowsOf(EtcdBucket.AUTH),
    users: rowsOf(EtcdBucket.AUTH_USERS),
    roles: rowsOf(EtcdBucket.AUTH_ROLES),
  };
}

export function etcdLeases(reader: DatabaseReader): EtcdLease[] {
  return reader.rowsOf(EtcdBucket.LEASE).map(({ value }) => decodeLeaseRow(value));
}

/** Reads the history of an etcd database, by revision. @throws {DamagedDatabaseError | DecodeError} */
export function* etcdChanges(
  reader: DatabaseReader,
): Generator<EtcdRevision & { readonly stored: mvccpb.KeyValue }> {
  const history = reader.bucket(EtcdBucket.KEY);
  if (history === undefined)
    throw new DamagedDatabaseError("bucket key", "it is missing, so this is not an etcd database");
  for (const { key, value } of history.rows()) {
    const revision = revisionOfKey(key);
    if (revision === undefined)
      throw new DamagedDatabaseError("bucket key", "one of its keys is not a revision");
    yield { ...revision, stored: decodeMessage("KeyValue", mvccpb.KeyValue, value) };
  }
}
