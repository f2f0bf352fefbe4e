import { existsSync, realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import { hasSnapshotDigest, type InputFile } from "@quorate/etcd-data";
import { isSeenRestore } from "@quorate/member";
import { MEMBER_FILE, ownDirectoryIn } from "@quorate/member-folder";
import { printWarning } from "../../output/print-warning";

const ADVICE = "For the current data, run `etcdctl snapshot save` against the member";

/**
 * Warns of a file that is etcd's own database, and no snapshot. Kubernetes' runbook offers `member/snap/db` as a backup, but a member of
 * Quorate never updates it.
 */
export function warnOfDatabase({ path, size }: InputFile): void {
  if (hasSnapshotDigest(size)) return;
  const file = realpathSync(path);
  const folder = dirname(dirname(dirname(file)));
  const isLeftBehind =
    file === join(folder, "member", "snap", "db") && existsSync(join(ownDirectoryIn(folder), MEMBER_FILE));
  printWarning(
    isLeftBehind || isSeenRestore(file)
      ? `${path} is out of date: it lacks every write since Quorate took these data over. ${ADVICE}`
      : `${path} is a copy of etcd's member/snap/db. If Quorate has run in that directory, the file lacks every write since. ${ADVICE}`,
  );
}
