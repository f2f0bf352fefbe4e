/** The threads that keep their heap within the budget. */
export const THREADS = ["main", "applier", "log-writer", "reader"] as const;

export type ThreadName = (typeof THREADS)[number];

const ROOM = 2 * THREADS.length;

/** What the threads of a process tell each other about memory. Each number has one thread that writes it. */
export class MemoryCells {
  readonly #cells: Float64Array;

  constructor(readonly memory = new SharedArrayBuffer((ROOM + 1) * Float64Array.BYTES_PER_ELEMENT)) {
    this.#cells = new Float64Array(memory);
  }

  /** What the process may still take before it is short of memory. */
  get roomBytes(): number {
    return this.#cells[ROOM]!;
  }

  set roomBytes(bytes: number) {
    this.#cells[ROOM] = bytes;
  }

  heapBytes(thread: ThreadName): number {
    return this.#cells[2 * THREADS.indexOf(thread)]!;
  }

  bufferBytes(thread: ThreadName): number {
    return this.#cells[2 * THREADS.indexOf(thread) + 1]!;
  }

  measured(thread: ThreadName, heapBytes: number, bufferBytes: number): void {
    const at = 2 * THREADS.indexOf(thread);
    this.#cells[at] = heapBytes;
    this.#cells[at + 1] = bufferBytes;
  }
}
