/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
/**
 * Functions that examine a data directory that `etcdutl snapshot restore` has created. The tool may be etcd's
 * or Quorate's version.
 */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { RESTORED_TERM } from "@quorate/lifecycle";
import type { EtcdDirectory } from "./etcd-directory";
import { changeOf, type EtcdStore } from "./etcd-store";

/**
 * The name of an empty marker file in etcd's directory `member`. Quorate's
 * `etcdutl snapshot restore --keep-revisions` writes it, so that the new cluster doesn't bump its revision.
 * etcd ignores the file.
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
 * schedules a compaction at that revision. If that compaction has already finished, an earlier restore must
 * have added the revision.
 */
function wasBumpedByLatestRestore({ history, revision, finishedCompaction }: EtcdStore): boolean {
  const [lastChange] = history.changes(revision);
  return lastChange !== undefined && changeOf(lastChange) === undefined && finishedCompaction < revision;
}
