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
const UNFINISHED_DIRECTORY = "setting-aside";
/** A temporary directory that holds a replica while it is inspected. */
export const SCRATCH_DIRECTORY = "measured.copy";
/**
 * The file that says where the backups are. It is never quarantined, because that is when it matters most.
 */
export const SOURCES_FILE = "sources.json";
const HOUR_MS = 3_600_000;
const MIB = 1024 * 1024;

/**
 * Moves all of a member into a new directory inside `dataDir`, which may be the root of a volume. After a
 * crash, a second call finishes the work.
 *
 * @returns The new directory.
 */
export function quarantineData(dataDir: string): string {
  moveInto(join(dataDir, UNFINISHED_DIRECTORY), dataDir, namesToQuarantine(dataDir));
  const quarantineDirectory = join(dataDir, nextNumberedName(dataDir, QUARANTINE_PREFIX));
  renameSync(join(dataDir, UNFINISHED_DIRECTORY), quarantineDirectory);
  syncDirectory(dataDir);
  return quarantineDirectory;
}

export function isQuarantining(dataDir: string): boolean {
  return existsSync(join(dataDir, UNFINISHED_DIRECTORY));
}

/** Returns the directories with quarantined data in `dataDir`. */
export function listQuarantined(dataDir: string): string[] {
  return namesWithPrefix(dataDir, QUARANTINE_PREFIX).map((name) => join(dataDir, name));
}

/** Returns why the corrupt part must not be quarantined and fetched again now. */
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
  // The leader limits how often members are replaced. It doesn't learn of states that were fetched again, so
  // those are counted here.
  const recent = namesWithPrefix(dataDir, STATE_PREFIX).filter(
    (name) => Math.abs(now - quarantinedAt(join(dataDir, name))) < HOUR_MS,
  );
  if (part === "log" || recent.length < perHourMax) return undefined;
  return `the state was corrupt and fetched again ${recent.length} times within an hour (--auto-heal-limit). Check the disk and the memory`;
}

function namesToQuarantine(dataDir: string): string[] {
  const stays = (name: string): boolean =>
    [UNFINISHED_DIRECTORY, "lost+found", "ballast", SOURCES_FILE].includes(name) ||
    // `quorate recover` prepares the replacement of these data there.
    name.startsWith("recovery.") ||
    name.startsWith(QUARANTINE_PREFIX) ||
    name.startsWith(STATE_PREFIX);
  return readdirSync(dataDir).filter((name) => !stays(name));
}

function diskUsage(path: string): number {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats?.isDirectory() !== true) return stats?.size ?? 0;
  return readdirSync(path).reduce((sum, name) => sum + diskUsage(join(path, name)), 0);
}
