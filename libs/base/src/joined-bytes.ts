export type ByteSource = Uint8Array | JoinedBytes;

export function piecesOf(bytes: ByteSource): readonly Uint8Array[] {
  return bytes instanceof JoinedBytes ? bytes.pieces : [bytes];
}

/** Reads several arrays as one. Joining them would take their memory a second time. */
export class JoinedBytes {
  readonly length: number;

  constructor(readonly pieces: readonly Uint8Array[]) {
    this.length = pieces.reduce((sum, { length }) => sum + length, 0);
  }

  /** @returns A view if the bytes lie in one piece, otherwise a copy. */
  subarray(start: number, end: number): Uint8Array {
    const found: Uint8Array[] = [];
    let offset = 0;
    for (const piece of this.pieces) {
      if (offset >= end) break;
      if (offset + piece.length > start)
        found.push(piece.subarray(Math.max(0, start - offset), end - offset));
      offset += piece.length;
    }
    return found.length === 1 ? found[0]! : Buffer.concat(found);
  }
}
