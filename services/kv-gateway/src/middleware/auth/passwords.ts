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

/** Places for passwords that wait for a thread. Each takes about 0.1 seconds. */
const WAITING_MAX = 10_000;
/** Those of one client. */
const CLIENT_WAITING_MAX = 2000;
/** A waiting request stays in memory, so a large one takes a place for each of these parts. */
const PLACE_BYTES = 8 * 1024;
const THREADS_MAX = 4;
/** bcrypt ignores everything behind. */
export const PASSWORD_BYTES_MAX = 72;

/** A password that is compared with a hash. */
export interface PasswordComparison {
  /** The address of the client. */
  readonly client: string;
  readonly password: string;
  readonly hash: string;
  readonly requestBytes: number;
  /** Called when a thread is free. False: the comparison is dropped without a response. */
  readonly isWanted: () => boolean;
}

interface WaitingTask {
  readonly isWanted?: () => boolean;
  readonly task: PasswordTask;
  readonly done: (result: string | boolean | undefined) => void;
}

/** Hashes passwords in a few threads, which leave half of the processors to other work. Clients take turns. */
export class Passwords {
  readonly #threadsMax = Math.min(THREADS_MAX, Math.max(1, Math.floor(availableParallelism() / 2)));
  readonly #waiting = new FairQueue<WaitingTask>();
  readonly #idle: Worker[] = [];
  /** The running tasks, by their threads. */
  readonly #running = new Map<Worker, WaitingTask>();

  constructor(private readonly options: PasswordsOptions) {}

  /**
   * @param client The address of the client.
   * @returns False if too many passwords wait. Then `done` isn't called.
   */
  hash(client: string, password: string, done: (hash: string | undefined) => void): boolean {
    const task = { password, cost: this.options.cost };
    return this.#ask(client, {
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
    { client, password, hash, requestBytes, isWanted }: PasswordComparison,
    done: (isRight: boolean) => void,
  ): boolean {
    // A longer text would take longer, and its end doesn't matter.
    const task = { password: password.slice(0, PASSWORD_BYTES_MAX + 1), hash, cost: this.options.cost };
    const places = 1 + Math.floor(requestBytes / PLACE_BYTES);
    return this.#ask(client, { task, isWanted, done: (result) => done(result === true) }, places);
  }

  /** Answers everybody who waits. */
  close(): void {
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift())
      next.done(undefined);
    for (const worker of this.#idle.splice(0)) void worker.terminate();
    for (const worker of [...this.#running.keys()]) {
      void worker.terminate();
      this.#ended(worker);
    }
  }

  #ask(client: string, waiting: WaitingTask, places = 1): boolean {
    const queue = this.#waiting;
    if (queue.waitingCost() + places > WAITING_MAX) return false;
    if (queue.waitingCost([client]) + places > CLIENT_WAITING_MAX) return false;
    queue.push([client], waiting, places);
    this.#runNext();
    return true;
  }

  #runNext(): void {
    while (this.#running.size < this.#threadsMax) {
      const next = this.#waiting.shift();
      if (next === undefined) return;
      if (next.isWanted?.() === false) continue;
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
      // A wrong password must count before the next one is let in.
      task?.done(result);
      this.#runNext();
    });
    worker.on("error", () => {
      this.#ended(worker);
      this.#runNext();
    });
    return worker;
  }

  /** Answers whoever waits for this thread. The next password starts another one. */
  #ended(worker: Worker): void {
    const lost = this.#running.get(worker);
    this.#running.delete(worker);
    lost?.done(undefined);
  }
}

/** The method and the cost, such as `$2b$10$`. */
const PREFIX_CHARACTERS = 7;
/** A salt and the hash of no password. */
const NOBODYS_HASH = "N9qo8uLOickgx2ZMRZoMyeIjZAgcfl7p92ldGxad68LJZdL17lhWy";

/**
 * Returns a hash with which the password of an unknown user is compared, so that the time of the response doesn't tell who exists. It costs as
 * much as that of some user, always the same one for a name.
 */
export function hashForUnknown(name: string, users: Iterable<User>): string {
  const prefixes = Array.from(users, ({ passwordHash }) => passwordHash.slice(0, PREFIX_CHARACTERS)).filter(
    Boolean,
  );
  const number = Array.from(name).reduce((sum, character) => sum + character.codePointAt(0)!, 0);
  return `${prefixes[number % prefixes.length] ?? "$2b$10$"}${NOBODYS_HASH}`;
}
