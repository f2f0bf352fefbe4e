import { JoinedBytes, recycleOnRelease, releaseBuffer } from "@quorate/base";

/** Collects the slices of a large range response until the last one has arrived. */
export interface ResponseCollector {
  /** Takes ownership of encoded key-values, and releases their memory when it is done with them. */
  add(kvs: Uint8Array): void;
  /** Releases all key-values that were added so far. The collector can be used again afterwards. */
  drop(): void;
  /**
   * Completes the response. `head` and `tail` are the encoded fields before and after the key-values. The
   * receiver of the result must release its memory.
   */
  finish(head: Uint8Array, tail: Uint8Array): { readonly bytes: Uint8Array; readonly chunks?: JoinedBytes };
}

/**
 * Collects a response as a list of chunks, for a caller that writes them to its socket one by one. The slices
 * aren't copied.
 */
export class ChunkedCollector implements ResponseCollector {
  readonly #chunks: Uint8Array[] = [];

  add(kvs: Uint8Array): void {
    this.#chunks.push(kvs);
  }

  drop(): void {
    for (const chunk of this.#chunks.splice(0)) releaseBuffer(chunk);
  }

  finish(head: Uint8Array, tail: Uint8Array): ReturnType<ResponseCollector["finish"]> {
    return { bytes: head, chunks: new JoinedBytes([...this.#chunks.splice(0), tail]) };
  }
}

/** Collects a response in one buffer, for a caller that needs a single array. */
export class ContiguousCollector implements ResponseCollector {
  /** Grows in place, so slices are copied once and only written bytes take memory. */
  readonly #buffer: ArrayBuffer;

  constructor(bytesMax: number) {
    this.#buffer = new ArrayBuffer(0, { maxByteLength: bytesMax });
  }

  add(kvs: Uint8Array): void {
    const start = this.#buffer.byteLength;
    this.#buffer.resize(start + kvs.length);
    new Uint8Array(this.#buffer, start, kvs.length).set(kvs);
    releaseBuffer(kvs);
  }

  drop(): void {
    this.#buffer.resize(0);
  }

  finish(head: Uint8Array, tail: Uint8Array): ReturnType<ResponseCollector["finish"]> {
    // Concatenated protobuf messages merge, so the header may come last.
    this.add(head);
    this.add(tail);
    const bytes = new Uint8Array(this.#buffer, 0, this.#buffer.byteLength);
    // Free the buffer as soon as the response is sent. Its share of the memory budget goes to the next
    // response at once, and the garbage collector may run much later.
    recycleOnRelease(bytes, (memory) => memory.resize(0));
    return { bytes };
  }
}
