/**
 * Reads `length` bytes of a file from `offset` on, or fewer at the end of the file. The returned bytes must
 * not change later.
 */
export type ReadAt = (offset: number, length: number) => Uint8Array;

/** Reads from a file that is completely in memory. */
export function readFromMemory(file: Uint8Array): ReadAt {
  return (offset, length) => file.subarray(offset, offset + length);
}
