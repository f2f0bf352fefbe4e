/**
 * The text that a member writes into a restored etcd database once the member has used that database. A
 * restored database without this text is a fresh restore.
 *
 * Only the text can tell a fresh restore from a used one. Two restores of one snapshot have the same bytes. A
 * marker file next to the database would survive when a new restore is copied over the database. File times
 * are unreliable after a clock change or a file-level restore. The text is stored in the unused part of the
 * first page, which etcd neither reads nor includes in a checksum.
 *
 * The database of an etcd that served until the takeover doesn't get this text, because it is not a restore.
 */
import { join } from "node:path";
import { InputFile } from "@quorate/etcd-data";
import { RESTORED_TERM } from "@quorate/lifecycle";
import {
  changeRecord,
  hasTakenOver,
  isEtcdDirectory,
  resolveMemberDirectory,
  readRecord,
} from "@quorate/member-directory";
import { etcdPaths, lastLogFile } from "./etcd-directory";
import { writeKeepingMtime } from "./stale-database";

const MARKER_TEXT = Buffer.from(
  "A member of Quorate has gone on from this database. It lacks all writes since.",
);
/**
 * The position of the marker text in the database's first page. That page has at least 4096 bytes, and etcd
 * uses only the first 80.
 */
const MARKER_OFFSET = 1024;

export function hasRestoreMarker(databasePath: string): boolean {
  using file = new InputFile(databasePath);
  return MARKER_TEXT.equals(file.readAt(MARKER_OFFSET, MARKER_TEXT.length));
}

/**
 * If the data directory has an etcd database that was restored from a snapshot, writes the marker text into
 * that database. Either way, records that this step is done, so that it runs only once.
 *
 * @throws A file can't be written.
 */
export function markRestore(directory: string, walDir: string | undefined): void {
  const nodeDir = join(resolveMemberDirectory(directory), "member");
  if (readRecord(nodeDir).etcdRestore.isMarked === true) return;
  const paths = etcdPaths(directory, walDir);
  const lastWalFile = isEtcdDirectory(directory) ? lastLogFile(paths) : undefined;
  const entryIdsToCheck = hasTakenOver(directory) ? [lastWalFile?.last] : (lastWalFile?.snapshots ?? []);
  const isRestored = entryIdsToCheck.some((entry) => entry?.term === RESTORED_TERM);
  const databaseMtimeMs = isRestored
    ? writeKeepingMtime(join(paths.snapshots, "db"), { offset: MARKER_OFFSET, bytes: MARKER_TEXT })
    : undefined;
  changeRecord(nodeDir, (record) => ({
    ...record,
    etcdRestore: { ...record.etcdRestore, isMarked: true, writtenAt: databaseMtimeMs },
  }));
}
