/* eslint-disable quorate/no-blocking-calls -- runs only in a command */
import { existsSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { loadEngine } from "@quorate/raft-node";
import { loadFileLocks } from "./file-lock";

export interface Owner {
  readonly uid: number;
  readonly gid: number;
}

/** Returns the owner of `path`, or of the nearest directory above it that exists. */
export function ownerOf(path: string): Owner {
  return existsSync(path) ? statSync(path) : ownerOf(dirname(path));
}

/** If this process runs as root, switches it to this user and the user's groups. */
export async function becomeUser({ uid, gid }: Owner): Promise<void> {
  if (process.getuid?.() !== 0 || uid === 0) return;
  // Load the native libraries first, because the new user may be unable to read this program's files.
  loadEngine();
  await loadFileLocks();
  try {
    // Node's types lack this function.
    (process as unknown as { initgroups(user: number, group: number): void }).initgroups(uid, gid);
  } catch {
    process.setgroups!([gid]); // the user of a container may have no entry in /etc/passwd
  }
  process.setgid!(gid);
  process.setuid!(uid);
}
