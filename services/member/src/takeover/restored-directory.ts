/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
/**
 * What a takeover can tell about a directory that `etcdutl snapshot restore` has made, be it etcd's program
 * or Quorate's.
 */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { RESTORED_TERM } from "@quorate/lifecycle";
import type { EtcdDirectory } from "./etcd-directory";
import { changeOf, type EtcdStore } from "./etcd-store";

/**
 * An empty file in `member`, which etcd ignores. Quorate's `etcdutl snapshot restore --keep-revisions` writes
 * it.
 */
export const KEEP_REVISIONS_FILE = "keep-revisions";

/**
 * Whether no etcd has served from the restored data. Once one has, its clients rely on the revisions, and a
 * takeover continues them.
 */
export function isUnusedRestore({ log }: EtcdDirectory): boolean {
  return log.last?.term === RESTORED_TERM && log.snapshots.some(({ term }) => term === RESTORED_TERM);
}

/**
 * Whether the new cluster must bump its revision: the restore has left the revision as it was, and nobody has
 * asked to keep it.
 */
export function needsRevisionBump(directory: EtcdDirectory): boolean {
  const isKept = existsSync(join(dirname(directory.paths.snapshots), KEEP_REVISIONS_FILE));
  return isUnusedRestore(directory) && !isKept && !directory.withStore(isJustBumped);
}

/**
 * `--bump-revision` adds a revision without a key, and schedules its compaction. If that is finished, an
 * earlier restore has added it.
 */
function isJustBumped({ history, revision, finishedCompaction }: EtcdStore): boolean {
  const [last] = history.changes(revision);
  return last !== undefined && changeOf(last) === undefined && finishedCompaction < revision;
}
