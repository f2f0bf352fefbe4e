import { existsSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { StorageIdentityError, syncDirectory } from "@quorate/storage";

const MARK = "restoring";

/** Whether the directory holds a member that was restored only in part. */
export function isHalfRestored(directory: string): boolean {
  return existsSync(join(directory, MARK));
}

/** @throws {StorageIdentityError} The member must not start. */
export function refuseHalfRestored(directory: string): void {
  if (!isHalfRestored(directory)) return;
  throw new StorageIdentityError(
    `Cannot start from ${directory}: a restore into it was interrupted, so it holds only a part of the backup. Empty it and restore again`,
  );
}

/** From now on no member starts from the directory. The mark is on disk when this returns. */
export function markHalfRestored(directory: string): void {
  writeFileSync(join(directory, MARK), "", { mode: 0o600, flush: true });
  syncDirectory(directory);
}

/** Removes the mark. The directory must be complete, and on disk. */
export function markRestored(directory: string): void {
  syncDirectory(directory);
  rmSync(join(directory, MARK), { force: true });
  syncDirectory(directory);
  syncDirectory(dirname(directory));
}
