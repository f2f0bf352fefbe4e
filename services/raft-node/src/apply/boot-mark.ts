/* eslint-disable quorate/no-blocking-calls -- runs in the applier thread */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { BOOT_FILE, replaceFile } from "@quorate/storage";
import { bootId } from "../disk/boot-id";

interface BootMark {
  readonly boot: string;
  readonly mayHaveAppliedUpTo: number;
}

/**
 * Returns the index up to which this member may have applied entries that its state doesn't show. The state isn't
 * synced with each write, so written data survives the end of the process but not a power loss.
 *
 * @param logEnd No entry after it can have been applied.
 */
export function mayHaveAppliedUpTo(directory: string, logEnd: number): number {
  const path = join(directory, BOOT_FILE);
  const boot = bootId() ?? "";
  const mark = markIn(path);
  if (boot !== "" && mark?.boot === boot) return mark.mayHaveAppliedUpTo;
  replaceFile(path, `${JSON.stringify({ boot, mayHaveAppliedUpTo: logEnd })}\n`);
  return logEnd;
}

/** Returns `undefined` if the file is missing or can't be read. */
function markIn(path: string): BootMark | undefined {
  try {
    const { boot, mayHaveAppliedUpTo } = JSON.parse(readFileSync(path, "utf8")) as BootMark;
    return Number.isSafeInteger(mayHaveAppliedUpTo) ? { boot, mayHaveAppliedUpTo } : undefined;
  } catch {
    return undefined;
  }
}
