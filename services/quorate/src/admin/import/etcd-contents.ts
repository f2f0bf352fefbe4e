import { binaryString } from "@quorate/base";
import {
  type DatabaseReader,
  etcdAuthRows,
  etcdChanges,
  etcdLeases,
  readSnapshotQuotas,
} from "@quorate/etcd-data";
import { signedId } from "@quorate/protocol";
import { decodeEtcdAuth } from "@quorate/wire";
import type { ExportedQuota, ExportedUsers } from "../export/export-format";
import { importedLease, type CurrentKey, type ImportedLease, type ImportSource } from "./import-source";

/**
 * Reads the newest revision of an etcd database. The database has the changes in the order of revisions, so
 * they are read twice: first to find the last change of each key. That takes memory for every key, but not
 * for the values.
 */
export class EtcdContents implements ImportSource {
  /** The newest revision in the database. */
  readonly revision: number;
  readonly leases: readonly ImportedLease[];
  readonly users: ExportedUsers | undefined;
  readonly quotas: readonly ExportedQuota[];
  /** Index of the last change of each existing key. */
  readonly #lastChangeByKey = new Map<string, number>();

  /** @throws {CorruptDatabaseError} */
  constructor(private readonly reader: DatabaseReader) {
    let revision = 0;
    let index = 0;
    for (const { main, isTombstone, stored } of etcdChanges(reader)) {
      index += 1;
      const key = binaryString(stored.key);
      if (isTombstone) this.#lastChangeByKey.delete(key);
      else this.#lastChangeByKey.set(key, index);
      revision = main;
    }
    this.revision = revision;
    this.leases = etcdLeases(reader).map(({ id, ttlSeconds, remainingSeconds }) =>
      importedLease(id, Number(ttlSeconds), Number(remainingSeconds || ttlSeconds)),
    );
    this.users = readEtcdUsers(reader);
    this.quotas = readSnapshotQuotas(reader).map(({ prefix, user, limits }) => ({
      quota: user === "" ? { prefix } : { user },
      limits,
    }));
  }

  get keyCount(): number {
    return this.#lastChangeByKey.size;
  }

  /**
   * Yields the existing keys in the order of their last changes.
   *
   * @throws {CorruptDatabaseError}
   */
  *keys(): Generator<CurrentKey> {
    const leases = new Set(this.leases.map(({ id }) => id));
    let index = 0;
    for (const { isTombstone, stored } of etcdChanges(this.reader)) {
      index += 1;
      if (isTombstone || this.#lastChangeByKey.get(binaryString(stored.key)) !== index) continue;
      const lease = signedId(stored.lease);
      // An attachment to an unknown lease is dropped, as in etcd.
      yield { key: stored.key, value: stored.value, lease: leases.has(lease) ? lease : 0n };
    }
  }
}

const ACCESS = { read: "read", write: "write", "read-write": "readwrite" } as const;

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
        end,
      })),
    })),
  };
}
