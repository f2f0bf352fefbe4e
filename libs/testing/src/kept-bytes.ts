/** The memory that these views keep alive: the whole of each buffer in which one of them lies. */
export function bytesKeptBy(views: readonly Uint8Array[]): number {
  let bytes = 0;
  for (const { byteLength } of new Set(views.map(({ buffer }) => buffer))) bytes += byteLength;
  return bytes;
}

/** Fills a slab of Node's pool with garbage, as a quiet member does between two writes. */
export function useUpPool(): void {
  for (let part = 0; part < 4; part += 1) Buffer.allocUnsafe(Buffer.poolSize / 4);
}
