import { readFileSync, rmSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { bootId } from "../disk/boot-id";

/** Written when a member has stopped in order, and removed by its next start. */
const STOP_FILE = "stopped.json";

interface StopMark {
  readonly boot: string;
  /** Milliseconds since the boot, by a clock that never goes back. */
  readonly at: number;
}

/** Notes that this member hears no leader from now on. Without the note it only starts a little later. */
export async function markStop(directory: string): Promise<void> {
  const boot = bootId();
  if (boot === undefined) return;
  try {
    await writeFile(
      join(directory, STOP_FILE),
      JSON.stringify({ boot, at: sinceBootMs() } satisfies StopMark),
    );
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
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- at the start
    const { boot, at } = JSON.parse(readFileSync(path, "utf8")) as StopMark;
    const silentMs = boot === bootId() ? sinceBootMs() - at : 0;
    return Number.isFinite(silentMs) ? Math.max(0, silentMs) : 0;
  } catch {
    return 0;
  } finally {
    // If it can't be removed, the next start must not believe it, so this one fails.
    // eslint-disable-next-line quorate/no-blocking-calls -- at the start
    rmSync(path, { force: true });
  }
}

function sinceBootMs(): number {
  return Number(process.hrtime.bigint() / 1_000_000n);
}
