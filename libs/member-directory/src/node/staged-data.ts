/* eslint-disable quorate/no-blocking-calls -- runs only at the start */
import { existsSync, readdirSync, renameSync, rmdirSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory } from "@quorate/files";
import { moveInto } from "./numbered-directories";

/** The staging directory into which `--initial-backup` is restored. */
export const STAGED_DATA_DIRECTORY = "initial-backup.new";
/** The name of the staging directory once its data are complete. */
const COMPLETED_STAGING_DIRECTORY = "initial-backup.done";

/**
 * Moves the restored data from the staging directory into the raft-node's directory. The raft-node's
 * directory may be the root of a volume, which can't be replaced by a rename. So the files are moved one by
 * one, and after a crash a second call finishes the move.
 */
export function installStagedData(dataDir: string): void {
  const completeDirectory = join(dataDir, COMPLETED_STAGING_DIRECTORY);
  if (!existsSync(completeDirectory)) renameSync(join(dataDir, STAGED_DATA_DIRECTORY), completeDirectory);
  syncDirectory(dataDir);
  moveInto(dataDir, completeDirectory, readdirSync(completeDirectory));
  rmdirSync(completeDirectory);
  syncDirectory(dataDir);
}

export function isInstallingStagedData(dataDir: string): boolean {
  return existsSync(join(dataDir, COMPLETED_STAGING_DIRECTORY));
}
