/**
 * Distinguishes a restored etcd database that a member has already used from one that was copied over it
 * later.
 *
 * Two restores of one snapshot have equal bytes, and the marker beside the files survives such a copy. The
 * file times would show it, but a wrong clock or a backup that is put back falsifies them. So the member
 * writes a short text into the database itself, where it travels with the file. The text lies in the unused
 * rest of the first page, which etcd neither reads nor includes in a checksum.
 *
 * The files of an etcd that served until its takeover don't get this text, because they are not a restore.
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
/** The first page has at least 4096 bytes, of which etcd uses 80. */
const OFFSET = 1024;

export function hasRestoreMarker(databasePath: string): boolean {
  using file = new InputFile(databasePath);
  return MARKER_TEXT.equals(file.readAt(OFFSET, MARKER_TEXT.length));
}

/**
 * Marks the restored database in a data directory, if it has one, and records that no unmarked one is left.
 *
 * @throws A file can't be written.
 */
export function markRestore(directory: string, walDir: string | undefined): void {
  const nodeDir = join(resolveMemberDirectory(directory), "member");
  if (readRecord(nodeDir).etcdRestore.isMarked === true) return;
  const paths = etcdPaths(directory, walDir);
  const log = isEtcdDirectory(directory) ? lastLogFile(paths) : undefined;
  const entries = hasTakenOver(directory) ? [log?.last] : (log?.snapshots ?? []);
  const isRestored = entries.some((entry) => entry?.term === RESTORED_TERM);
  const writtenAt = isRestored
    ? writeKeepingMtime(join(paths.snapshots, "db"), { offset: OFFSET, bytes: MARKER_TEXT })
    : undefined;
  changeRecord(nodeDir, (record) => ({
    ...record,
    etcdRestore: { ...record.etcdRestore, isMarked: true, writtenAt },
  }));
}
