/* eslint-disable quorate/no-blocking-calls -- runs only before a database is opened */
/**
 * Repairs a database directory after an older copy of the same database was copied over it. A rollback of
 * `kubeadm upgrade` does that to a member whose data came from etcd: the operator removes only the
 * directory `member`, and Quorate's data lie beside it.
 *
 * The file CURRENT then names the copy's manifest. RocksDB would delete the newer tables, but replay the
 * newer write-ahead logs, without noticing that the writes in between are missing.
 *
 * RocksDB never reuses a file number, and begins a new manifest and log each time it opens a database. So if
 * the database was reopened since the copy was made, the newer version is still intact. The newer version is
 * preferred, because a member must not forget what it has acknowledged. Otherwise the copy has overwritten
 * the only manifest, and only the copy is intact.
 */
import { readdirSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { hasErrorCode, maxOf } from "@quorate/base";
import { replaceFile, syncDirectory } from "@quorate/files";
import { parseManifest, readSequenceRange } from "./engine-records";
import { removeSpareOf, restorableWals } from "./wal-guard";

/**
 * Which version of the database remains after the repair: the newer one, or the older copy that was copied
 * over it.
 */
type KeptVersion = "newer" | "copy";

/** Why the database must not be opened. */
interface Refusal {
  readonly refusal: string;
}

const REMEDY = "To go back to a copy, empty the whole data directory before you put the copy there";
const FOREIGN_FILES_REFUSAL: Refusal = {
  refusal: `files of another database were copied over it. ${REMEDY}`,
};
const INCOMPLETE_DATA_REFUSAL: Refusal = {
  refusal: `an earlier copy was copied over newer data that are incomplete. ${REMEDY}`,
};

/**
 * The prefix that is put before the file name of a write-ahead log which follows a gap in the writes, so that
 * RocksDB doesn't replay that log.
 */
export const QUARANTINE_PREFIX = "after-gap-";

/**
 * Repairs a database directory over which an older copy was copied. Never deletes data. An intact database is
 * left unchanged, so the call is safe even if another process has that database open.
 *
 * @returns `undefined` if there was nothing to repair.
 */
export function repairOverlaidCopy(directory: string): KeptVersion | Refusal | undefined {
  try {
    // List the directory first. If the database is running, each file that is read afterwards is then at
    // least as new as the listing.
    const fileNames = readdirSync(directory);
    const currentManifestName = readFileSync(join(directory, "CURRENT"), "utf8").trim();
    if (!filesOfKind(fileNames, MANIFEST_FILE_PATTERN).includes(currentManifestName)) return undefined;
    return (
      useNewerManifest(directory, fileNames, currentManifestName) ??
      quarantineLogsAfterGap(directory, fileNames, currentManifestName)
    );
  } catch (error) {
    // Opening the database creates what is missing, or says what is wrong.
    if (hasErrorCode(error, ["ENOENT", "ENOTDIR", "EISDIR", "EACCES", "EROFS"])) return undefined;
    throw error;
  }
}

const MANIFEST_FILE_PATTERN = /^MANIFEST-\d+$/;
const OPTIONS_FILE_PATTERN = /^OPTIONS-\d+$/;
const WAL_FILE_PATTERN = /^\d+\.log$/;

function useNewerManifest(
  directory: string,
  fileNames: readonly string[],
  currentManifestName: string,
): "newer" | Refusal | undefined {
  // When RocksDB opens a database, it writes the OPTIONS file last. So a manifest without a later OPTIONS
  // file was left by a crash during opening, and may be incomplete.
  const newestOptionsFileNumber = maxOf([
    0,
    ...filesOfKind(fileNames, OPTIONS_FILE_PATTERN).map(fileNumberOf),
  ]);
  const otherManifestNames = filesOfKind(fileNames, MANIFEST_FILE_PATTERN).filter(
    (name) => name !== currentManifestName && fileNumberOf(name) < newestOptionsFileNumber,
  );
  const newestManifestName = otherManifestNames.at(-1);
  if (newestManifestName === undefined) return undefined;
  const manifests = [currentManifestName, ...otherManifestNames].map((name) =>
    parseManifest(readFileSync(join(directory, name))),
  );
  const databaseIds = manifests.map((manifest) => manifest?.databaseId);
  if (new Set(databaseIds.filter((id) => id !== undefined)).size > 1) return FOREIGN_FILES_REFUSAL;
  if (fileNumberOf(newestManifestName) < fileNumberOf(currentManifestName)) return undefined;
  const tables = manifests.at(-1)?.tables;
  if (tables === undefined || [...tables].some((table) => !fileNames.includes(table)))
    return INCOMPLETE_DATA_REFUSAL;
  replaceFile(join(directory, "CURRENT"), `${newestManifestName}\n`);
  return "newer";
}

/**
 * Quarantines the write-ahead logs that follow a gap in the sequence numbers. Only logs that began after the
 * manifest's last edit are checked, and no table depends on those logs. RocksDB deletes a log only after a
 * manifest edit. So in an intact database each checked log continues exactly where the previous log ends.
 */
function quarantineLogsAfterGap(
  directory: string,
  fileNames: readonly string[],
  currentManifestName: string,
): "copy" | Refusal | undefined {
  // A deleted log also leaves a gap. Opening the database first restores such a log from its hard link, and
  // then runs this check again.
  if (restorableWals(directory).length > 0) return undefined;
  const manifest = parseManifest(readFileSync(join(directory, currentManifestName)));
  if (manifest === undefined) return undefined;
  // Obsolete logs are skipped. They may contain writes that RocksDB dropped when it opened the database, and
  // whose sequence numbers it then reused.
  const logs = filesOfKind(fileNames, WAL_FILE_PATTERN).filter(
    (name) => fileNumberOf(name) >= manifest.oldestLog,
  );
  if (logs.every((name) => fileNumberOf(name) < manifest.nextFile)) return undefined;
  let expectedSequence = manifest.lastSequence + 1;
  for (const [position, name] of logs.entries()) {
    const sequenceRange = readSequenceRange(readFileSync(join(directory, name)));
    if (sequenceRange === undefined) return undefined; // RocksDB itself stops at a corrupt record
    const mustContinueSequence = fileNumberOf(name) >= manifest.nextFile && sequenceRange.next > 0;
    if (mustContinueSequence && sequenceRange.first < expectedSequence) return FOREIGN_FILES_REFUSAL;
    if (mustContinueSequence && sequenceRange.first > expectedSequence) {
      for (const laterLog of logs.slice(position)) {
        removeSpareOf(join(directory, laterLog));
        renameSync(join(directory, laterLog), join(directory, QUARANTINE_PREFIX + laterLog));
      }
      syncDirectory(directory);
      return "copy";
    }
    expectedSequence = Math.max(expectedSequence, sequenceRange.next);
  }
  return undefined;
}

/** Returns the files of one kind, oldest first. */
function filesOfKind(fileNames: readonly string[], namePattern: RegExp): string[] {
  return fileNames.filter((name) => namePattern.test(name)).sort((a, b) => fileNumberOf(a) - fileNumberOf(b));
}

function fileNumberOf(name: string): number {
  return Number(/\d+/.exec(name)![0]);
}
