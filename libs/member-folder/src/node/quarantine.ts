/* eslint-disable quorate/no-blocking-calls -- runs only at the start */
import { existsSync, lstatSync, readdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory } from "@quorate/files";
import { fileSystemOf } from "@quorate/options";
import { asideNames, freeAsideName, moveInto } from "./aside";
import type { DamagedPart } from "./fence-mark";
import { DAMAGED_STATE_PREFIX as STATE_PREFIX, quarantinedAt } from "./recover-member";

const PREFIX = "set-aside-";
/** The directory's name until everything is in it. */
const UNFINISHED = "setting-aside";
/** Holds a copy while it is measured. */
export const SCRATCH = "measured.copy";
/** It says where the backups are, which matters most while the data are quarantined. */
export const SOURCES_FILE = "sources.json";
const HOUR_MS = 3_600_000;
const MIB = 1024 * 1024;

/**
 * Moves all of a member into a new directory inside `dataDir`, which may be the root of a volume. After a crash, a second call
 * finishes the work.
 *
 * @returns The new directory.
 */
export function quarantineData(dataDir: string): string {
  moveInto(join(dataDir, UNFINISHED), dataDir, namesInUse(dataDir));
  const aside = join(dataDir, freeAsideName(dataDir, PREFIX));
  renameSync(join(dataDir, UNFINISHED), aside);
  syncDirectory(dataDir);
  return aside;
}

export function isQuarantining(dataDir: string): boolean {
  return existsSync(join(dataDir, UNFINISHED));
}

/** Returns the directories with quarantined data in `dataDir`. */
export function quarantinedIn(dataDir: string): string[] {
  return asideNames(dataDir, PREFIX).map((name) => join(dataDir, name));
}

/** Returns why the corrupt part must not be quarantined and fetched again now. */
export function hindranceOnDisk(
  dataDir: string,
  part: DamagedPart,
  {
    perHourMax,
    now,
    freeBytes = fileSystemOf(dataDir).freeBytes,
  }: { readonly perHourMax: number; readonly now: number; readonly freeBytes?: number },
): string | undefined {
  const names = part === "state" ? ["state"] : namesInUse(dataDir);
  const neededBytes = names.reduce((sum, name) => sum + bytesOf(join(dataDir, name)), 0);
  if (freeBytes < neededBytes)
    return (
      `the disk has no room for a new copy beside the corrupt one: it needs ${Math.ceil(neededBytes / MIB)} MiB, and has ` +
      `${Math.floor(freeBytes / MIB)}. Enlarge it, or move ${PREFIX}* and ${STATE_PREFIX}* out of ${dataDir}`
    );
  // The leader counts replacements. It doesn't know of states that were fetched again.
  const recent = asideNames(dataDir, STATE_PREFIX).filter(
    (name) => Math.abs(now - quarantinedAt(join(dataDir, name))) < HOUR_MS,
  );
  if (part === "log" || recent.length < perHourMax) return undefined;
  return `the state was corrupt and fetched again ${recent.length} times within an hour (--auto-heal-limit). Check the disk and the memory`;
}

function namesInUse(dataDir: string): string[] {
  const stays = (name: string): boolean =>
    [UNFINISHED, "lost+found", "ballast", SOURCES_FILE].includes(name) ||
    // `quorate recover` prepares there what takes the place of these data.
    name.startsWith("recovery.") ||
    name.startsWith(PREFIX) ||
    name.startsWith(STATE_PREFIX);
  return readdirSync(dataDir).filter((name) => !stays(name));
}

function bytesOf(path: string): number {
  const found = lstatSync(path, { throwIfNoEntry: false });
  if (found?.isDirectory() !== true) return found?.size ?? 0;
  return readdirSync(path).reduce((sum, name) => sum + bytesOf(join(path, name)), 0);
}
