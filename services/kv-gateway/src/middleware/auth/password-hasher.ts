import { availableParallelism } from "node:os";
import type { Worker } from "node:worker_threads";
import type { User } from "@quorate/auth";
import { FairQueue } from "@quorate/fair";

export interface PasswordTask {
  readonly password: string;
  /** The hash to compare the password with. If absent, the task computes a new hash of the password. */
  readonly hash?: string;
  /** The bcrypt cost factor for a new hash. */
  readonly cost: number;
}

export interface PasswordsOptions {
  readonly startThread: () => Worker;
  /** The bcrypt cost factor for new hashes. Each increment doubles the hashing time. */
  readonly cost: number;
}

/**
 * The capacity of the queue of password tasks. A task normally takes one slot, and runs for about 0.1
 * seconds.
 */
const QUEUE_SLOTS_MAX = 10_000;
/** The maximum number of queue slots that one client may use. */
const CLIENT_QUEUE_SLOTS_MAX = 2000;
/**
 * A queued request stays in memory, so a large request takes one additional queue slot per this many bytes.
 */
const SLOT_BYTES = 8 * 1024;
const THREADS_MAX = 4;
/** bcrypt ignores all bytes after this length. */
export const PASSWORD_BYTES_MAX = 72;

/** A password that is compared with a hash. */
export interface PasswordComparison {
  /** The address of the client. */
  readonly client: string;
  readonly password: string;
  readonly hash: string;
  /** The size of the request that contains the password. A large request takes more queue slots. */
  readonly requestBytes: number;
  /**
   * Called just before the comparison starts. If it returns false, the comparison is dropped and its callback
   * is never called.
   */
  readonly shouldProceed: () => boolean;
}

interface WaitingTask {
  readonly shouldProceed?: () => boolean;
  readonly task: PasswordTask;
  readonly done: (result: string | boolean | undefined) => void;
}

/**
 * Hashes passwords in a pool of threads, which leaves half of the CPUs to other work. Clients are queued
 * fairly.
 */
export class PasswordHasher {
  readonly #threadsMax = Math.min(THREADS_MAX, Math.max(1, Math.floor(availableParallelism() / 2)));
  readonly #taskQueue = new FairQueue<WaitingTask>();
  readonly #idleWorkers: Worker[] = [];
  /** The running tasks, by their threads. */
  readonly #runningTasks = new Map<Worker, WaitingTask>();

  constructor(private readonly options: PasswordsOptions) {}

  /**
   * Hashes a password.
   *
   * @param client The address of the client.
   * @returns False if too many passwords wait. Then `done` isn't called.
   */
  hash(client: string, password: string, done: (hash: string | undefined) => void): boolean {
    const task = { password, cost: this.options.cost };
    return this.#enqueue(client, {
      task,
      done: (result) => done(typeof result === "string" ? result : undefined),
    });
  }

  /**
   * Tells whether the password belongs to the hash.
   *
   * @returns False if too many passwords wait. Then `done` isn't called.
   */
  compare(
    { client, password, hash, requestBytes, shouldProceed }: PasswordComparison,
    done: (isMatch: boolean) => void,
  ): boolean {
    // Truncate the password: bcrypt ignores everything after `PASSWORD_BYTES_MAX` bytes, and a longer text
    // would only take more time.
    const task = { password: password.slice(0, PASSWORD_BYTES_MAX + 1), hash, cost: this.options.cost };
    const slots = 1 + Math.floor(requestBytes / SLOT_BYTES);
    return this.#enqueue(client, { task, shouldProceed, done: (result) => done(result === true) }, slots);
  }

  /** Fails all waiting and running tasks, and stops the threads. */
  close(): void {
    for (
      let waitingTask = this.#taskQueue.shift();
      waitingTask !== undefined;
      waitingTask = this.#taskQueue.shift()
    )
      waitingTask.done(undefined);
    for (const worker of this.#idleWorkers.splice(0)) void worker.terminate();
    for (const worker of [...this.#runningTasks.keys()]) {
      void worker.terminate();
      this.#onThreadExit(worker);
    }
  }

  #enqueue(client: string, waitingTask: WaitingTask, slots = 1): boolean {
    const queue = this.#taskQueue;
    if (queue.waitingCost() + slots > QUEUE_SLOTS_MAX) return false;
    if (queue.waitingCost([client]) + slots > CLIENT_QUEUE_SLOTS_MAX) return false;
    queue.push([client], waitingTask, slots);
    this.#runNext();
    return true;
  }

  #runNext(): void {
    while (this.#runningTasks.size < this.#threadsMax) {
      const waitingTask = this.#taskQueue.shift();
      if (waitingTask === undefined) return;
      if (waitingTask.shouldProceed?.() === false) continue;
      const worker = this.#idleWorkers.pop() ?? this.#startWorker();
      this.#runningTasks.set(worker, waitingTask);
      worker.postMessage(waitingTask.task);
    }
  }

  #startWorker(): Worker {
    const worker = this.options.startThread();
    worker.on("message", (result: string | boolean) => {
      const task = this.#runningTasks.get(worker);
      this.#runningTasks.delete(worker);
      this.#idleWorkers.push(worker);
      // Report the result first, so that a wrong password counts towards the login rate limit before the next
      // comparison starts.
      task?.done(result);
      this.#runNext();
    });
    worker.on("error", () => {
      this.#onThreadExit(worker);
      this.#runNext();
    });
    return worker;
  }

  /** Fails the task of a thread that has exited. The next task starts another thread. */
  #onThreadExit(worker: Worker): void {
    const task = this.#runningTasks.get(worker);
    this.#runningTasks.delete(worker);
    task?.done(undefined);
  }
}

/** The length of a hash's prefix with the algorithm and the cost, such as `$2b$10$`. */
const HASH_PREFIX_CHARACTERS = 7;
/** A salt and a hash that match no password. */
const DUMMY_HASH = "N9qo8uLOickgx2ZMRZoMyeIjZAgcfl7p92ldGxad68LJZdL17lhWy";

/**
 * Returns a dummy hash to compare an unknown user's password with, so that the response time doesn't reveal
 * which users exist. The dummy has the bcrypt cost of a real user's hash. That user is picked by `name`, so
 * the same name always takes the same time.
 */
export function dummyHashFor(name: string, users: Iterable<User>): string {
  const hashPrefixes = Array.from(users, ({ passwordHash }) =>
    passwordHash.slice(0, HASH_PREFIX_CHARACTERS),
  ).filter(Boolean);
  const nameChecksum = Array.from(name).reduce((sum, character) => sum + character.codePointAt(0)!, 0);
  return `${hashPrefixes[nameChecksum % hashPrefixes.length] ?? "$2b$10$"}${DUMMY_HASH}`;
}
