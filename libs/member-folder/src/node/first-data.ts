/* eslint-disable quorate/no-blocking-calls -- runs only at the start */
import { existsSync, readdirSync, renameSync, rmdirSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory } from "@quorate/files";
import { moveInto } from "./aside";

/** Holds the data of `--initial-backup` while they are restored. */
export const STAGED_DATA = "initial-backup.new";
/** The name of that directory once the data are whole. */
const WHOLE = "initial-backup.done";

/**
 * Makes the staged data those of the raft-node. Its directory may be the root of a volume, which no rename can replace. So the files move
 * one by one, and after a crash a second call finishes the work.
 */
export function placeStagedData(dataDir: string): void {
  const whole = join(dataDir, WHOLE);
  if (!existsSync(whole)) renameSync(join(dataDir, STAGED_DATA), whole);
  syncDirectory(dataDir);
  moveInto(dataDir, whole, readdirSync(whole));
  rmdirSync(whole);
  syncDirectory(dataDir);
}

export function isPlacingData(dataDir: string): boolean {
  return existsSync(join(dataDir, WHOLE));
}
