/* eslint-disable quorate/no-blocking-calls -- a small file, which is used only at the start or in a command */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory } from "@quorate/files";
import type { InPlaceOrder } from "@quorate/lifecycle";
import { writeJsonFile } from "@quorate/storage";
import { SUCCESSION } from "../record-schema";
import { readRecoveryFile } from "./recovery-file";

/**
 * What the operator has confirmed in `quorate recover`. It is a file in the raft-node's directory, so only the owner of the data can give it.
 * It isn't a part of the record, which a running member writes too.
 */
export const SUCCESSION_FILE = "succession.json";
export const SUCCESSION_FORMAT = 1;

const ORDER_JSON = { format: SUCCESSION_FORMAT, schema: SUCCESSION };

export function hasInPlaceOrder(nodeDir: string): boolean {
  return existsSync(join(nodeDir, SUCCESSION_FILE));
}

export function readInPlaceOrder(nodeDir: string): InPlaceOrder | undefined {
  return readRecoveryFile(join(nodeDir, SUCCESSION_FILE), ORDER_JSON);
}

export function writeInPlaceOrder(nodeDir: string, order: InPlaceOrder): void {
  writeJsonFile(join(nodeDir, SUCCESSION_FILE), ORDER_JSON, order);
}

export function removeInPlaceOrder(nodeDir: string): void {
  rmSync(join(nodeDir, SUCCESSION_FILE), { force: true });
  syncDirectory(nodeDir);
}
