/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
/**
 * Tells a restored database of etcd that a member has seen from one that was copied over it later.
 *
 * Two restores of one snapshot have equal bytes, and the mark beside the files survives such a copy. The times of the files would tell, but
 * a wrong clock or a backup that is put back falsifies them. So the member writes a few words into the database, where they go with it.
 * They lie in the unused rest of its first page, which etcd neither reads nor includes in a checksum.
 *
 * The files of an etcd that has served until its takeover are not marked, because an operator may go back to them.
 */
import { closeSync, fstatSync, fsyncSync, futimesSync, openSync, readSync, writeSync } from "node:fs";
import { join } from "node:path";
import { RESTORED_TERM } from "@quorate/lifecycle";
import { changeRecord, hasTakenOver, isEtcdFolder, ownDirectoryIn, readRecord } from "@quorate/member-folder";
import { etcdPlaces, lastLogFile } from "./etcd-folder";

const MARK = Buffer.from("A member of Quorate has gone on from this database. It lacks all writes since.");
/** The first page has at least 4096 bytes, of which etcd uses 80. */
const OFFSET = 1024;

export function isSeenRestore(databasePath: string): boolean {
  const found = Buffer.alloc(MARK.length);
  withFile(databasePath, "r", (file) => readSync(file, found, 0, found.length, OFFSET));
  return found.equals(MARK);
}

/** Marks the restored database in a data folder, if it has one, and notes that no other is left. @throws A file can't be written. */
export function markRestore(folder: string, walDir: string | undefined): void {
  const nodeDir = join(ownDirectoryIn(folder), "member");
  if (readRecord(nodeDir).etcdRestore.isMarked === true) return;
  const places = etcdPlaces(folder, walDir);
  const log = isEtcdFolder(folder) ? lastLogFile(places) : undefined;
  const entries = hasTakenOver(folder) ? [log?.last] : (log?.snapshots ?? []);
  const isRestored = entries.some((entry) => entry?.term === RESTORED_TERM);
  const writtenAt = isRestored ? withFile(join(places.snapshots, "db"), "r+", mark) : undefined;
  changeRecord(nodeDir, (record) => ({
    ...record,
    etcdRestore: { ...record.etcdRestore, isMarked: true, writtenAt },
  }));
}

/** @returns The time of the file, which stays. A later time would look like a new restore. */
function mark(file: number): number {
  const { atimeMs, mtimeMs } = fstatSync(file);
  writeSync(file, MARK, 0, MARK.length, OFFSET);
  futimesSync(file, atimeMs / 1000, mtimeMs / 1000);
  fsyncSync(file);
  return mtimeMs;
}

function withFile<T>(path: string, flags: string, use: (file: number) => T): T {
  const file = openSync(path, flags);
  try {
    return use(file);
  } finally {
    closeSync(file);
  }
}
