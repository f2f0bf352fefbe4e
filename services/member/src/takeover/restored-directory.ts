/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
/**
 * Checks for a data directory that `etcdutl snapshot restore` has created, with either etcd's or Quorate's
 * version of that tool.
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
 * Returns true if the directory was restored from a snapshot, and no etcd has served from it since. Once an
 * etcd has served, clients rely on its revisions, so Quorate must continue those revisions.
 */
export function isUnusedRestore({ log }: EtcdDirectory): boolean {
  return log.last?.term === RESTORED_TERM && log.snapshots.some(({ term }) => term === RESTORED_TERM);
}

/**
 * Returns true if the new cluster must bump its revision: the directory is a fresh snapshot restore, made
 * with neither `--bump-revision` nor `--keep-revisions`.
 */
export function needsRevisionBump(directory: EtcdDirectory): boolean {
  const keepsRevisions = existsSync(join(dirname(directory.paths.snapshots), KEEP_REVISIONS_FILE));
  return isUnusedRestore(directory) && !keepsRevisions && !directory.withStore(wasBumpedByLatestRestore);
}

/**
 * Returns true if the latest restore used `--bump-revision`. That flag adds a revision without a key, and
 * schedules a compaction at that revision. If the compaction has already finished, the revision came from an
 * earlier restore.
 */
function wasBumpedByLatestRestore({ history, revision, finishedCompaction }: EtcdStore): boolean {
  const [lastChange] = history.changes(revision);
  return lastChange !== undefined && changeOf(lastChange) === undefined && finishedCompaction < revision;
}
