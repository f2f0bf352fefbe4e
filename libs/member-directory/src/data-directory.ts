/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Identity } from "@quorate/lifecycle";
import { hasActiveLog } from "./record/record-file";
import { readMemberIdentity } from "./record/member-file";
import { configuredDataDir, type DirectoryOptions } from "./member-directory";

/**
 * Returns whether the directory has the data of a Quorate or etcd member that has run before. The flags for a
 * first start are then ignored.
 */
export function hasMemberData(options: DirectoryOptions): boolean {
  const dataDir = configuredDataDir(options);
  if (existsSync(join(dataDir, "member", "snap"))) return true;
  try {
    return hasActiveLog(join(dataDir, "member")) || readStoredIdentity(options)?.hasRun === true;
  } catch {
    return true; // a file is corrupt; the member's startup reports that later
  }
}

/**
 * Returns the cluster name that is stored in the data directory, if the member has run before. Because the
 * name is stored, a restart needs no `--initial-cluster-token`, and neither does the first start after a
 * restore.
 */
export function storedCluster(options: DirectoryOptions): string | undefined {
  try {
    const storedIdentity = readStoredIdentity(options);
    return storedIdentity?.hasRun === true ? storedIdentity.cluster : undefined;
  } catch {
    return undefined; // a file is corrupt; the member's startup reports that later
  }
}

function readStoredIdentity(options: DirectoryOptions): Identity | undefined {
  const dataDir = configuredDataDir(options);
  // A member that has taken over an etcd data directory keeps its own files in the subdirectory `quorate`.
  const identities = [dataDir, join(dataDir, "quorate")].map(readMemberIdentity);
  return identities.find((identity) => identity?.hasRun === true);
}
