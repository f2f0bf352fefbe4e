/* eslint-disable quorate/no-blocking-calls -- runs only in a command */
import { existsSync, lstatSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory } from "@quorate/files";
import { nextNumberedName } from "./numbered-directories";
import { explainFence, FENCE_FILE, readFence } from "./fence-marker";

/**
 * The member can't be recovered. Nothing was changed, and the message tells the operator what to do instead.
 */
export class RecoveryRefusedError extends Error {
  override readonly name = "RecoveryRefusedError";
}

const STATE_DIRECTORY = "state";
export const CORRUPT_STATE_PREFIX = "state.damaged-";
/**
 * The prefix of an empty file whose name records when a corrupt state was quarantined. A time in a file name
 * needs no disk space, and survives a copy of the directory.
 */
const QUARANTINE_TIME_PREFIX = "set-aside-at-";
/**
 * The file in which a raft-node records which writes its state database may have lost. If the file is
 * missing, any write may have been lost.
 */
export const BOOT_FILE = "state-boot.json";

/**
 * Repairs a member that was fenced (stopped from voting and serving) because its state is corrupt. Moves the
 * corrupt state into quarantine and removes the fence marker. The log, the vote and the identity stay, and
 * nothing is deleted. At its next start the member builds a new state from its log or from another member's
 * snapshot.
 *
 * Every step can be repeated after a crash, because the fence marker is removed last.
 *
 * @returns The new path of the corrupt state; `undefined` if there was none.
 * @throws {RecoveryRefusedError} The member is not fenced, its log is corrupt, or no other member has its
 *   data.
 */
export function recoverMember(dataDir: string): string | undefined {
  const fenceMarker = existsSync(join(dataDir, "raft")) ? readFence(dataDir) : undefined;
  if (fenceMarker === undefined) {
    throw new RecoveryRefusedError(
      `No fenced member is in ${dataDir}: there is nothing to recover. Give the member's own --data-dir.`,
    );
  }
  if (fenceMarker.part !== "state" || fenceMarker.isOnlyCopy) {
    throw new RecoveryRefusedError(`Cannot recover it. ${explainFence(dataDir, fenceMarker)}`);
  }
  const quarantinePath = join(dataDir, nextNumberedName(dataDir, CORRUPT_STATE_PREFIX));
  const hasState = existsSync(join(dataDir, STATE_DIRECTORY));
  if (hasState) renameSync(join(dataDir, STATE_DIRECTORY), quarantinePath);
  // Syncs the rename before the fence marker is removed. Otherwise a crash could leave the corrupt state in
  // place without the marker.
  syncDirectory(dataDir);
  if (hasState && lstatSync(quarantinePath).isDirectory())
    writeFileSync(join(quarantinePath, `${QUARANTINE_TIME_PREFIX}${Date.now()}`), "");
  rmSync(join(dataDir, BOOT_FILE), { force: true });
  rmSync(join(dataDir, FENCE_FILE));
  syncDirectory(dataDir);
  return hasState ? quarantinePath : undefined;
}

/**
 * Returns when a corrupt state was quarantined, in milliseconds since 1970. If the file that records this
 * time is missing, the directory's ctime is used.
 */
export function quarantinedAt(path: string): number {
  const stats = lstatSync(path);
  const timeFile = stats.isDirectory()
    ? readdirSync(path).find((name) => name.startsWith(QUARANTINE_TIME_PREFIX))
    : undefined;
  return timeFile === undefined ? stats.ctimeMs : Number(timeFile.slice(QUARANTINE_TIME_PREFIX.length));
}
