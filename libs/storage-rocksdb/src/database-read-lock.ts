/** No database is open for the reader. */
export const CLOSED = 0;
export const OPEN = 1;
/** The reader is using the database, so it must not be closed. */
const READING = 2;

const STATE_INDEX = 0;
const GENERATION_INDEX = 1;

/** An open database. */
export interface SharedDatabase {
  /** Rises each time a database is opened. */
  readonly generation: number;
  /** The address of the native database object. */
  readonly handle: bigint;
}

/**
 * Lets one other thread read a database. Native code crashes if a database is closed during a read. So
 * `close` waits for the reader, and the reader checks before each read that the database is open. The threads
 * use shared memory for this.
 */
export class DatabaseReadLock {
  readonly #cells: Int32Array<SharedArrayBuffer>;
  readonly #handle: BigInt64Array<SharedArrayBuffer>;

  /**
   * Creates a lock, or joins an existing one.
   *
   * @param memory The memory of the lock in another thread.
   */
  constructor(readonly memory = new SharedArrayBuffer(16)) {
    this.#cells = new Int32Array(memory, 0, 2);
    this.#handle = new BigInt64Array(memory, 8, 1);
  }

  open(handle: bigint): void {
    Atomics.store(this.#handle, 0, handle);
    Atomics.add(this.#cells, GENERATION_INDEX, 1);
    Atomics.store(this.#cells, STATE_INDEX, OPEN);
  }

  /**
   * Must be called before the database is closed, from any thread. Waits for the reader, however long its
   * read takes. Idempotent.
   *
   * @param waitMsMax Only for the thread that calls `readerEnded`, because it can't do that while it waits.
   */
  close(waitMsMax = Number.POSITIVE_INFINITY): void {
    while (Atomics.compareExchange(this.#cells, STATE_INDEX, OPEN, CLOSED) === READING) {
      if (Atomics.wait(this.#cells, STATE_INDEX, READING, waitMsMax) === "timed-out") return;
    }
  }

  /** Must be called when the reader's thread has ended. It may have been killed within a read. */
  readerEnded(): void {
    Atomics.compareExchange(this.#cells, STATE_INDEX, READING, OPEN);
    Atomics.notify(this.#cells, STATE_INDEX);
  }

  /**
   * Takes the lock for one read.
   *
   * @returns `undefined` if no database is open. Otherwise `leave` must follow soon.
   */
  enter(): SharedDatabase | undefined {
    if (Atomics.compareExchange(this.#cells, STATE_INDEX, OPEN, READING) !== OPEN) return undefined;
    return {
      generation: Atomics.load(this.#cells, GENERATION_INDEX),
      handle: Atomics.load(this.#handle, 0),
    };
  }

  leave(): void {
    Atomics.store(this.#cells, STATE_INDEX, OPEN);
    Atomics.notify(this.#cells, STATE_INDEX);
  }
}
