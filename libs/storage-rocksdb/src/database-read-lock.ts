/** A state of the read lock: no database is open for the reader. */
export const CLOSED = 0;
/** A state of the read lock: a database is open, and the reader is not using it. */
export const OPEN = 1;
/** A state of the read lock: the reader thread is using the database, so the database must not be closed. */
const READING = 2;

const STATE_INDEX = 0;
const GENERATION_INDEX = 1;

/** An open database, as the reader thread sees it. */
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
  readonly #stateAndGeneration: Int32Array<SharedArrayBuffer>;
  readonly #handle: BigInt64Array<SharedArrayBuffer>;

  /**
   * Creates a lock, or joins an existing one.
   *
   * @param memory The memory of the lock in another thread.
   */
  constructor(readonly memory = new SharedArrayBuffer(16)) {
    this.#stateAndGeneration = new Int32Array(memory, 0, 2);
    this.#handle = new BigInt64Array(memory, 8, 1);
  }

  open(handle: bigint): void {
    Atomics.store(this.#handle, 0, handle);
    Atomics.add(this.#stateAndGeneration, GENERATION_INDEX, 1);
    Atomics.store(this.#stateAndGeneration, STATE_INDEX, OPEN);
  }

  /**
   * Must be called before the database is closed, from any thread. Waits until the reader has finished its
   * current read. Idempotent.
   *
   * @param waitMsMax Limits the wait. Only the thread that calls `readerEnded` needs a limit, because that
   *   thread can't call `readerEnded` while it waits.
   */
  close(waitMsMax = Number.POSITIVE_INFINITY): void {
    while (Atomics.compareExchange(this.#stateAndGeneration, STATE_INDEX, OPEN, CLOSED) === READING) {
      if (Atomics.wait(this.#stateAndGeneration, STATE_INDEX, READING, waitMsMax) === "timed-out") return;
    }
  }

  /**
   * Releases the reader's lock. Must be called when the reader's thread has ended, because the thread may
   * have been killed during a read.
   */
  readerEnded(): void {
    Atomics.compareExchange(this.#stateAndGeneration, STATE_INDEX, READING, OPEN);
    Atomics.notify(this.#stateAndGeneration, STATE_INDEX);
  }

  /**
   * Takes the lock for one read.
   *
   * @returns `undefined` if no database is open. Otherwise `leave` must follow soon.
   */
  enter(): SharedDatabase | undefined {
    if (Atomics.compareExchange(this.#stateAndGeneration, STATE_INDEX, OPEN, READING) !== OPEN)
      return undefined;
    return {
      generation: Atomics.load(this.#stateAndGeneration, GENERATION_INDEX),
      handle: Atomics.load(this.#handle, 0),
    };
  }

  leave(): void {
    Atomics.store(this.#stateAndGeneration, STATE_INDEX, OPEN);
    Atomics.notify(this.#stateAndGeneration, STATE_INDEX);
  }
}
