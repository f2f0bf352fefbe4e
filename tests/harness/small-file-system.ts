import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { temporaryDirectory, type TemporaryDirectory } from "./temporary-directory";

/** Like `describe`, but skipped if `smallFileSystem` doesn't work: only root can mount a file system. */
export function onLinuxAsRoot(title: string, suite: () => void): void {
  if (process.platform === "linux" && process.getuid?.() === 0) return describe(title, suite);
  process.stderr.write(`Skipped "${title}": to mount a small file system takes Linux and root.\n`);
  describe.skip(title, suite);
}

/** Fills the file system completely. */
export function fillUp(path: string): void {
  for (const size of [1024 * 1024, 4096, 1]) {
    const chunk = Buffer.alloc(size);
    try {
      for (;;) writeFileSync(path, chunk, { flag: "a" });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ENOSPC") throw error;
    }
  }
}

/** Creates a file system in memory, with its own directory. `name` is the last part of its path. */
export async function smallFileSystem(size: string, name = "mount"): Promise<TemporaryDirectory> {
  const parent = await temporaryDirectory("disk");
  const path = join(parent.path, name);
  mkdirSync(path);
  execFileSync("mount", ["-t", "tmpfs", "-o", `size=${size}`, "tmpfs", path]);
  return {
    path,
    [Symbol.asyncDispose]: async () => {
      execFileSync("umount", ["-l", path]);
      await parent[Symbol.asyncDispose]();
    },
  };
}
