import { copyBytes, maxOf } from "@quorate/base";
import {
  ChangingDatabase,
  type DatabaseReader,
  EtcdBucket,
  EtcdMeta,
  parseRevisionKey,
  type EtcdLease,
  etcdAuthRows,
  EtcdHistory,
  type EtcdChange,
  readEtcdLeases,
  readSnapshotQuotas,
} from "@quorate/etcd-data";
import { alarmsFromWire, decodeMessage, etcdserverpb, saturatingNumber, signedId } from "@quorate/protocol";
import type { Alarm, QuotaDefinition, StateLoader } from "@quorate/state-machine";
import { decodeEtcdAuth } from "@quorate/wire";

/** A put or delete of one key, in the form that Quorate's store loads. */
export type Change = Parameters<StateLoader<unknown>["load"]>[0][number];

/** The contents of an etcd database as of its consistent index. */
export class EtcdStore {
  /** The last log entry whose effects are in the database. */
  readonly consistentIndex: number;
  /** The term of the entry at `consistentIndex`. `undefined` for etcd 3.4, which doesn't store it. */
  readonly term: number | undefined;
  /**
   * The revision of the last compaction, including one that is only scheduled. -1 if the store was never
   * compacted.
   */
  readonly compactRevision: number;
  /**
   * The revision up to which etcd has finished deleting compacted history. -1 if no compaction has finished.
   */
  readonly finishedCompaction: number;
  #history: EtcdHistory | undefined;

  constructor(readonly reader: DatabaseReader) {
    const metaValuesByName = new Map(
      reader
        .readAllRows(EtcdBucket.META)
        .map(({ key, value }) => [Buffer.from(key).toString(), copyBytes(value)]),
    );
    const readMetaValue = (name: Uint8Array): Uint8Array | undefined =>
      metaValuesByName.get(Buffer.from(name).toString());
    this.consistentIndex = decodeUint64(readMetaValue(EtcdMeta.CONSISTENT_INDEX)) ?? 0;
    this.term = decodeUint64(readMetaValue(EtcdMeta.TERM));
    // A compaction that is only scheduled counts too, because etcd would finish it at its next start.
    const compactionRevisions = [EtcdMeta.SCHEDULED_COMPACTION, EtcdMeta.FINISHED_COMPACTION].map((name) => {
      const row = readMetaValue(name);
      return row === undefined ? -1 : (parseRevisionKey(row)?.main ?? -1);
    });
    this.compactRevision = maxOf(compactionRevisions);
    this.finishedCompaction = compactionRevisions[1]!;
  }

  get history(): EtcdHistory {
    return (this.#history ??= new EtcdHistory(this.reader));
  }

  get revision(): number {
    return Math.max(1, this.compactRevision, this.history.lastRevision());
  }

  get leases(): readonly EtcdLease[] {
    return readEtcdLeases(this.reader);
  }

  /**
   * Returns etcd's users and roles, converted for Quorate.
   *
   * @param tokenKey The key with which the new cluster signs its tokens.
   */
  auth(tokenKey: string): ReturnType<typeof decodeEtcdAuth> {
    return decodeEtcdAuth(etcdAuthRows(this.reader), tokenKey);
  }

  get quotas(): readonly QuotaDefinition[] {
    return readSnapshotQuotas(this.reader);
  }

  get alarms(): readonly Alarm[] {
    return this.reader.readAllRows(EtcdBucket.ALARM).flatMap(({ key }) =>
      // etcd stores each alarm as a serialized message in the row's key, not in its value.
      alarmsFromWire([decodeMessage("AlarmMember", etcdserverpb.AlarmMember, key)]),
    );
  }
}

/** etcd's database, which a running etcd may change. */
export class EtcdDatabase implements Disposable {
  readonly #file: ChangingDatabase;
  #cachedStore: EtcdStore | undefined;

  constructor(path: string) {
    this.#file = new ChangingDatabase(path);
  }

  /**
   * Calls `use` with the current contents of the database, like `ChangingDatabase.read`. `use` gets the same
   * `EtcdStore` object until etcd commits another transaction.
   */
  read<T>(use: (store: EtcdStore) => T): T {
    return this.#file.read((reader) => {
      if (this.#cachedStore?.reader !== reader) this.#cachedStore = new EtcdStore(reader);
      return use(this.#cachedStore);
    });
  }

  [Symbol.dispose](): void {
    this.#file[Symbol.dispose]();
  }
}

/**
 * Converts a row of etcd's key history to a change for Quorate's store.
 *
 * @returns `undefined` if the row has no key. `snapshot restore --bump-revision` writes such a row.
 */
export function changeOf({ main, sub, isTombstone, stored }: EtcdChange): Change | undefined {
  if (stored.key.length === 0) return undefined;
  const kv = {
    key: stored.key,
    createRevision: isTombstone ? 0 : saturatingNumber(stored.createRevision),
    modRevision: main,
    version: isTombstone ? 0 : saturatingNumber(stored.version),
    value: stored.value,
    lease: signedId(stored.lease),
  };
  return { kind: isTombstone ? "delete" : "put", main, sub, kv } as Change;
}

function decodeUint64(row: Uint8Array | undefined): number | undefined {
  return row?.length === 8 ? Number(Buffer.from(row).readBigUInt64BE()) : undefined;
}
