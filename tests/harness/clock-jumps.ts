import { closeSync, constants, mkdirSync, openSync, writeSync } from "node:fs";
import { dirname } from "node:path";

import { compileLibrary } from "./preloaded-library";

// Changes the wall clock of real processes, see tests/faults/disks-and-clocks/clock-jumps.c.

/**
 * Returns environment variables that give a process and its children their own wall clock. The clock is
 * correct until it is set.
 *
 * @param file Identifies the clock. Created here, together with its directory.
 */
export function clockEnvironment(file: string): Record<string, string> {
  mkdirSync(dirname(file), { recursive: true });
  setClock(file, 0);
  return { LD_PRELOAD: compileLibrary("clock-jumps"), CLOCK_JUMPS_FILE: file };
}

/**
 * Sets the clock in `file`.
 *
 * @param aheadMs The difference to this machine's clock, in whole milliseconds. If it is negative, the clock
 *   is behind.
 */
export function setClock(file: string, aheadMs: number): void {
  const offsetBytes = Buffer.alloc(8);
  offsetBytes.writeBigInt64LE(BigInt(aheadMs));
  // Never replaces the file, because processes have mapped it.
  const clock = openSync(file, constants.O_RDWR | constants.O_CREAT);
  try {
    writeSync(clock, offsetBytes, 0, offsetBytes.length, 0);
  } finally {
    closeSync(clock);
  }
}
