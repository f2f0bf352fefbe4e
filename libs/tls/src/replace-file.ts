/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { randomUUID } from "node:crypto";
import { renameSync, rmSync, writeFileSync } from "node:fs";

/** Writes a file that is never seen half written. Unless `mode` says otherwise, only its owner can read it. */
export function replaceFile(path: string, content: string, mode = 0o600): void {
  const unfinished = `${path}.${randomUUID()}`;
  try {
    writeFileSync(unfinished, content, { mode, flag: "wx" });
    renameSync(unfinished, path);
  } finally {
    rmSync(unfinished, { force: true });
  }
}
