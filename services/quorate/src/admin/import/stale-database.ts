import { realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import { hasSnapshotDigest, stalenessOf, type DatabaseReader, type InputFile } from "@quorate/etcd-data";
import { isEtcdFencedOff, isSeenRestore } from "@quorate/member";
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
 * Checks a file that is etcd's own database, and no snapshot. Kubernetes' runbook offers `member/snap/db` as a backup, but a member of
 * Quorate never updates it.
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
    stalenessOf(reader, readAt) === "left-behind" ||
    isSeenRestore(path) ||
    isBesideMember(realpathSync(path))
  )
    throw new CommandError([
      `${path} is out of date: it lacks every write since Quorate took these data over. Nothing was changed.`,
      "For the current data, run `etcdctl snapshot save` against a member, or restore a backup with `quorate restore`.",
      "If this file is all that is left, add --accept-stale.",
    ]);
  // The copy may be older than the mark, or 0.4.0 has taken the directory over.
  printWarning(
    `${path} is a copy of etcd's member/snap/db. If Quorate has run in that directory, the file lacks every write since. ` +
      "For the current data, run `etcdctl snapshot save` against the member",
  );
}

/** Also finds a file that has no mark. */
function isBesideMember(file: string): boolean {
  const folder = dirname(dirname(dirname(file)));
  return file === join(folder, "member", "snap", "db") && isEtcdFencedOff(folder);
}
