import { copyOf } from "@quorate/base";
import { EtcdBucket } from "./etcd-schema";
import type { DatabaseReader } from "../bbolt/database-reader";
import type { EtcdAuthRows } from "@quorate/wire";

/** Reads the users and roles of an etcd database. @throws {DamagedDatabaseError} */
export function etcdAuthRows(reader: DatabaseReader): EtcdAuthRows {
  const rowsOf = (bucket: Uint8Array): EtcdAuthRows["auth"] =>
    [...(reader.bucket(bucket)?.rows() ?? [])].map(({ key, value }) => ({
      key: copyOf(key),
      value: copyOf(value),
    }));
  return {
    auth: rowsOf(EtcdBucket.AUTH),
    users: rowsOf(EtcdBucket.AUTH_USERS),
    roles: rowsOf(EtcdBucket.AUTH_ROLES),
  };
}
