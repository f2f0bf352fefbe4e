/* eslint-disable quorate/no-blocking-calls -- the marker is read at the start */
import { rmSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { tryReadJsonFile, formatStoredJson } from "@quorate/storage";
import * as z from "zod";
import { bootId } from "../disk/boot-id";

/** The stop marker. It is written when a member has stopped gracefully, and removed by its next start. */
const STOP_FILE = "stopped.json";

/** `at`: milliseconds since the boot, by a clock that never goes back. */
const STOP_JSON = { format: 1, schema: z.object({ boot: z.string(), at: z.number() }) };

/**
 * Records that this member gets no messages from a leader from now on. Errors are ignored: without the
 * marker, the member only starts a little later.
 */
export async function writeStopMarker(directory: string): Promise<void> {
  const boot = bootId();
  if (boot === undefined) return;
  try {
    await writeFile(join(directory, STOP_FILE), formatStoredJson(STOP_JSON, { boot, at: sinceBootMs() }));
  } catch {
    // The disk is full, or the directory is gone.
  }
}

/**
 * Returns for how many milliseconds this member has certainly had no contact with a leader, and removes the
 * stop marker. 0: it may have had contact just before it exited.
 */
export function takeDowntimeMs(directory: string): number {
  const path = join(directory, STOP_FILE);
  const marker = tryReadJsonFile(path, STOP_JSON);
  // If the file can't be removed, the next start would believe it. So this start fails.
  rmSync(path, { force: true });
  return marker !== undefined && marker.boot === bootId() ? Math.max(0, sinceBootMs() - marker.at) : 0;
}

function sinceBootMs(): number {
  return Number(process.hrtime.bigint() / 1_000_000n);
}
