import { accessSync, constants, existsSync } from "node:fs";
import { dirname } from "node:path";

/** Outputs of `--log-outputs` that are no files. */
const STREAMS: ReadonlySet<string> = new Set(["default", "stdout", "stderr", "systemd/journal"]);

/** @returns A sentence for each file that can't be written. */
export function checkLogOutputs(outputs: readonly string[]): string[] {
  return outputs.flatMap((path) => {
    if (STREAMS.has(path)) return [];
    try {
      accessSync(existsSync(path) ? path : dirname(path), constants.W_OK);
      return [];
    } catch (error) {
      return [`--log-outputs: ${path} can't be written: ${(error as Error).message}`];
    }
  });
}
