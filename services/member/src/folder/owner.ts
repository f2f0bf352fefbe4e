/* eslint-disable quorate/no-blocking-calls -- runs only in a command */
import { existsSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { loadEngine } from "@quorate/raft-node";
import { loadFileLocks } from "./file-lock";

/** If root runs this, it goes on as the owner of `path`, or of the nearest directory above it that exists. */
export async function becomeOwnerOf(path: string): Promise<void> {
  if (!existsSync(path)) return await becomeOwnerOf(dirname(path));
  const { uid, gid } = statSync(path);
  if (process.getuid?.() !== 0 || uid === 0) return;
  // That user may be unable to read the program's files.
  loadEngine();
  await loadFileLocks();
  process.setgroups!([gid]);
  process.setgid!(gid);
  process.setuid!(uid);
}
