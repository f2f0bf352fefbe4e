/* eslint-disable quorate/no-blocking-calls -- the rule looks at the callers of these functions */
import { closeSync, fsyncSync, openSync, renameSync, writeFileSync } from "node:fs";
import { open, rename, writeFile, mkdir } from "node:fs/promises";
import { dirname } from "node:path";

/**
 * Replaces a text file atomically: a crash or power loss leaves the old file or the new one. The new file is durable when this
 * returns.
 */
export function replaceFile(path: string, text: string): void {
  writeFileSync(`${path}.new`, text, { mode: 0o600, flush: true });
  renameSync(`${path}.new`, path);
  syncDirectory(dirname(path));
}

/** Like {@link replaceFile}, but a hanging disk doesn't block the thread. The caller must not begin a second write before the end. */
export async function replaceFileAsync(path: string, text: string): Promise<void> {
  await writeFile(`${path}.new`, text, { mode: 0o600, flush: true });
  await rename(`${path}.new`, path);
  await syncDirectoryAsync(dirname(path));
}

/** Makes new and deleted names in a directory durable. */
export function syncDirectory(path: string): void {
  const directory = openSync(path, "r");
  try {
    fsyncSync(directory);
  } finally {
    closeSync(directory);
  }
}

export async function syncDirectoryAsync(path: string): Promise<void> {
  await using directory = await open(path, "r");
  await directory.sync();
}

/** Makes a directory and those above it. Node says "no such file" for most failures of that, so this asks the system again. */
export async function makeDirectory(path: string, mode?: number): Promise<void> {
  try {
    await mkdir(path, { recursive: true, mode });
  } catch (error) {
    const { code, path: missing } = error as NodeJS.ErrnoException;
    if (code === "ENOENT" && missing !== undefined) await mkdir(missing, { mode });
    throw error;
  }
}
