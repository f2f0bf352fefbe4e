/* eslint-disable quorate/no-blocking-calls -- runs in the applier thread */
import { join } from "node:path";
import { tryReadJsonFile, writeJsonFile } from "@quorate/storage";
import * as z from "zod";
import { BOOT_FILE } from "@quorate/member-directory";
import { bootId } from "../disk/boot-id";

const BOOT_JSON = { format: 1, schema: z.object({ boot: z.string(), mayHaveAppliedUpTo: z.int() }) };

/**
 * Returns the index up to which this member may have applied entries that its state doesn't show. The state
 * isn't synced with each write, so written data survives the end of the process but not a power loss.
 *
 * @param logEnd No entry after it can have been applied.
 */
export function mayHaveAppliedUpTo(directory: string, logEnd: number): number {
  const path = join(directory, BOOT_FILE);
  const boot = bootId() ?? "";
  const marker = tryReadJsonFile(path, BOOT_JSON);
  if (boot !== "" && marker?.boot === boot) return marker.mayHaveAppliedUpTo;
  writeJsonFile(path, BOOT_JSON, { boot, mayHaveAppliedUpTo: logEnd });
  return logEnd;
}
