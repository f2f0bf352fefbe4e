import { binaryString } from "@quorate/base";
import {
  type DatabaseReader,
  etcdAuthRows,
  etcdChanges,
  readEtcdLeases,
  readSnapshotQuotas,
} from "@quorate/etcd-data";
import { signedId } from "@quorate/protocol";
import { decodeEtcdAuth } from "@quorate/wire";
import type { ExportedQuota, ExportedUsers } from "../export/export-format";
import { importedLease, type CurrentKey, type ImportedLease, type ImportSource } from "./import-source";

/**
 * The keys, leases and users of an etcd database at its newest revision. The database stores changes in
 * revision order, so it is read twice. The first pass finds each key's last change, and the second pass
 * yields those changes. Memory is needed for every key, but not for the values.
 */
export class EtcdContents implements ImportSource {
  /** The newest revision in the database. */
  readonly revision: number;
  readonly leases: readonly ImportedLease[];
  readonly users: ExportedUsers | undefined;
  readonly quotas: readonly ExportedQuota[];
  /** For each existing key, the position of its last change in the database's sequence of changes. */
  readonly #lastChangePositionByKey = new Map<string, number>();

  /** @throws {CorruptDatabaseError} */
  constructor(private readonly reader: DatabaseReader) {
    let revision = 0;
    let changePosition = 0;
    for (const { main, isTombstone, stored } of etcdChanges(reader)) {
      changePosition += 1;
      const key = binaryString(stored.key);
      if (isTombstone) this.#lastChangePositionByKey.delete(key);
      else this.#lastChangePositionByKey.set(key, changePosition);
      revision = main;
    }
    this.revision = revision;
    this.leases = readEtcdLeases(reader).map(({ id, ttlSeconds, remainingSeconds }) =>
      importedLease(id, Number(ttlSeconds), Number(remainingSeconds || ttlSeconds)),
    );
    this.users = readEtcdUsers(reader);
    this.quotas = readSnapshotQuotas(reader).map(({ prefix, user, limits }) => ({
      quota: user === "" ? { prefix } : { user },
      limits,
    }));
  }

  get keyCount(): number {
    return this.#lastChangePositionByKey.size;
  }

  /**
   * Yields the existing keys in the order of their last changes.
   *
   * @throws {CorruptDatabaseError}
   */
  *keys(): Generator<CurrentKey> {
    const leaseIds = new Set(this.leases.map(({ id }) => id));
    let changePosition = 0;
    for (const { isTombstone, stored } of etcdChanges(this.reader)) {
      changePosition += 1;
      if (isTombstone || this.#lastChangePositionByKey.get(binaryString(stored.key)) !== changePosition)
        continue;
      const lease = signedId(stored.lease);
      // If the key's lease doesn't exist, the key is imported without a lease. etcd does the same when it
      // loads a database.
      yield { key: stored.key, value: stored.value, lease: leaseIds.has(lease) ? lease : 0n };
    }
  }
}

/** Maps etcd's access types to their names in the export format. */
const EXPORTED_ACCESS_NAMES = { read: "read", write: "write", "read-write": "readwrite" } as const;

/**
 * Reads the users and roles of an etcd database.
 *
 * @throws {DecodeError}
 */
function readEtcdUsers(reader: DatabaseReader): ExportedUsers | undefined {
  const { isEnabled, users, roles } = decodeEtcdAuth(etcdAuthRows(reader), "");
  if (users.size + roles.size === 0) return undefined;
  return {
    authentication: isEnabled,
    knowsPasswords: true,
    users: [...users.values()].map(({ name, passwordHash, noPassword, roles: grantedRoles }) => ({
      name,
      roles: [...grantedRoles],
      ...(noPassword ? {} : { passwordHash }),
    })),
    roles: [...roles.values()].map(({ name, permissions }) => ({
      name,
      permissions: permissions.map(({ access, key: start, rangeEnd: end }) => ({
        access: EXPORTED_ACCESS_NAMES[access],
        start,
        end,
      })),
    })),
  };
}
