/* eslint-disable quorate/no-blocking-calls -- runs only at the start */
import { existsSync, lstatSync, mkdirSync, readdirSync, renameSync, statfsSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory, type DamagedPart } from "@quorate/storage";

const PREFIX = "set-aside-";
/** The directory's name until everything is in it. */
const UNFINISHED = "setting-aside";
/** See `recoverMember`. */
const STATE_PREFIX = "state.damaged-";
const HOUR_MS = 3_600_000;
const MIB = 1024 * 1024;

/**
 * Moves all of a member into a new directory inside `dataDir`, which may be the root of a volume. Nothing is deleted. After a
 * crash, a second call finishes the work.
 *
 * @returns The new directory.
 */
export function setAside(dataDir: string): string {
  const unfinished = join(dataDir, UNFINISHED);
  mkdirSync(unfinished, { recursive: true, mode: 0o700 });
  syncDirectory(dataDir);
  for (const name of namesInUse(dataDir)) renameSync(join(dataDir, name), join(unfinished, name));
  syncDirectory(unfinished);
  syncDirectory(dataDir);
  const numbers = namesWith(PREFIX, dataDir).map((name) => Number(name.slice(PREFIX.length)) || 0);
  const aside = join(dataDir, `${PREFIX}${numbers.reduce((most, one) => Math.max(most, one), 0) + 1}`);
  renameSync(unfinished, aside);
  syncDirectory(dataDir);
  return aside;
}

export function isSettingAside(dataDir: string): boolean {
  return existsSync(join(dataDir, UNFINISHED));
}

export function hasSetAside(dataDir: string): boolean {
  return namesWith(PREFIX, dataDir).length > 0;
}

/** Returns why the damaged part must not be set aside and fetched again now. */
export function hindranceOnDisk(
  dataDir: string,
  part: DamagedPart,
  {
    perHourMax,
    now,
    freeBytes = freeBytesIn(dataDir),
  }: { readonly perHourMax: number; readonly now: number; readonly freeBytes?: number },
): string | undefined {
  const names = part === "state" ? ["state"] : namesInUse(dataDir);
  const neededBytes = names.reduce((sum, name) => sum + bytesOf(join(dataDir, name)), 0);
  if (freeBytes < neededBytes)
    return (
      `the disk has no room for a new copy beside the damaged one: it needs ${Math.ceil(neededBytes / MIB)} MiB, and has ` +
      `${Math.floor(freeBytes / MIB)}. Enlarge it, or move ${PREFIX}* and ${STATE_PREFIX}* out of ${dataDir}`
    );
  // The leader counts replacements. It doesn't know of states that were fetched again.
  const recent = namesWith(STATE_PREFIX, dataDir).filter(
    (name) => now - lstatSync(join(dataDir, name)).ctimeMs < HOUR_MS,
  );
  if (part === "log" || recent.length < perHourMax) return undefined;
  return `the state was damaged and fetched again ${recent.length} times within an hour (--auto-heal-limit). Check the disk and the memory`;
}

function namesInUse(dataDir: string): string[] {
  const stays = (name: string): boolean =>
    [UNFINISHED, "lost+found", "ballast"].includes(name) ||
    name.startsWith(PREFIX) ||
    name.startsWith(STATE_PREFIX);
  return readdirSync(dataDir).filter((name) => !stays(name));
}

function namesWith(prefix: string, dataDir: string): string[] {
  return existsSync(dataDir) ? readdirSync(dataDir).filter((name) => name.startsWith(prefix)) : [];
}

function freeBytesIn(dataDir: string): number {
  const { bavail, bsize } = statfsSync(dataDir);
  return bavail * bsize;
}

function bytesOf(path: string): number {
  const found = lstatSync(path, { throwIfNoEntry: false });
  if (found?.isDirectory() !== true) return found?.size ?? 0;
  return readdirSync(path).reduce((sum, name) => sum + bytesOf(join(path, name)), 0);
}
