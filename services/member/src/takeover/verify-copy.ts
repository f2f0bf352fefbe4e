import { crc32c, utf8 } from "@quorate/base";
import type { EtcdChange } from "@quorate/etcd-data";
import { hashOfVersion } from "@quorate/state-machine";
import { changeOf } from "./etcd-store";
import { ROW_OVERHEAD_BYTES, COPY_STEP_BYTES, UnusableCopyError, type HistoryCopy } from "./history-copy";

/** The response of etcd's HashKV. */
export interface EtcdHash {
  readonly hash: number;
  readonly compactRevision: number;
}

/**
 * Reads etcd's key history again, and compares it with the current key versions in the copy. Call `catchUp`
 * first.
 *
 * etcd's HashKV covers all changes after the compact revision, plus the older changes that are still current.
 * This function asks the copy which changes are current, so the hash differs if the copy lacks a key.
 *
 * @param etcdHash etcd's HashKV at the revision of the copy.
 * @returns "overtaken" if etcd has compacted past the copy's revision, so that no comparison is possible;
 *   "rows" if the keys match; "hash" if the HashKV matches too.
 * @throws {UnusableCopyError} The copy differs.
 */
export async function verifyCopy(
  { database, loader, progress: { revision }, afterStep }: HistoryCopy,
  etcdHash: EtcdHash | undefined,
): Promise<"overtaken" | "rows" | "hash"> {
  let computedHashKv = crc32c(utf8("key"));
  /** The sum of the hashes of all current key versions in etcd's database. The copy keeps the same sum. */
  let versionHashSum = 0;
  for (let nextRevision = { main: 0, sub: 0 }, fraction = 0; fraction < 1;) {
    const rows: EtcdChange[] = [];
    let bytes = 0;
    fraction = database.read(({ history }) => {
      for (const row of history.changes(nextRevision.main, nextRevision.sub)) {
        if (row.main > revision) break;
        if (bytes >= COPY_STEP_BYTES) return Math.min(history.fractionBefore(row.main), 0.999);
        rows.push(row);
        bytes += row.row.value.length + ROW_OVERHEAD_BYTES;
        nextRevision = { main: row.main, sub: row.sub + 1 };
      }
      return 1;
    });
    const copiedVersions = loader.versionsOf(rows.map(({ stored }) => stored.key));
    for (const [index, row] of rows.entries()) {
      const change = changeOf(row);
      const copiedVersion = copiedVersions[index];
      const isCurrent =
        change?.kind === "put" &&
        copiedVersion?.modRevision === row.main &&
        copiedVersion.version === change.kv.version;
      if (isCurrent) versionHashSum = (versionHashSum + hashOfVersion(change.kv)) >>> 0;
      // `snapshot restore --bump-revision` writes a revision without a key. etcd's HashKV treats that row as
      // a key, so the hashes can't be compared.
      if (change === undefined) etcdHash = undefined;
      if (etcdHash !== undefined && (isCurrent || row.main > etcdHash.compactRevision))
        computedHashKv = crc32c(row.row.value, crc32c(row.row.key, computedHashKv));
    }
    await afterStep({ phase: "verifying", bytes, fraction });
  }
  const compactRevision = database.read((store) => store.compactRevision);
  if (compactRevision > revision) return "overtaken";
  if (versionHashSum !== loader.currentSum)
    throw new UnusableCopyError("their keys differ from those in etcd's database");
  if (etcdHash === undefined || Math.max(compactRevision, 0) !== Math.max(etcdHash.compactRevision, 0))
    return "rows";
  if (computedHashKv !== etcdHash.hash)
    throw new UnusableCopyError(
      `their hash at revision ${revision} is ${computedHashKv}, and etcd's HashKV is ${etcdHash.hash}`,
    );
  return "hash";
}
