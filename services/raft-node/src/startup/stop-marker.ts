/* eslint-disable quorate/no-blocking-calls -- the marker is read at the start */
import { rmSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { tryReadJsonFile, formatStoredJson } from "@quorate/storage";
import * as z from "zod";
import { bootId } from "../disk/boot-id";

/** The stop marker. It is written when a member has stopped gracefully, and removed by its next start. */
const STOP_MARKER_FILE = "stopped.json";

/**
 * The format of the stop marker file. `boot` is the machine's boot id, and `at` is the stop time in monotonic
 * milliseconds since that boot.
 */
const STOP_MARKER_FORMAT = { format: 1, schema: z.object({ boot: z.string(), at: z.number() }) };

/**
 * Writes the stop marker file, which records when this member stopped hearing from a leader. Errors are
 * ignored: without the marker, the next start only takes a little longer.
 */
export async function writeStopMarker(directory: string): Promise<void> {
  const boot = bootId();
  if (boot === undefined) return;
  try {
    await writeFile(
      join(directory, STOP_MARKER_FILE),
      formatStoredJson(STOP_MARKER_FORMAT, { boot, at: sinceBootMs() }),
    );
  } catch {
    // The disk is full, or the directory is gone.
  }
}

/**
 * Returns how long this member has been stopped, in milliseconds, and removes the stop marker. During that
 * time it has certainly heard from no leader. Returns 0 if the stop time is unknown.
 */
export function takeDowntimeMs(directory: string): number {
  const path = join(directory, STOP_MARKER_FILE);
  const marker = tryReadJsonFile(path, STOP_MARKER_FORMAT);
  // If the marker can't be removed, a later start would wrongly rely on it. So an error here fails this
  // start.
  rmSync(path, { force: true });
  return marker !== undefined && marker.boot === bootId() ? Math.max(0, sinceBootMs() - marker.at) : 0;
}

function sinceBootMs(): number {
  return Number(process.hrtime.bigint() / 1_000_000n);
}
