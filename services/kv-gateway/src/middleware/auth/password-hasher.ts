import { availableParallelism } from "node:os";
import type { Worker } from "node:worker_threads";
import type { User } from "@quorate/auth";
import { FairQueue } from "@quorate/fair";

export interface PasswordTask {
  readonly password: string;
  /** Compare the password with this hash. `undefined`: make a hash. */
  readonly hash?: string;
  readonly cost: number;
}

export interface PasswordsOptions {
  readonly startThread: () => Worker;
  /** bcrypt's cost of new hashes: one more doubles the time. */
  readonly cost: number;
}

/** The capacity of the queue of passwords, in slots. Hashing a password takes about 0.1 seconds. */
const WAITING_MAX = 10_000;
/** The slots that one client may use. */
const CLIENT_WAITING_MAX = 2000;
/** A waiting request stays in memory, so a large one uses one more slot for each of these many bytes. */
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
  readonly requestBytes: number;
  /** Called when a thread is free. False: the comparison is dropped without a response. */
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
  readonly #waiting = new FairQueue<WaitingTask>();
  readonly #idle: Worker[] = [];
  /** The running tasks, by their threads. */
  readonly #running = new Map<Worker, WaitingTask>();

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
    // A longer text would take longer, and its end doesn't matter.
    const task = { password: password.slice(0, PASSWORD_BYTES_MAX + 1), hash, cost: this.options.cost };
    const slots = 1 + Math.floor(requestBytes / SLOT_BYTES);
    return this.#enqueue(client, { task, shouldProceed, done: (result) => done(result === true) }, slots);
  }

  /** Fails all waiting and running tasks, and stops the threads. */
  close(): void {
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift())
      next.done(undefined);
    for (const worker of this.#idle.splice(0)) void worker.terminate();
    for (const worker of [...this.#running.keys()]) {
      void worker.terminate();
      this.#onThreadExit(worker);
    }
  }

  #enqueue(client: string, waiting: WaitingTask, slots = 1): boolean {
    const queue = this.#waiting;
    if (queue.waitingCost() + slots > WAITING_MAX) return false;
    if (queue.waitingCost([client]) + slots > CLIENT_WAITING_MAX) return false;
    queue.push([client], waiting, slots);
    this.#runNext();
    return true;
  }

  #runNext(): void {
    while (this.#running.size < this.#threadsMax) {
      const next = this.#waiting.shift();
      if (next === undefined) return;
      if (next.shouldProceed?.() === false) continue;
      const worker = this.#idle.pop() ?? this.#start();
      this.#running.set(worker, next);
      worker.postMessage(next.task);
    }
  }

  #start(): Worker {
    const worker = this.options.startThread();
    worker.on("message", (result: string | boolean) => {
      const task = this.#running.get(worker);
      this.#running.delete(worker);
      this.#idle.push(worker);
      // A wrong password must be counted before the next comparison starts.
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
    const task = this.#running.get(worker);
    this.#running.delete(worker);
    task?.done(undefined);
  }
}

/** The length of a hash's prefix with the algorithm and the cost, such as `$2b$10$`. */
const PREFIX_CHARACTERS = 7;
/** A salt and a hash that match no password. */
const DUMMY_HASH = "N9qo8uLOickgx2ZMRZoMyeIjZAgcfl7p92ldGxad68LJZdL17lhWy";

/**
 * Returns a hash with which the password of an unknown user is compared, so that the time of the response
 * doesn't tell who exists. It costs as much as that of some user, always the same one for a name.
 */
export function dummyHashFor(name: string, users: Iterable<User>): string {
  const prefixes = Array.from(users, ({ passwordHash }) => passwordHash.slice(0, PREFIX_CHARACTERS)).filter(
    Boolean,
  );
  const number = Array.from(name).reduce((sum, character) => sum + character.codePointAt(0)!, 0);
  return `${prefixes[number % prefixes.length] ?? "$2b$10$"}${DUMMY_HASH}`;
}
