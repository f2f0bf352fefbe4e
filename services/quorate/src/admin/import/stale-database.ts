import { realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import { hasSnapshotDigest, detectStaleness, type DatabaseReader, type InputFile } from "@quorate/etcd-data";
import { isEtcdFencedOff, hasRestoreMarker } from "@quorate/member";
import { Option } from "commander";
import { printWarning } from "../../output/print-warning";
import { CommandError } from "../../terminal/command-error";

export interface StaleFlags {
  readonly acceptStale?: boolean | undefined;
}

export function acceptStaleOption(): Option {
  return new Option(
    "--accept-stale",
    "accept a file member/snap/db that Quorate has taken over, although it lacks every write since",
  );
}

/**
 * Rejects a stale copy of etcd's database file, as opposed to a snapshot. Kubernetes' runbook suggests
 * `member/snap/db` as a backup, but a Quorate member never updates that file.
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
  // The file has no stale marker, but may still be stale: it may have been copied before Quorate took over
  // etcd's directory, or Quorate 0.4.0 may have done the takeover. So only warn.
  printWarning(
    `${path} is a copy of etcd's member/snap/db. If Quorate has run in that directory, the file lacks every write since. ` +
      "For the current data, run `etcdctl snapshot save` against the member",
  );
}

/**
 * Returns true if the file is in an etcd data directory that Quorate has taken over. This check also detects
 * a stale database file that has no stale marker.
 */
function isInTakenOverDirectory(file: string): boolean {
  const directory = dirname(dirname(dirname(file)));
  return file === join(directory, "member", "snap", "db") && isEtcdFencedOff(directory);
}
