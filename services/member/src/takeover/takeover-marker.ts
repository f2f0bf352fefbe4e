/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { randomUUID } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory } from "@quorate/files";
import { readRecord } from "@quorate/member-directory";

/**
 * The name prefix of takeover markers. A marker is an empty directory. One is created in etcd's `member/`,
 * and one with the same name in Quorate's directory, to show that the two directories belong together.
 * Contents, inodes and file times can't show that: restoring a snapshot twice gives the same bytes, and
 * copying a directory changes inodes and times. etcd ignores the marker.
 */

const MARKER_PREFIX = "taken-over-";

export function isTakeoverMarker(name: string): boolean {
  return name.startsWith(MARKER_PREFIX);
}

export function listTakeoverMarkers(directory: string): string[] {
  return existsSync(directory) ? readdirSync(directory).filter(isTakeoverMarker) : [];
}

/**
 * Returns the name of the takeover marker that etcd's `member/` must have if it belongs to Quorate's
 * directory `dataDir`.
 */
export function expectedTakeoverMarker(dataDir: string): string | undefined {
  const [marker] = listTakeoverMarkers(dataDir);
  if (marker !== undefined) return marker;
  // The name is derived from the directory id. So if the process is killed between writing the two markers,
  // the next start still recognizes the first marker.
  const directoryId = readRecord(join(dataDir, "member")).directoryId;
  return directoryId && MARKER_PREFIX + directoryId;
}

/**
 * Writes the takeover marker into etcd's `member/`, and then into `dataDir`. The order matters, because a
 * marker only in `dataDir` means that the operator has replaced `member/`.
 */
export function markTakeover(directory: string, dataDir: string): void {
  const marker = expectedTakeoverMarker(dataDir) ?? MARKER_PREFIX + randomUUID();
  for (const parent of [join(directory, "member"), dataDir]) {
    if (existsSync(join(parent, marker))) continue;
    mkdirSync(join(parent, marker), { recursive: true, mode: 0o700 });
    syncDirectory(parent);
    syncDirectory(directory);
  }
}

export function removeTakeoverMarkers(directory: string, markers = listTakeoverMarkers(directory)): void {
  const existingMarkers = markers.filter((marker) => existsSync(join(directory, marker)));
  for (const marker of existingMarkers) rmSync(join(directory, marker), { recursive: true });
  if (existingMarkers.length > 0) syncDirectory(directory);
}
