/**
 * The names of a cluster's blobs. FOLDER is a directory of segments (see `segment-directories.ts`), and NNNN
 * is a sequence number in that directory.
 *
 * - `CLUSTER/ID/PART`: a blob of a backup that stays until retention removes it.
 * - `CLUSTER/pieces/FOLDER/NNNN-ID/PART`: a blob of a backup that waits for a merge.
 * - `CLUSTER/pieces/FOLDER/floor-NNNN`: a marker that says that FOLDER has no backup below NNNN any more.
 * - `CLUSTER/open/FOLDER/1` and `2`: markers that say that FOLDER may have backups.
 */
import { isBackupId } from "./manifest";

/** The kinds of blobs that a backup consists of. Only backups of format 2 have a `lineage` blob. */
export const BACKUP_PARTS = ["data", "lineage", "manifest"] as const;
export type BackupPart = (typeof BACKUP_PARTS)[number];

/**
 * The possible first characters of a backup id, which begins with the year. Listing these prefixes finds all
 * permanent backups, and skips the directory `pieces` with the continuous-backup segments.
 */
export const BACKUP_ID_PREFIXES = ["1", "2"];
/** The directory of the "open" marker blobs. Each marker names a segment directory that may hold backups. */
export const OPEN_MARKERS_DIRECTORY = "open";
export const SEGMENTS_DIRECTORY = "pieces";
/**
 * Begins the name of a marker blob that records the lowest sequence number still in use in a segment
 * directory.
 */
export const FLOOR_MARKER_PREFIX = "floor-";

const SEQUENCE_NUMBER_DIGITS = 4;
const BLOB_NAME_PATTERN =
  /^(?<cluster>[^/]+)\/(?<path>(?:pieces\/[^/]+\/(?<number>\d{4})-)?(?<id>[^/]+))(?:\/(?<last>[^/]+))?$/;

export interface BackupName {
  readonly cluster: string;
  readonly id: string;
  /** The path of the backup's directory, relative to the cluster's directory. */
  readonly path: string;
  /** The backup's sequence number, if the backup is in a directory of continuous-backup segments. */
  readonly number: number | undefined;
  /** Which blob of the backup the name refers to. `undefined` for the name of the backup's directory. */
  readonly part: BackupPart | undefined;
}

/** Splits the name of a backup's blob or directory; `undefined` for any other name. */
export function parseBackupName(name: string): BackupName | undefined {
  const {
    cluster = "",
    path = "",
    number,
    id = "",
    last: lastComponent,
  } = BLOB_NAME_PATTERN.exec(name)?.groups ?? {};
  const part = BACKUP_PARTS.find((partName) => partName === lastComponent);
  if (!isBackupId(id) || part !== lastComponent) return undefined;
  return { cluster, id, path, number: number === undefined ? undefined : Number(number), part };
}

/** Returns the path of a directory of segments, with a trailing slash. */
export function segmentDirectoryPath(directory: string): string {
  return `${SEGMENTS_DIRECTORY}/${directory}/`;
}

/** Pads a sequence number with zeros, so that names sort in numeric order. */
export function formatSequenceNumber(number: number): string {
  return `${number}`.padStart(SEQUENCE_NUMBER_DIGITS, "0");
}
