import { JoinedBytes, lendMemory, returnMemory } from "@quorate/base";

/** The slices of a large range, until the last one has come. */
export interface CollectedAnswer {
  /** Takes over encoded key-values, and returns their memory when it is done with them. */
  add(kvs: Uint8Array): void;
  /** Frees what was added. More may be added afterwards. */
  drop(): void;
  /** Completes the response with its other fields. Its receiver returns the memory. */
  finish(head: Uint8Array, tail: Uint8Array): { readonly bytes: Uint8Array; readonly pieces?: JoinedBytes };
}

/** For a caller that writes pieces to its socket. The slices stay in the memory in which they have arrived. */
export class AnswerInPieces implements CollectedAnswer {
  readonly #pieces: Uint8Array[] = [];

  add(kvs: Uint8Array): void {
    this.#pieces.push(kvs);
  }

  drop(): void {
    for (const piece of this.#pieces.splice(0)) returnMemory(piece);
  }

  finish(head: Uint8Array, tail: Uint8Array): ReturnType<CollectedAnswer["finish"]> {
    return { bytes: head, pieces: new JoinedBytes([...this.#pieces.splice(0), tail]) };
  }
}

/** For a caller that needs one array. */
export class JoinedAnswer implements CollectedAnswer {
  /** Grows in place, so slices are copied once and only written bytes take memory. */
  readonly #buffer: ArrayBuffer;

  constructor(bytesMax: number) {
    this.#buffer = new ArrayBuffer(0, { maxByteLength: bytesMax });
  }

  add(kvs: Uint8Array): void {
    const start = this.#buffer.byteLength;
    this.#buffer.resize(start + kvs.length);
    new Uint8Array(this.#buffer, start, kvs.length).set(kvs);
    returnMemory(kvs);
  }

  drop(): void {
    this.#buffer.resize(0);
  }

  finish(head: Uint8Array, tail: Uint8Array): ReturnType<CollectedAnswer["finish"]> {
    // Concatenated protobuf messages merge, so the header may come last.
    this.add(head);
    this.add(tail);
    const bytes = new Uint8Array(this.#buffer, 0, this.#buffer.byteLength);
    // The buffer is freed as soon as it is sent. The next response gets its share of the budget at once, and the garbage collector may come
    // much later.
    lendMemory(bytes, (memory) => memory.resize(0));
    return { bytes };
  }
}
