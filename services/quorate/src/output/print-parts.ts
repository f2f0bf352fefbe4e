import type { Writable } from "node:stream";

/**
 * Writes the parts no faster than the reader takes them. Otherwise all would wait in memory behind a pipe.
 *
 * It doesn't listen for errors, because the program ends when its output is lost.
 */
export async function printParts(
  parts: Iterable<Uint8Array>,
  output: Writable = process.stdout,
): Promise<void> {
  for (const part of parts) {
    output.write(part);
    if (output.writableNeedDrain) await new Promise((resolve) => output.once("drain", resolve));
  }
}
