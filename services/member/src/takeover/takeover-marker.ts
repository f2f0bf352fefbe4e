/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { randomUUID } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory } from "@quorate/files";
import { readRecord } from "@quorate/member-directory";

/**
 * A takeover marker is an empty directory with the same name in etcd's `member` and in Quorate's directory.
 * It says that the two belong together. Contents, inodes and times can't say that: a snapshot that is
 * restored twice gives the same bytes, and a copy of the directory changes the rest. etcd ignores the marker.
 */

const PREFIX = "taken-over-";

export function isTakeoverMarker(name: string): boolean {
  return name.startsWith(PREFIX);
}

export function listTakeoverMarkers(directory: string): string[] {
  return existsSync(directory) ? readdirSync(directory).filter(isTakeoverMarker) : [];
}

/** Returns the marker that `member` has if it belongs to Quorate's directory `dataDir`. */
export function expectedTakeoverMarker(dataDir: string): string | undefined {
  const [marker] = listTakeoverMarkers(dataDir);
  if (marker !== undefined) return marker;
  // With this name, a start that was killed between writing the two markers still recognizes the first one.
  const directoryId = readRecord(join(dataDir, "member")).directoryId;
  return directoryId && PREFIX + directoryId;
}

/**
 * Writes both markers. That in `member` comes first, because a marker in `dataDir` alone means that `member`
 * was replaced.
 */
export function markTakeover(directory: string, dataDir: string): void {
  const marker = expectedTakeoverMarker(dataDir) ?? PREFIX + randomUUID();
  for (const parent of [join(directory, "member"), dataDir]) {
    if (existsSync(join(parent, marker))) continue;
    mkdirSync(join(parent, marker), { recursive: true, mode: 0o700 });
    syncDirectory(parent);
    syncDirectory(directory);
  }
}

export function removeTakeoverMarkers(directory: string, markers = listTakeoverMarkers(directory)): void {
  const present = markers.filter((marker) => existsSync(join(directory, marker)));
  for (const marker of present) rmSync(join(directory, marker), { recursive: true });
  if (present.length > 0) syncDirectory(directory);
}
