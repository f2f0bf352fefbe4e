import { copyOf, maxOf } from "@quorate/base";
import {
  type DatabaseReader,
  EtcdBucket,
  EtcdMeta,
  revisionOfKey,
  type EtcdLease,
  etcdAuthRows,
  etcdChanges,
  etcdLeases,
} from "@quorate/etcd-data";
import type { LoadStateRequest } from "@quorate/restore";
import {
  alarmsFromWire,
  decodeEtcdAuth,
  decodeMessage,
  etcdserverpb,
  saturatingNumber,
  signedId,
} from "@quorate/wire";

type Change = LoadStateRequest["changes"] extends Iterable<infer T> ? T : never;
type Alarms = ReturnType<LoadStateRequest["rest"]>["alarms"];

/** The contents of an etcd database as of its consistent index. */
export class EtcdStore {
  /** The last log entry whose effects are in the database. */
  readonly consistentIndex: number;
  /** The term of that entry. `undefined`: etcd 3.4 does not store it. */
  readonly term: number | undefined;
  /** -1: never compacted. */
  readonly compactRevision: number;
  /** The newest revision that `changes` has returned so far, at least the compact revision. */
  revision: number;

  constructor(private readonly reader: DatabaseReader) {
    const meta = new Map(
      reader.rowsOf(EtcdBucket.META).map(({ key, value }) => [Buffer.from(key).toString(), copyOf(value)]),
    );
    const metaOf = (name: Uint8Array): Uint8Array | undefined => meta.get(Buffer.from(name).toString());
    this.consistentIndex = numberIn(metaOf(EtcdMeta.CONSISTENT_INDEX)) ?? 0;
    this.term = numberIn(metaOf(EtcdMeta.TERM));
    // etcd finishes a scheduled compaction at its next start.
    const compactions = [EtcdMeta.SCHEDULED_COMPACTION, EtcdMeta.FINISHED_COMPACTION].map((name) => {
      const row = metaOf(name);
      return row === undefined ? -1 : (revisionOfKey(row)?.main ?? -1);
    });
    this.compactRevision = maxOf(compactions);
    this.revision = Math.max(1, this.compactRevision);
  }

  /** All changes by revision. @throws {DamagedDatabaseError} */
  *changes(): Generator<Change> {
    for (const { main, sub, isTombstone, stored } of etcdChanges(this.reader)) {
      this.revision = Math.max(this.revision, main);
      // `snapshot restore --bump-revision` writes a revision without a key.
      if (stored.key.length === 0) continue;
      const kv = {
        key: stored.key,
        createRevision: isTombstone ? 0 : saturatingNumber(stored.createRevision),
        modRevision: main,
        version: isTombstone ? 0 : saturatingNumber(stored.version),
        value: stored.value,
        lease: signedId(stored.lease),
      };
      yield { kind: isTombstone ? "delete" : "put", main, sub, kv } as Change;
    }
  }

  get leases(): readonly EtcdLease[] {
    return etcdLeases(this.reader);
  }

  /** @param tokenKey For tokens of the new cluster. */
  auth(tokenKey: string): ReturnType<typeof decodeEtcdAuth> {
    return decodeEtcdAuth(etcdAuthRows(this.reader), tokenKey);
  }

  get alarms(): Alarms {
    return this.reader.rowsOf(EtcdBucket.ALARM).flatMap(({ key }) =>
      // The key is the whole alarm.
      alarmsFromWire([decodeMessage("AlarmMember", etcdserverpb.AlarmMember, key)]),
    );
  }
}

function numberIn(row: Uint8Array | undefined): number | undefined {
  return row?.length === 8 ? Number(Buffer.from(row).readBigUInt64BE()) : undefined;
}
