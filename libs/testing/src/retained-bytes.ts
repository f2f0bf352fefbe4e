/** Returns the memory that these views keep alive: the full size of each underlying buffer. */
export function retainedBufferBytes(views: readonly Uint8Array[]): number {
  let bytes = 0;
  for (const { byteLength } of new Set(views.map(({ buffer }) => buffer))) bytes += byteLength;
  return bytes;
}

/**
 * Uses up the current slab of Node's shared `Buffer` pool with throwaway allocations, as happens in an idle
 * member between two writes.
 */
export function exhaustBufferPool(): void {
  for (let part = 0; part < 4; part += 1) Buffer.allocUnsafe(Buffer.poolSize / 4);
}
