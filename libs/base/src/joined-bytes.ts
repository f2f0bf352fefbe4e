export type ByteSource = Uint8Array | JoinedBytes;

export function piecesOf(bytes: ByteSource): readonly Uint8Array[] {
  return bytes instanceof JoinedBytes ? bytes.pieces : [bytes];
}

/**
 * A view that treats several byte arrays (`pieces`) as one, without copying them. Concatenating the arrays
 * would double their memory.
 */
export class JoinedBytes {
  readonly length: number;

  constructor(readonly pieces: readonly Uint8Array[]) {
    this.length = pieces.reduce((sum, { length }) => sum + length, 0);
  }

  /**
   * Returns the bytes from `start` to `end`. The result is a view if they lie in one of the underlying
   * arrays, and a copy otherwise.
   */
  subarray(start: number, end: number): Uint8Array {
    const slices: Uint8Array[] = [];
    let offset = 0;
    for (const piece of this.pieces) {
      if (offset >= end) break;
      if (offset + piece.length > start)
        slices.push(piece.subarray(Math.max(0, start - offset), end - offset));
      offset += piece.length;
    }
    return slices.length === 1 ? slices[0]! : Buffer.concat(slices);
  }
}
