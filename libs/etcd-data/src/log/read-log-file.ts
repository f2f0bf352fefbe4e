import { toDataView } from "../bbolt/page-layout";
import { InputFile } from "../file/input-file";
import { frameEnd, FRAME_LENGTH_BYTES } from "./log-file";

const READ_BLOCK_BYTES = 1024 * 1024;

/**
 * Reads an etcd WAL file, starting with the frame at `offset`. Reading stops soon after the last frame, so
 * most of the preallocated zeros are not read.
 */
export function readLogFile(path: string, offset: number): Uint8Array {
  using file = new InputFile(path);
  // The buffer has the size of the whole file. That is cheap, because the operating system allocates memory
  // only for the pages that are written.
  const bytes = new Uint8Array(Math.max(file.size - offset, 0));
  const view = toDataView(bytes);
  let bytesRead = 0;
  for (
    let frameOffset: number | undefined = 0;
    frameOffset !== undefined;
    frameOffset = frameEnd(view, frameOffset)
  ) {
    if (frameOffset + FRAME_LENGTH_BYTES > bytesRead)
      bytesRead += file.readInto(
        bytes.subarray(bytesRead, Math.min(frameOffset + READ_BLOCK_BYTES, bytes.length)),
        offset + bytesRead,
      );
    if (frameOffset + FRAME_LENGTH_BYTES > bytesRead) break;
  }
  return bytes.subarray(0, bytesRead);
}
