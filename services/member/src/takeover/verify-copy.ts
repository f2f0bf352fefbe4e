import { crc32c, utf8 } from "@quorate/base";
import type { EtcdChange } from "@quorate/etcd-data";
import { hashOfVersion } from "@quorate/state-machine";
import { changeOf } from "./etcd-store";
import { ROW_OVERHEAD_BYTES, STEP_BYTES, UnusableCopyError, type HistoryCopy } from "./history-copy";

/** The response of etcd's HashKV. */
export interface EtcdHash {
  readonly hash: number;
  readonly compactRevision: number;
}

/**
 * Reads etcd's history again, and compares it with the current versions of the copy. Must follow `catchUp`.
 *
 * etcd's HashKV covers the changes after the compact revision, and of the others those that are current. The
 * copy says which these are, so the hash differs if it lacks a key.
 *
 * @param etcdHash etcd's HashKV at the revision of the copy.
 * @returns "overtaken" if etcd has compacted so far meanwhile that nothing can be said; "hash" if its hash
 *   could be compared, too.
 * @throws {UnusableCopyError} The copy differs.
 */
export async function verifyCopy(
  { database, loader, progress: { revision }, afterStep: pace }: HistoryCopy,
  etcdHash: EtcdHash | undefined,
): Promise<"overtaken" | "rows" | "hash"> {
  let hash = crc32c(utf8("key"));
  let sum = 0;
  for (let from = { main: 0, sub: 0 }, fraction = 0; fraction < 1;) {
    const rows: EtcdChange[] = [];
    let bytes = 0;
    fraction = database.read(({ history }) => {
      for (const row of history.changes(from.main, from.sub)) {
        if (row.main > revision) break;
        if (bytes >= STEP_BYTES) return Math.min(history.fractionBefore(row.main), 0.999);
        rows.push(row);
        bytes += row.row.value.length + ROW_OVERHEAD_BYTES;
        from = { main: row.main, sub: row.sub + 1 };
      }
      return 1;
    });
    const versions = loader.versionsOf(rows.map(({ stored }) => stored.key));
    for (const [index, row] of rows.entries()) {
      const change = changeOf(row);
      const version = versions[index];
      const isCurrent =
        change?.kind === "put" && version?.modRevision === row.main && version.version === change.kv.version;
      if (isCurrent) sum = (sum + hashOfVersion(change.kv)) >>> 0;
      // `snapshot restore --bump-revision` writes a revision without a key, which etcd takes for a key.
      if (change === undefined) etcdHash = undefined;
      if (etcdHash !== undefined && (isCurrent || row.main > etcdHash.compactRevision))
        hash = crc32c(row.row.value, crc32c(row.row.key, hash));
    }
    await pace({ phase: "verifying", bytes, fraction });
  }
  const compactRevision = database.read((store) => store.compactRevision);
  if (compactRevision > revision) return "overtaken";
  if (sum !== loader.currentSum)
    throw new UnusableCopyError("their keys differ from those in etcd's database");
  if (etcdHash === undefined || Math.max(compactRevision, 0) !== Math.max(etcdHash.compactRevision, 0))
    return "rows";
  if (hash !== etcdHash.hash)
    throw new UnusableCopyError(
      `their hash at revision ${revision} is ${hash}, and etcd's HashKV is ${etcdHash.hash}`,
    );
  return "hash";
}
