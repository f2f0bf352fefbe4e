import {
  appendFileSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";

import { faultsDirectoryOf } from "./disk-faults";

export interface PowerLoss {
  /**
   * Returns a random number in [0, 1): the fraction of unsynced data at the end of a file that is kept,
   * because a kernel may write them at any time. Default: no unsynced data are kept.
   */
  readonly random?: () => number;
}

/**
 * Changes the files to what a power loss would have left on the disk: only synced content with synced names.
 * All processes that use the disk must have ended, and none may start before this returns.
 *
 * @param dataDir The disk of processes that ran with `diskFaultsEnvironment` since it was empty, or since
 *   `markAllDurable`.
 * @returns The number of lost bytes and names.
 */
export function losePower(dataDir: string, loss: PowerLoss = {}): { bytes: number; names: number } {
  const faultsDirectory = faultsDirectoryOf(dataDir);
  const before = inventory(dataDir);
  const tornTails =
    loss.random === undefined
      ? new Map<string, Buffer>()
      : randomTornTails(faultsDirectory, before, loss.random);
  const root = idOf(faultsDirectory, dataDir);
  for (const name of readdirSync(dataDir)) rmSync(join(dataDir, name), { recursive: true });
  if (root !== undefined) restore(faultsDirectory, root, dataDir, tornTails);
  markAllDurable(dataDir);
  const after = inventory(dataDir);
  const bytesIn = (files: ReadonlyMap<string, number>): number =>
    [...files.values()].reduce((a, b) => a + b, 0);
  return {
    bytes: bytesIn(before) - bytesIn(after),
    names: [...before.keys()].filter((path) => !after.has(path)).length,
  };
}

/** Restarts the record of a disk: all its current data count as durable. */
export function markAllDurable(dataDir: string): void {
  const faultsDirectory = faultsDirectoryOf(dataDir);
  for (const part of ["live", "files", "folders", "frozen"]) {
    rmSync(join(faultsDirectory, part), { recursive: true, force: true });
    mkdirSync(join(faultsDirectory, part), { recursive: true });
  }
  recordDirectory(faultsDirectory, dataDir);
}

function recordDirectory(faultsDirectory: string, directory: string): string {
  const id = newId(faultsDirectory, directory);
  const lines = readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) return `d ${recordDirectory(faultsDirectory, path)} ${entry.name}\n`;
    if (!entry.isFile()) return [];
    const file = newId(faultsDirectory, path);
    copyFileSync(path, join(faultsDirectory, "files", file));
    return `f ${file} ${entry.name}\n`;
  });
  writeFileSync(join(faultsDirectory, "folders", id), lines.join(""));
  return id;
}

function newId(faultsDirectory: string, path: string): string {
  const { ino } = statSync(path);
  const id = `${ino}-0`;
  // A file with a hard link comes here twice.
  if (idOf(faultsDirectory, path) === undefined) symlinkSync(id, join(faultsDirectory, "live", `${ino}`));
  return id;
}

function restore(
  faultsDirectory: string,
  id: string,
  to: string,
  tornTails: ReadonlyMap<string, Buffer>,
): void {
  for (const { kind, id: child, name } of durableEntries(faultsDirectory, id)) {
    const path = join(to, name);
    if (kind === "d") {
      mkdirSync(path);
      restore(faultsDirectory, child, path, tornTails);
      continue;
    }
    const durable = join(faultsDirectory, "files", child);
    if (existsSync(durable)) copyFileSync(durable, path);
    else writeFileSync(path, ""); // the name was synced, but not the content
    const tail = tornTails.get(child);
    if (tail !== undefined) appendFileSync(path, tail);
  }
}

/** Returns the durable content of a directory; nothing if it was never synced. */
function durableEntries(faultsDirectory: string, id: string): { kind: string; id: string; name: string }[] {
  const list = join(faultsDirectory, "folders", id);
  if (!existsSync(list)) return [];
  return readFileSync(list, "utf8")
    .split("\n")
    .slice(0, -1)
    .map((line) => {
      const [kind = "", child = ""] = line.split(" ", 2);
      return { kind, id: child, name: line.slice(kind.length + child.length + 2) };
    });
}

/** For each file id, a random part of the unsynced data at the end of the file. */
function randomTornTails(
  faultsDirectory: string,
  present: ReadonlyMap<string, number>,
  random: () => number,
): ReadonlyMap<string, Buffer> {
  const tailsById = new Map<string, Buffer>();
  for (const [path, size] of [...present].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const id = idOf(faultsDirectory, path);
    const durable = id === undefined ? undefined : join(faultsDirectory, "files", id);
    if (id === undefined || durable === undefined || !existsSync(durable)) continue;
    const from = statSync(durable).size;
    if (size > from)
      tailsById.set(id, readFileSync(path).subarray(from, from + Math.floor(random() * (size - from + 1))));
  }
  return tailsById;
}

/**
 * Returns the id under which the library tracks a file, or `undefined` if no process has opened the file or
 * synced its directory.
 */
function idOf(faultsDirectory: string, path: string): string | undefined {
  try {
    return readlinkSync(join(faultsDirectory, "live", `${statSync(path).ino}`));
  } catch {
    return undefined;
  }
}

/** The sizes of all files in a directory and its subdirectories. */
function inventory(directory: string): ReadonlyMap<string, number> {
  return new Map(
    readdirSync(directory, { recursive: true, withFileTypes: true }).flatMap((entry) => {
      if (!entry.isFile()) return [];
      const path = join(entry.parentPath, entry.name);
      return [[path, statSync(path).size] as const];
    }),
  );
}
