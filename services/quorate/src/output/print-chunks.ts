import type { Writable } from "node:stream";

/**
 * Writes chunks with backpressure. Without backpressure, all chunks would be buffered in memory if the reader
 * of a pipe is slow.
 *
 * This function doesn't listen for write errors, because the program exits when its output is closed.
 */
export async function printChunks(
  chunks: Iterable<Uint8Array>,
  output: Writable = process.stdout,
): Promise<void> {
  for (const chunk of chunks) {
    output.write(chunk);
    if (output.writableNeedDrain) await new Promise((resolve) => output.once("drain", resolve));
  }
}
