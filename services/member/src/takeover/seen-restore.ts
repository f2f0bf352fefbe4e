/**
 * Tells a restored database of etcd that a member has seen from one that was copied over it later.
 *
 * Two restores of one snapshot have equal bytes, and the mark beside the files survives such a copy. The times of the files would tell, but
 * a wrong clock or a backup that is put back falsifies them. So the member writes a few words into the database, where they go with it.
 * They lie in the unused rest of its first page, which etcd neither reads nor includes in a checksum.
 *
 * The files of an etcd that has served until its takeover don't get these words: they are no restore.
 */
import { join } from "node:path";
import { InputFile } from "@quorate/etcd-data";
import { RESTORED_TERM } from "@quorate/lifecycle";
import { changeRecord, hasTakenOver, isEtcdFolder, ownDirectoryIn, readRecord } from "@quorate/member-folder";
import { etcdPlaces, lastLogFile } from "./etcd-folder";
import { writeInto } from "./stale-database";

const MARK = Buffer.from("A member of Quorate has gone on from this database. It lacks all writes since.");
/** The first page has at least 4096 bytes, of which etcd uses 80. */
const OFFSET = 1024;

export function isSeenRestore(databasePath: string): boolean {
  using file = new InputFile(databasePath);
  return MARK.equals(file.readAt(OFFSET, MARK.length));
}

/** Marks the restored database in a data directory, if it has one, and notes that no other is left. @throws A file can't be written. */
export function markRestore(folder: string, walDir: string | undefined): void {
  const nodeDir = join(ownDirectoryIn(folder), "member");
  if (readRecord(nodeDir).etcdRestore.isMarked === true) return;
  const places = etcdPlaces(folder, walDir);
  const log = isEtcdFolder(folder) ? lastLogFile(places) : undefined;
  const entries = hasTakenOver(folder) ? [log?.last] : (log?.snapshots ?? []);
  const isRestored = entries.some((entry) => entry?.term === RESTORED_TERM);
  const writtenAt = isRestored
    ? writeInto(join(places.snapshots, "db"), { offset: OFFSET, bytes: MARK })
    : undefined;
  changeRecord(nodeDir, (record) => ({
    ...record,
    etcdRestore: { ...record.etcdRestore, isMarked: true, writtenAt },
  }));
}
