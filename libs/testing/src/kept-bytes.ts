/** The memory that these views keep alive: the whole of each buffer in which one of them lies. */
export function bytesKeptBy(views: readonly Uint8Array[]): number {
  let bytes = 0;
  for (const { byteLength } of new Set(views.map(({ buffer }) => buffer))) bytes += byteLength;
  return bytes;
}

/** Bytes as they arrive at a quiet member: in a slab of Node's pool whose rest is garbage. */
export function aloneInSlab(length: number, fill: number): Uint8Array {
  return new Uint8Array(Buffer.poolSize).subarray(0, length).fill(fill);
}
