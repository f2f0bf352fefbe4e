import { binaryString } from "@quorate/base";
import {
  DamagedDatabaseError,
  decodeLeaseRow,
  EtcdBucket,
  revisionOfKey,
  type DatabaseReader,
  type EtcdLease,
  etcdAuthRows,
} from "@quorate/etcd-data";
import { decodeEtcdAuth, decodeMessage, mvccpb, signedId } from "@quorate/wire";
import type { ExportedUsers } from "../export/export-format";
import type { CurrentKey, ImportSource } from "./import-source";

/**
 * Reads the newest revision of an etcd database. The database has the changes in the order of revisions, so they are read twice:
 * first to find the last change of each key. That takes memory for every key, but not for the values.
 */
export class EtcdContents implements ImportSource {
  /** The newest revision in the database. */
  readonly revision: number;
  readonly leases: readonly EtcdLease[];
  readonly users: ExportedUsers | undefined;
  /** Index of the last change of each existing key. */
  readonly #last = new Map<string, number>();

  /** @throws {DamagedDatabaseError} */
  constructor(private readonly reader: DatabaseReader) {
    if (reader.bucket(EtcdBucket.KEY) === undefined)
      throw new DamagedDatabaseError("bucket key", "it is missing, so this is not an etcd database");
    let revision = 0;
    for (const { at, main, isTombstone, change } of this.#changes()) {
      const key = binaryString(change.key);
      if (isTombstone) this.#last.delete(key);
      else this.#last.set(key, at);
      revision = main;
    }
    this.revision = revision;
    this.leases = [...(reader.bucket(EtcdBucket.LEASE)?.rows() ?? [])].map(({ value }) =>
      decodeLeaseRow(value),
    );
    this.users = usersIn(reader);
  }

  get keyCount(): number {
    return this.#last.size;
  }

  /** Returns the existing keys in the order of their last changes. @throws {DamagedDatabaseError} */
  *keys(): Generator<CurrentKey> {
    const leases = new Set(this.leases.map(({ id }) => id));
    for (const { at, isTombstone, change } of this.#changes()) {
      if (isTombstone || this.#last.get(binaryString(change.key)) !== at) continue;
      const lease = signedId(change.lease);
      // An attachment to an unknown lease is dropped, as in etcd.
      yield { key: change.key, value: change.value, lease: leases.has(lease) ? lease : 0n };
    }
  }

  *#changes(): Generator<{
    readonly at: number;
    readonly main: number;
    readonly isTombstone: boolean;
    readonly change: mvccpb.KeyValue;
  }> {
    let at = 0;
    for (const row of this.reader.bucket(EtcdBucket.KEY)!.rows()) {
      const revision = revisionOfKey(row.key);
      if (revision === undefined)
        throw new DamagedDatabaseError("bucket key", "one of its keys is not a revision");
      const change = decodeMessage("KeyValue", mvccpb.KeyValue, row.value);
      yield { at, main: revision.main, isTombstone: revision.isTombstone, change };
      at += 1;
    }
  }
}

const ACCESS = { read: "read", write: "write", "read-write": "readwrite" } as const;

/** @throws {DecodeError} */
function usersIn(reader: DatabaseReader): ExportedUsers | undefined {
  const { isEnabled, users, roles } = decodeEtcdAuth(etcdAuthRows(reader), "");
  if (users.size + roles.size === 0) return undefined;
  return {
    authentication: isEnabled,
    users: [...users.values()].map(({ name, passwordHash, noPassword, roles: granted }) => ({
      name,
      roles: [...granted],
      ...(noPassword ? {} : { passwordHash }),
    })),
    roles: [...roles.values()].map(({ name, permissions }) => ({
      name,
      permissions: permissions.map(({ access, key: start, rangeEnd: end }) => ({
        access: ACCESS[access],
        start,
        ...(end && { end }),
      })),
    })),
  };
}
