/* eslint-disable quorate/no-blocking-calls -- runs only before a database is opened */
/**
 * Repairs a database over which an earlier copy of itself was copied. A rollback of `kubeadm upgrade` does
 * that to a member that was taken over from etcd: the operator removes only `member`, and Quorate's data lie
 * beside it.
 *
 * The file CURRENT then names the copy's manifest. RocksDB would delete the newer tables, but replay the
 * newer write-ahead logs. It doesn't notice that the writes in between are missing.
 *
 * RocksDB never reuses the number of a file, and begins a new manifest and log at each open. So if the
 * database was opened since the copy, its newer version is still intact. That one is preferred, because a
 * member must not forget what it has acknowledged. Otherwise the copy has overwritten the only manifest, and
 * only the copy is intact.
 */
import { readdirSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { hasErrorCode, maxOf } from "@quorate/base";
import { replaceFile, syncDirectory } from "@quorate/files";
import { parseManifest, readSequenceRange } from "./engine-records";
import { removeSpareOf, restorableWals } from "./wal-guard";

/** Which of the two versions the database has after the repair. */
type KeptVersion = "newer" | "copy";

/** Why the database must not be opened. */
interface Refusal {
  readonly refusal: string;
}

const REMEDY = "To go back to a copy, empty the whole data directory before you put the copy there";
const FOREIGN_FILES: Refusal = { refusal: `files of another database were copied over it. ${REMEDY}` };
const INCOMPLETE: Refusal = {
  refusal: `an earlier copy was copied over newer data that are incomplete. ${REMEDY}`,
};

export const QUARANTINE_PREFIX = "after-gap-";

/**
 * Changes nothing in a database that lacks no write and has no foreign file, even if another process has it
 * open. Deletes no data.
 *
 * @returns `undefined` if there was nothing to repair.
 */
export function repairOverlaidCopy(directory: string): KeptVersion | Refusal | undefined {
  try {
    // The names are read first. So each file that is read later knows what a running database had finished by
    // then.
    const names = readdirSync(directory);
    const current = readFileSync(join(directory, "CURRENT"), "utf8").trim();
    if (!filesOfKind(names, MANIFEST).includes(current)) return undefined;
    return useNewerManifest(directory, names, current) ?? quarantineLogsAfterGap(directory, names, current);
  } catch (error) {
    // Opening the database creates what is missing, or says what is wrong.
    if (hasErrorCode(error, ["ENOENT", "ENOTDIR", "EISDIR", "EACCES", "EROFS"])) return undefined;
    throw error;
  }
}

const MANIFEST = /^MANIFEST-\d+$/;
const OPTIONS = /^OPTIONS-\d+$/;
const LOG = /^\d+\.log$/;

function useNewerManifest(
  directory: string,
  names: readonly string[],
  current: string,
): "newer" | Refusal | undefined {
  // An open writes its options last. A manifest without later options is from an open that crashed, and may
  // be incomplete.
  const lastOpen = maxOf([0, ...filesOfKind(names, OPTIONS).map(fileNumberOf)]);
  const others = filesOfKind(names, MANIFEST).filter(
    (name) => name !== current && fileNumberOf(name) < lastOpen,
  );
  const newest = others.at(-1);
  if (newest === undefined) return undefined;
  const manifests = [current, ...others].map((name) => parseManifest(readFileSync(join(directory, name))));
  const ids = manifests.map((manifest) => manifest?.databaseId);
  if (new Set(ids.filter((id) => id !== undefined)).size > 1) return FOREIGN_FILES;
  if (fileNumberOf(newest) < fileNumberOf(current)) return undefined;
  const tables = manifests.at(-1)?.tables;
  if (tables === undefined || [...tables].some((table) => !names.includes(table))) return INCOMPLETE;
  replaceFile(join(directory, "CURRENT"), `${newest}\n`);
  return "newer";
}

/**
 * Quarantines the write-ahead logs that follow a gap in the sequence numbers. Only logs that began after the
 * manifest's last edit are judged. No table depends on them. And RocksDB deletes a log only after an edit, so
 * in an intact database the log before such a log still exists, and ends exactly where it begins.
 */
function quarantineLogsAfterGap(
  directory: string,
  names: readonly string[],
  current: string,
): "copy" | Refusal | undefined {
  // A deleted log leaves a gap too. Opening restores it, and then comes here again.
  if (restorableWals(directory).length > 0) return undefined;
  const manifest = parseManifest(readFileSync(join(directory, current)));
  if (manifest === undefined) return undefined;
  // An obsolete log may have writes that an open has dropped. Their sequence numbers were then used again.
  const logs = filesOfKind(names, LOG).filter((name) => fileNumberOf(name) >= manifest.oldestLog);
  if (logs.every((name) => fileNumberOf(name) < manifest.nextFile)) return undefined;
  let expected = manifest.lastSequence + 1;
  for (const [position, name] of logs.entries()) {
    const batches = readSequenceRange(readFileSync(join(directory, name)));
    if (batches === undefined) return undefined; // RocksDB itself stops at a corrupt record
    const isChecked = fileNumberOf(name) >= manifest.nextFile && batches.next > 0;
    if (isChecked && batches.first < expected) return FOREIGN_FILES;
    if (isChecked && batches.first > expected) {
      for (const later of logs.slice(position)) {
        removeSpareOf(join(directory, later));
        renameSync(join(directory, later), join(directory, QUARANTINE_PREFIX + later));
      }
      syncDirectory(directory);
      return "copy";
    }
    expected = Math.max(expected, batches.next);
  }
  return undefined;
}

/** Returns the files of one kind, oldest first. */
function filesOfKind(names: readonly string[], kind: RegExp): string[] {
  return names.filter((name) => kind.test(name)).sort((a, b) => fileNumberOf(a) - fileNumberOf(b));
}

function fileNumberOf(name: string): number {
  return Number(/\d+/.exec(name)![0]);
}
