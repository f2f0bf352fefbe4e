/** The threads that keep their heaps within the memory budget. */
export const THREADS = ["main", "applier", "log-writer", "reader"] as const;

export type ThreadName = (typeof THREADS)[number];

const HEADROOM_INDEX = 2 * THREADS.length;

/**
 * Memory statistics that the threads of a process share through a `SharedArrayBuffer`. Only one thread writes
 * each number.
 */
export class SharedMemoryStats {
  readonly #cells: Float64Array;

  constructor(
    readonly memory = new SharedArrayBuffer((HEADROOM_INDEX + 1) * Float64Array.BYTES_PER_ELEMENT),
  ) {
    this.#cells = new Float64Array(memory);
  }

  /** How much more the process may allocate before it is under memory pressure. */
  get headroomBytes(): number {
    return this.#cells[HEADROOM_INDEX]!;
  }

  set headroomBytes(bytes: number) {
    this.#cells[HEADROOM_INDEX] = bytes;
  }

  heapBytes(thread: ThreadName): number {
    return this.#cells[2 * THREADS.indexOf(thread)]!;
  }

  bufferBytes(thread: ThreadName): number {
    return this.#cells[2 * THREADS.indexOf(thread) + 1]!;
  }

  record(thread: ThreadName, heapBytes: number, bufferBytes: number): void {
    const index = 2 * THREADS.indexOf(thread);
    this.#cells[index] = heapBytes;
    this.#cells[index + 1] = bufferBytes;
  }
}
