/* eslint-disable quorate/no-blocking-calls -- runs only at the start */
import { existsSync, lstatSync, readdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory } from "@quorate/files";
import { inspectFileSystem } from "@quorate/options";
import { namesWithPrefix, nextNumberedName, moveInto } from "./numbered-directories";
import type { CorruptPart } from "./fence-marker";
import { CORRUPT_STATE_PREFIX as STATE_PREFIX, quarantinedAt } from "./recover-member";

const QUARANTINE_PREFIX = "set-aside-";
/** The name of the quarantine directory until everything has been moved into it. */
const UNFINISHED_QUARANTINE_DIRECTORY = "setting-aside";
/** The name of a temporary directory that holds a copy of a member's data while that copy is inspected. */
export const SCRATCH_DIRECTORY = "measured.copy";
/**
 * The file that records where the cluster's backups are. This file is never moved into quarantine, because
 * the backups matter most when a member's data are quarantined.
 */
export const SOURCES_FILE = "sources.json";
const HOUR_MS = 3_600_000;
const MIB = 1024 * 1024;

/**
 * Quarantines a member's data by moving the data into a new subdirectory of `dataDir`. `dataDir` itself isn't
 * renamed, because it may be the root of a volume. After a crash, a second call finishes the move.
 *
 * @returns The new subdirectory.
 */
export function quarantineData(dataDir: string): string {
  moveInto(join(dataDir, UNFINISHED_QUARANTINE_DIRECTORY), dataDir, namesToQuarantine(dataDir));
  const quarantineDirectory = join(dataDir, nextNumberedName(dataDir, QUARANTINE_PREFIX));
  renameSync(join(dataDir, UNFINISHED_QUARANTINE_DIRECTORY), quarantineDirectory);
  syncDirectory(dataDir);
  return quarantineDirectory;
}

export function isQuarantining(dataDir: string): boolean {
  return existsSync(join(dataDir, UNFINISHED_QUARANTINE_DIRECTORY));
}

/** Returns the directories with quarantined data in `dataDir`. */
export function listQuarantined(dataDir: string): string[] {
  return namesWithPrefix(dataDir, QUARANTINE_PREFIX).map((name) => join(dataDir, name));
}

/**
 * Checks whether a member may now quarantine its corrupt state or log, and fetch it again. Returns the reason
 * if it may not, and `undefined` if it may.
 */
export function reasonNotToQuarantine(
  dataDir: string,
  part: CorruptPart,
  {
    perHourMax,
    now,
    freeBytes = inspectFileSystem(dataDir).freeBytes,
  }: { readonly perHourMax: number; readonly now: number; readonly freeBytes?: number },
): string | undefined {
  const names = part === "state" ? ["state"] : namesToQuarantine(dataDir);
  const neededBytes = names.reduce((sum, name) => sum + diskUsage(join(dataDir, name)), 0);
  if (freeBytes < neededBytes)
    return (
      `the disk has no room for a new copy beside the corrupt one: it needs ${Math.ceil(neededBytes / MIB)} MiB, and has ` +
      `${Math.floor(freeBytes / MIB)}. Enlarge it, or move ${QUARANTINE_PREFIX}* and ${STATE_PREFIX}* out of ${dataDir}`
    );
  // Enforces `--auto-heal-limit` for corrupt states. The member must do that itself. The leader limits how
  // often members are replaced, but doesn't learn when a member only fetches its state again.
  const recentlyQuarantinedStates = namesWithPrefix(dataDir, STATE_PREFIX).filter(
    (name) => Math.abs(now - quarantinedAt(join(dataDir, name))) < HOUR_MS,
  );
  if (part === "log" || recentlyQuarantinedStates.length < perHourMax) return undefined;
  return `the state was corrupt and fetched again ${recentlyQuarantinedStates.length} times within an hour (--auto-heal-limit). Check the disk and the memory`;
}

function namesToQuarantine(dataDir: string): string[] {
  const staysInPlace = (name: string): boolean =>
    [UNFINISHED_QUARANTINE_DIRECTORY, "lost+found", "ballast", SOURCES_FILE].includes(name) ||
    // `quorate recover` builds the replacement for the member's data in such a directory.
    name.startsWith("recovery.") ||
    name.startsWith(QUARANTINE_PREFIX) ||
    name.startsWith(STATE_PREFIX);
  return readdirSync(dataDir).filter((name) => !staysInPlace(name));
}

function diskUsage(path: string): number {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats?.isDirectory() !== true) return stats?.size ?? 0;
  return readdirSync(path).reduce((sum, name) => sum + diskUsage(join(path, name)), 0);
}
