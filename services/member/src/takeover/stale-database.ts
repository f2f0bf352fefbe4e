/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { closeSync, fstatSync, fsyncSync, futimesSync, openSync, writeSync } from "node:fs";
import { join } from "node:path";
import {
  DatabaseReader,
  InputFile,
  createStaleMarker,
  detectStaleness,
  type Staleness,
} from "@quorate/etcd-data";
import { hasTakenOver, isEtcdDirectory } from "@quorate/member-directory";
import { etcdPaths } from "./etcd-directory";

/**
 * Marks etcd's database file as outdated after Quorate has taken over the directory. The file gets no more
 * writes, so it must not be mistaken for a current backup. See `stale-marker.ts`.
 *
 * @throws The file can't be read or written.
 */
export function markStaleDatabase(directory: string): void {
  if (!hasTakenOver(directory) || !isEtcdDirectory(directory)) return;
  using file = new InputFile(join(etcdPaths(directory).snapshots, "db"));
  const reader = new DatabaseReader(file);
  if (detectStaleness(reader, file.readAt) !== "left-behind")
    writeKeepingMtime(file.path, createStaleMarker(reader));
}

/** Returns whether, and in which way, an etcd database is outdated because Quorate has taken over from it. */
export function stalenessAt(databasePath: string): Staleness | undefined {
  using file = new InputFile(databasePath);
  return detectStaleness(new DatabaseReader(file), file.readAt);
}

/**
 * Writes bytes into a database file, and preserves the file's modification time. A newer time would make the
 * file look like a new restore.
 *
 * @returns The preserved modification time, in milliseconds.
 */
export function writeKeepingMtime(
  databasePath: string,
  { offset, bytes }: { readonly offset: number; readonly bytes: Uint8Array },
): number {
  const fileDescriptor = openSync(databasePath, "r+");
  try {
    const { atimeMs, mtimeMs } = fstatSync(fileDescriptor);
    writeSync(fileDescriptor, bytes, 0, bytes.length, offset);
    futimesSync(fileDescriptor, atimeMs / 1000, mtimeMs / 1000);
    fsyncSync(fileDescriptor);
    return mtimeMs;
  } finally {
    closeSync(fileDescriptor);
  }
}
