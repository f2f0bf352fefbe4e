import { realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import { hasSnapshotDigest, detectStaleness, type DatabaseReader, type InputFile } from "@quorate/etcd-data";
import { isEtcdFencedOff, hasRestoreMarker } from "@quorate/member";
import { Option } from "commander";
import { printWarning } from "../../output/print-warning";
import { CommandError } from "../../terminal/command-error";

export interface StaleFlags {
  /**
   * If true, an etcd database is accepted even if it lacks the writes since Quorate took over from that etcd.
   */
  readonly acceptStale?: boolean | undefined;
}

export function acceptStaleOption(): Option {
  return new Option(
    "--accept-stale",
    "accept a file member/snap/db that Quorate has taken over, although it lacks every write since",
  );
}

/**
 * Rejects a copy of etcd's file `member/snap/db` if Quorate has taken over from that etcd. Kubernetes'
 * runbook suggests this file as a backup, but a Quorate member never updates it. Snapshots are always
 * accepted.
 *
 * @throws {CommandError} The file is known to be out of date.
 */
export function refuseStaleDatabase(
  file: InputFile,
  reader: DatabaseReader,
  { acceptStale }: StaleFlags,
): void {
  const { path, size, readAt } = file;
  if (hasSnapshotDigest(size) || acceptStale === true) return;
  if (
    detectStaleness(reader, readAt) === "left-behind" ||
    hasRestoreMarker(path) ||
    isInTakenOverDirectory(realpathSync(path))
  )
    throw new CommandError([
      `${path} is out of date: it lacks every write since Quorate took these data over. Nothing was changed.`,
      "For the current data, run `etcdctl snapshot save` against a member, or restore a backup with `quorate restore`.",
      "If this file is all that is left, add --accept-stale.",
    ]);
  // Quorate has not marked this file as outdated, but it may be outdated all the same. It may have been
  // copied before the takeover, or the takeover may have been done by Quorate 0.4.0. So only warn.
  printWarning(
    `${path} is a copy of etcd's member/snap/db. If Quorate has run in that directory, the file lacks every write since. ` +
      "For the current data, run `etcdctl snapshot save` against the member",
  );
}

/**
 * Returns true if the file is the database in an etcd data directory that Quorate has taken over. Such a file
 * is outdated even if Quorate has not marked it as outdated.
 */
function isInTakenOverDirectory(filePath: string): boolean {
  const dataDirectory = dirname(dirname(dirname(filePath)));
  return filePath === join(dataDirectory, "member", "snap", "db") && isEtcdFencedOff(dataDirectory);
}
