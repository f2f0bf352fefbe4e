/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Identity } from "@quorate/lifecycle";
import { hasBegun } from "./record/record-file";
import { readMember } from "./record/member-file";
import { givenDirectory, type DirectoryOptions } from "./member-directory";

/** Returns whether the directory has the data of a member that has run, of Quorate or of etcd. Flags for the first start don't count then. */
export function hasData(options: DirectoryOptions): boolean {
  const dataDir = givenDirectory(options);
  if (existsSync(join(dataDir, "member", "snap"))) return true;
  try {
    return hasBegun(join(dataDir, "member")) || storedIn(options)?.hasRun === true;
  } catch {
    return true; // the start reports the corruption
  }
}

/** Returns the name of the cluster of a member that has run. So neither a restart nor the first start after a restore needs the token. */
export function storedCluster(options: DirectoryOptions): string | undefined {
  try {
    const stored = storedIn(options);
    return stored?.hasRun === true ? stored.cluster : undefined;
  } catch {
    return undefined; // the start reports the corruption
  }
}

function storedIn(options: DirectoryOptions): Identity | undefined {
  const dataDir = givenDirectory(options);
  // A member that has taken over etcd's data has its own in a directory beside them.
  const found = [dataDir, join(dataDir, "quorate")].map(readMember);
  return found.find((stored) => stored?.hasRun === true);
}
