/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync, mkdirSync, readdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { maxOf } from "@quorate/base";
import { syncDirectory } from "@quorate/files";

/**
 * Returns the names in `directory` that begin with `prefix`. Used to find quarantined data: a member never
 * deletes data that it stops using, but moves the data to a directory whose name is a prefix and a number.
 */

export function namesWithPrefix(directory: string, prefix: string): string[] {
  return existsSync(directory) ? readdirSync(directory).filter((name) => name.startsWith(prefix)) : [];
}

/** Returns `prefix` followed by a number that is higher than in all existing names with this prefix. */
export function nextNumberedName(directory: string, prefix: string): string {
  const numbers = namesWithPrefix(directory, prefix).map((name) => Number(name.slice(prefix.length)));
  return `${prefix}${1 + maxOf([0, ...numbers.filter(Number.isInteger)])}`;
}

/**
 * Durably moves the given files from `sourceDirectory` to `destination`, in the given order. Missing files
 * are skipped, so the call can be repeated after a crash.
 */
export function moveInto(destination: string, sourceDirectory: string, names: readonly string[]): void {
  mkdirSync(destination, { recursive: true, mode: 0o700 });
  syncDirectory(sourceDirectory);
  for (const name of names)
    if (existsSync(join(sourceDirectory, name)))
      renameSync(join(sourceDirectory, name), join(destination, name));
  syncDirectory(destination);
  syncDirectory(sourceDirectory);
}
