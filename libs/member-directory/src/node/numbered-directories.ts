/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync, mkdirSync, readdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { maxOf } from "@quorate/base";
import { syncDirectory } from "@quorate/files";

/**
 * Data that a member gives up are never deleted. They are quarantined in a directory whose name is a prefix
 * and a number.
 */

export function namesWithPrefix(directory: string, prefix: string): string[] {
  return existsSync(directory) ? readdirSync(directory).filter((name) => name.startsWith(prefix)) : [];
}

/** Returns a name with a higher number than all others of this prefix. */
export function nextNumberedName(directory: string, prefix: string): string {
  const numbers = namesWithPrefix(directory, prefix).map((name) => Number(name.slice(prefix.length)));
  return `${prefix}${1 + maxOf([0, ...numbers.filter(Number.isInteger)])}`;
}

/**
 * Moves those of `names` that exist in `from`, in this order, and makes that durable. After a crash it may be
 * repeated.
 */
export function moveInto(destination: string, from: string, names: readonly string[]): void {
  mkdirSync(destination, { recursive: true, mode: 0o700 });
  syncDirectory(from);
  for (const name of names)
    if (existsSync(join(from, name))) renameSync(join(from, name), join(destination, name));
  syncDirectory(destination);
  syncDirectory(from);
}
