/* eslint-disable quorate/no-blocking-calls -- runs in the applier thread */
import { join } from "node:path";
import { tryReadJsonFile, writeJsonFile } from "@quorate/storage";
import * as z from "zod";
import { BOOT_FILE } from "@quorate/member-directory";
import { bootId } from "../disk/boot-id";

/**
 * The format of the boot marker file. `boot` is the id of the machine's boot during which the file was
 * written.
 */
const BOOT_JSON = { format: 1, schema: z.object({ boot: z.string(), mayHaveAppliedUpTo: z.int() }) };

/**
 * Returns the index up to which this member may have applied entries that are missing from its state. The
 * state isn't synced with each write, so the last writes survive a crash of the process but not a power loss.
 *
 * @param lastLogIndex The last index of the Raft log. No later entry can have been applied.
 */
export function mayHaveAppliedUpTo(directory: string, lastLogIndex: number): number {
  const path = join(directory, BOOT_FILE);
  const currentBootId = bootId() ?? "";
  const marker = tryReadJsonFile(path, BOOT_JSON);
  if (currentBootId !== "" && marker?.boot === currentBootId) return marker.mayHaveAppliedUpTo;
  writeJsonFile(path, BOOT_JSON, { boot: currentBootId, mayHaveAppliedUpTo: lastLogIndex });
  return lastLogIndex;
}
