/* eslint-disable quorate/no-blocking-calls -- the mark is read at the start */
import { rmSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { readJsonFileIfWhole, storedJson } from "@quorate/storage";
import * as z from "zod";
import { bootId } from "../disk/boot-id";

/** Written when a member has stopped in order, and removed by its next start. */
const STOP_FILE = "stopped.json";

/** `at`: milliseconds since the boot, by a clock that never goes back. */
const STOP_JSON = { format: 1, schema: z.object({ boot: z.string(), at: z.number() }) };

/** Notes that this member hears no leader from now on. Without the note it only starts a little later. */
export async function markStop(directory: string): Promise<void> {
  const boot = bootId();
  if (boot === undefined) return;
  try {
    await writeFile(join(directory, STOP_FILE), storedJson(STOP_JSON, { boot, at: sinceBootMs() }));
  } catch {
    // The disk is full, or the directory is gone.
  }
}

/**
 * Returns for how many milliseconds this member has certainly heard no leader, and forgets it. 0: it may have heard one just before it
 * ended.
 */
export function takeSilentMs(directory: string): number {
  const path = join(directory, STOP_FILE);
  const mark = readJsonFileIfWhole(path, STOP_JSON);
  // If the file can't be removed, the next start would believe it. So this start fails.
  rmSync(path, { force: true });
  return mark !== undefined && mark.boot === bootId() ? Math.max(0, sinceBootMs() - mark.at) : 0;
}

function sinceBootMs(): number {
  return Number(process.hrtime.bigint() / 1_000_000n);
}
