/* eslint-disable quorate/no-blocking-calls -- runs only in a command */
import { existsSync, lstatSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory } from "@quorate/files";
import { nextNumberedName } from "./numbered-directories";
import { explainFence, FENCE_FILE, readFence } from "./fence-marker";

/** The member can't be recovered. Nothing was changed, and the text says what else to do. */
export class RecoveryRefusedError extends Error {
  override readonly name = "RecoveryRefusedError";
}

const STATE = "state";
export const CORRUPT_STATE_PREFIX = "state.damaged-";
/**
 * The prefix of an empty file whose name records when a corrupt state was quarantined. It needs no disk
 * space, and survives a copy of the directory.
 */
const QUARANTINE_TIME_PREFIX = "set-aside-at-";
/**
 * A raft-node's record of the writes that its state may have lost. Without this file it may have lost any.
 */
export const BOOT_FILE = "state-boot.json";

/**
 * Quarantines the corrupt state of a fenced member and lifts the fence. Log, vote and identity stay. At its
 * next start the member builds a new state from its log or from another member's snapshot. Nothing is
 * deleted.
 *
 * Every step can be repeated after a crash, because the fence is removed last.
 *
 * @returns The new path of the corrupt state; `undefined` if there was none.
 * @throws {RecoveryRefusedError} The member is not fenced, its log is corrupt, or no other member has its
 *   data.
 */
export function recoverMember(dataDir: string): string | undefined {
  const marker = existsSync(join(dataDir, "raft")) ? readFence(dataDir) : undefined;
  if (marker === undefined) {
    throw new RecoveryRefusedError(
      `No fenced member is in ${dataDir}: there is nothing to recover. Give the member's own --data-dir.`,
    );
  }
  if (marker.part !== "state" || marker.isOnlyCopy) {
    throw new RecoveryRefusedError(`Cannot recover it. ${explainFence(dataDir, marker)}`);
  }
  const quarantinePath = join(dataDir, nextNumberedName(dataDir, CORRUPT_STATE_PREFIX));
  const hasState = existsSync(join(dataDir, STATE));
  if (hasState) renameSync(join(dataDir, STATE), quarantinePath);
  syncDirectory(dataDir); // first, so that a crash can't leave a corrupt state without its fence
  if (hasState && lstatSync(quarantinePath).isDirectory())
    writeFileSync(join(quarantinePath, `${QUARANTINE_TIME_PREFIX}${Date.now()}`), "");
  rmSync(join(dataDir, BOOT_FILE), { force: true });
  rmSync(join(dataDir, FENCE_FILE));
  syncDirectory(dataDir);
  return hasState ? quarantinePath : undefined;
}

/**
 * Returns when a corrupt state was quarantined, in milliseconds since 1970. Without the file that records
 * this, the directory's ctime is used.
 */
export function quarantinedAt(path: string): number {
  const stats = lstatSync(path);
  const timeFile = stats.isDirectory()
    ? readdirSync(path).find((name) => name.startsWith(QUARANTINE_TIME_PREFIX))
    : undefined;
  return timeFile === undefined ? stats.ctimeMs : Number(timeFile.slice(QUARANTINE_TIME_PREFIX.length));
}
