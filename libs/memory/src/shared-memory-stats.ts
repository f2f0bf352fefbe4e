/** The threads that keep their heaps within the memory budget. */
export const THREADS = ["main", "applier", "log-writer", "reader"] as const;

export type ThreadName = (typeof THREADS)[number];

/**
 * The index of the number that holds the process's memory headroom. Before it come two numbers for each
 * thread: heap bytes and buffer bytes.
 */
const HEADROOM_INDEX = 2 * THREADS.length;

/**
 * Memory statistics that the threads of a process share through a `SharedArrayBuffer`. Only one thread writes
 * each number.
 */
export class SharedMemoryStats {
  readonly #sharedNumbers: Float64Array;

  constructor(
    readonly memory = new SharedArrayBuffer((HEADROOM_INDEX + 1) * Float64Array.BYTES_PER_ELEMENT),
  ) {
    this.#sharedNumbers = new Float64Array(memory);
  }

  /** How much more the process may allocate before it is under memory pressure. */
  get headroomBytes(): number {
    return this.#sharedNumbers[HEADROOM_INDEX]!;
  }

  set headroomBytes(bytes: number) {
    this.#sharedNumbers[HEADROOM_INDEX] = bytes;
  }

  heapBytes(thread: ThreadName): number {
    return this.#sharedNumbers[2 * THREADS.indexOf(thread)]!;
  }

  bufferBytes(thread: ThreadName): number {
    return this.#sharedNumbers[2 * THREADS.indexOf(thread) + 1]!;
  }

  record(thread: ThreadName, heapBytes: number, bufferBytes: number): void {
    const index = 2 * THREADS.indexOf(thread);
    this.#sharedNumbers[index] = heapBytes;
    this.#sharedNumbers[index + 1] = bufferBytes;
  }
}
