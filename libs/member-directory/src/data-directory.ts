/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Identity } from "@quorate/lifecycle";
import { hasActiveLog } from "./record/record-file";
import { readMember } from "./record/member-file";
import { configuredDataDir, type DirectoryOptions } from "./member-directory";

/**
 * Returns whether the directory has the data of a Quorate or etcd member that has run before. The flags for a
 * first start are then ignored.
 */
export function hasData(options: DirectoryOptions): boolean {
  const dataDir = configuredDataDir(options);
  if (existsSync(join(dataDir, "member", "snap"))) return true;
  try {
    return hasActiveLog(join(dataDir, "member")) || readStoredIdentity(options)?.hasRun === true;
  } catch {
    return true; // the start reports the corruption
  }
}

/**
 * Returns the name of the cluster of a member that has run. So neither a restart nor the first start after a
 * restore needs the token.
 */
export function storedCluster(options: DirectoryOptions): string | undefined {
  try {
    const stored = readStoredIdentity(options);
    return stored?.hasRun === true ? stored.cluster : undefined;
  } catch {
    return undefined; // the start reports the corruption
  }
}

function readStoredIdentity(options: DirectoryOptions): Identity | undefined {
  const dataDir = configuredDataDir(options);
  // A member that has taken over etcd's data keeps its own in a subdirectory beside it.
  const identities = [dataDir, join(dataDir, "quorate")].map(readMember);
  return identities.find((stored) => stored?.hasRun === true);
}
