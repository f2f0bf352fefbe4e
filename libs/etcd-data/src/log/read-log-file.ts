import { viewOf } from "../bbolt/page-layout";
import { InputFile } from "../file/input-file";
import { frameEnd, LENGTH_BYTES } from "./log-file";

const BLOCK_BYTES = 1024 * 1024;

/** Reads a file of the log from the frame at `offset` on. Most of the zeros behind the last frame are left out. */
export function readLogFile(path: string, offset: number): Uint8Array {
  using file = new InputFile(path);
  // Memory that is never written costs nothing.
  const bytes = new Uint8Array(Math.max(file.size - offset, 0));
  const view = viewOf(bytes);
  let filled = 0;
  for (let at: number | undefined = 0; at !== undefined; at = frameEnd(view, at)) {
    if (at + LENGTH_BYTES > filled)
      filled += file.readInto(
        bytes.subarray(filled, Math.min(at + BLOCK_BYTES, bytes.length)),
        offset + filled,
      );
    if (at + LENGTH_BYTES > filled) break;
  }
  return bytes.subarray(0, filled);
}
