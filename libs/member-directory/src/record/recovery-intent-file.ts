/* eslint-disable quorate/no-blocking-calls -- a small file, which is used only at the start or in a command */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory } from "@quorate/files";
import type { RecoveryIntent } from "@quorate/lifecycle";
import { writeJsonFile } from "@quorate/storage";
import { SUCCESSION } from "../record-schema";
import { readRecoveryFile } from "./recovery-file";

/**
 * The file with the recovery intent: what the operator has confirmed in `quorate recover`. It lies in the
 * raft-node's directory, so only the owner of the data can write it. It isn't a part of the record, because a
 * running member writes that too.
 */
export const SUCCESSION_FILE = "succession.json";
export const SUCCESSION_FORMAT = 1;

const INTENT_JSON = { format: SUCCESSION_FORMAT, schema: SUCCESSION };

export function hasInPlaceIntent(nodeDir: string): boolean {
  return existsSync(join(nodeDir, SUCCESSION_FILE));
}

export function readInPlaceIntent(nodeDir: string): RecoveryIntent | undefined {
  return readRecoveryFile(join(nodeDir, SUCCESSION_FILE), INTENT_JSON);
}

export function writeInPlaceIntent(nodeDir: string, intent: RecoveryIntent): void {
  writeJsonFile(join(nodeDir, SUCCESSION_FILE), INTENT_JSON, intent);
}

export function removeInPlaceIntent(nodeDir: string): void {
  rmSync(join(nodeDir, SUCCESSION_FILE), { force: true });
  syncDirectory(nodeDir);
}
