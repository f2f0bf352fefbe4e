/* eslint-disable quorate/no-blocking-calls -- a small file, which is used only at the start or in a command */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory } from "@quorate/files";
import type { RecoveryIntent } from "@quorate/lifecycle";
import { writeJsonFile } from "@quorate/storage";
import { IN_PLACE_INTENT_SCHEMA } from "../record-schema";
import { readRecoveryFile } from "./recovery-file";

/**
 * The file with the recovery intent: the recovery that the operator has confirmed in `quorate recover`. The
 * file is in the raft-node's directory, so only the owner of the data can write it. The intent is kept apart
 * from the member's lifecycle record, because a running member writes that record concurrently.
 */
export const SUCCESSION_FILE = "succession.json";
/** The version of the file's JSON format. */
export const SUCCESSION_FORMAT = 1;

const RECOVERY_INTENT_JSON = { format: SUCCESSION_FORMAT, schema: IN_PLACE_INTENT_SCHEMA };

/**
 * Returns true if the raft-node's directory has a recovery intent file. "In place" means that the recovery
 * keeps using the data in this directory.
 */
export function hasInPlaceIntent(nodeDir: string): boolean {
  return existsSync(join(nodeDir, SUCCESSION_FILE));
}

export function readInPlaceIntent(nodeDir: string): RecoveryIntent | undefined {
  return readRecoveryFile(join(nodeDir, SUCCESSION_FILE), RECOVERY_INTENT_JSON);
}

export function writeInPlaceIntent(nodeDir: string, recoveryIntent: RecoveryIntent): void {
  writeJsonFile(join(nodeDir, SUCCESSION_FILE), RECOVERY_INTENT_JSON, recoveryIntent);
}

export function removeInPlaceIntent(nodeDir: string): void {
  rmSync(join(nodeDir, SUCCESSION_FILE), { force: true });
  syncDirectory(nodeDir);
}
