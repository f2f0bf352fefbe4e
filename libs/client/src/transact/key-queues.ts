import { maxOf, type Clock, type Scheduler, type Timer } from "@quorate/base";
import { untilAborted } from "../calls/abort";
import type { InFlightWrite } from "./speculative-read";

/** One call's entry in the queues of its keys. */
interface KeyWaiter {
  readonly keys: Set<string>;
  /** True if the call has only read its key so far, and may never write it. */
  isReader: boolean;
  /** Set while the call's commit is in flight, so that the next call may run speculatively on its result. */
  inFlightWrite: InFlightWrite | undefined;
  /** Whether the call may run on the predicted result of a commit that is still in flight. */
  readonly maySpeculate: boolean;
  /** Called when the waiter may proceed, or is removed from its queues. */
  wake: () => void;
}

/** The calls that wait for one key, in order. */
interface KeyQueue {
  readonly waiters: Set<KeyWaiter>;
  /** The time of the last write. */
  lastWriteAt: number;
  /**
   * The pipelining window: how many commits may be in flight behind the first commit. Each successful commit
   * widens the window by one. So a failure never wastes more commits than have succeeded before.
   */
  window: number;
}

const PIPELINING_WINDOW_MAX = 128;

/**
 * Per-key queues in which the transactions of one client wait for a key that they all want to change.
 *
 * The queues only avoid wasted attempts. Correctness doesn't depend on them, because the cluster still checks
 * what each call has read. So a call may always proceed out of order. A call joins all its queues at once, so
 * two calls never deadlock. A call that waits to read may also proceed when all calls before it have sent
 * their commits: see `speculative-read.ts`.
 */
export class KeyQueues {
  readonly #queues = new Map<string, KeyQueue>();
  /** The keys whose values have arrived in this turn of the event loop. */
  readonly #keysReadThisTurn = new Set<string>();

  constructor(private readonly scheduler: Scheduler) {}

  isBusy(key: string): boolean {
    return this.#queues.has(key);
  }

  isFirst(waiter: KeyWaiter): boolean {
    return [...waiter.keys].every((key) => firstWaiter(this.#queues.get(key)) === waiter);
  }

  /**
   * Returns the in-flight write on whose result a waiter may run speculatively now, if there is such a write.
   */
  precedingWrite(waiter: KeyWaiter, key: string): InFlightWrite | undefined {
    const queue = this.#queues.get(key);
    const next = queue && nextWaiter(queue);
    return next?.waiter === waiter && waiter.maySpeculate ? next.precedingWrite : undefined;
  }

  /** Wakes the next waiter of a key's queue, if it may proceed. */
  advance(key: string): void {
    const queue = this.#queues.get(key);
    const { waiter, precedingWrite } = (queue && nextWaiter(queue)) ?? {};
    if (waiter === undefined) return;
    if (precedingWrite === undefined ? this.isFirst(waiter) : waiter.isReader && waiter.maySpeculate)
      waiter.wake();
  }

  /** Turns pipelining off for a key until this many commits have succeeded. */
  pausePipelining(key: string, successCount: number): void {
    const queue = this.#queues.get(key);
    if (queue !== undefined) queue.window = Math.min(queue.window, 1 - successCount);
  }

  /**
   * When several calls have read a key at the same time, lets the first call run ahead. The other calls then
   * see whether the first call writes the key.
   */
  async letFirstReaderRun(key: string): Promise<void> {
    if (this.#keysReadThisTurn.has(key)) return new Promise((resolve) => this.scheduler.post(resolve));
    if (this.#keysReadThisTurn.size === 0) this.scheduler.post(() => this.#keysReadThisTurn.clear());
    this.#keysReadThisTurn.add(key);
  }

  recordWrite(waiter: KeyWaiter, now: number): void {
    for (const key of waiter.keys) {
      const queue = this.#queues.get(key)!;
      queue.lastWriteAt = now;
      queue.window = Math.min(PIPELINING_WINDOW_MAX, queue.window + 1);
    }
  }

  lastWriteTime(waiter: KeyWaiter): number {
    return maxOf([...waiter.keys].map((key) => this.#queues.get(key)!.lastWriteAt));
  }

  join(waiter: KeyWaiter, key: string): void {
    if (!this.#queues.has(key))
      this.#queues.set(key, { waiters: new Set(), lastWriteAt: -Infinity, window: 0 });
    this.#queues.get(key)!.waiters.add(waiter);
    waiter.keys.add(key);
  }

  leave(waiter: KeyWaiter, key: string): void {
    const { waiters } = this.#queues.get(key)!;
    waiter.keys.delete(key);
    waiters.delete(waiter);
    if (waiters.size === 0) this.#queues.delete(key);
    else this.advance(key);
  }

  /**
   * Removes from a key's queue all calls that only wait to read, and wakes them. Otherwise readers would stay
   * queued long after the last write.
   */
  dismissReaders(key: string): void {
    for (const waiter of [...(this.#queues.get(key)?.waiters ?? [])].reverse()) {
      if (!waiter.isReader) continue;
      this.leave(waiter, key);
      waiter.wake();
    }
  }
}

export interface KeyTicketOptions {
  /** After this time the call stops waiting, and proceeds out of order. */
  readonly timeoutMs: number;
  /**
   * The upper bound of the total wait. A bound is needed because `timeoutMs` restarts whenever a call ahead
   * of this call writes.
   */
  readonly timeoutMsMax: number;
  readonly signal: AbortSignal | undefined;
  /** Called when the call has to wait for others. */
  readonly onWait: () => void;
  /**
   * Whether the transaction function may run on the result of a commit that is still in flight. The function
   * runs again if that commit fails.
   */
  readonly maySpeculate: boolean;
}

/** One call's position in the queues of its keys. Disposing of the ticket lets the next call proceed. */
export class KeyTicket implements Disposable {
  readonly #waiter: KeyWaiter;
  readonly #deadlineMax: number;
  #deadline: number;

  constructor(
    private readonly options: KeyTicketOptions,
    private readonly dependencies: { readonly keyQueues: KeyQueues; readonly clock: Clock },
  ) {
    const { maySpeculate } = options;
    this.#waiter = {
      keys: new Set(),
      isReader: false,
      inFlightWrite: undefined,
      maySpeculate,
      wake: () => {},
    };
    const now = dependencies.clock.now();
    this.#deadline = now + options.timeoutMs;
    this.#deadlineMax = now + options.timeoutMsMax;
  }

  /** The call's deadline. After this time the call starts no new attempt and no new read. */
  get deadline(): number {
    return this.#deadline;
  }

  get isQueued(): boolean {
    return this.#waiter.keys.size > 0;
  }

  /**
   * Waits behind the calls that change a key.
   *
   * @returns An in-flight write whose result the function should use instead of reading the key, or
   *   `undefined` if it should read.
   * @throws {QuorateError} CANCELLED
   */
  async waitToRead(key: string): Promise<InFlightWrite | undefined> {
    const { keyQueues } = this.dependencies;
    const waiter = this.#waiter;
    this.#leaveAllBut([key]);
    waiter.isReader = true;
    keyQueues.join(waiter, key);
    // The commit that woke this waiter may have failed since.
    while (this.isQueued && !keyQueues.isFirst(waiter)) {
      const precedingWrite = keyQueues.precedingWrite(waiter, key);
      if (precedingWrite !== undefined) return precedingWrite;
      await this.#wait();
    }
    return undefined;
  }

  /**
   * Lets the next call in the queue of `key` run speculatively on the result of this call's commit. A `write`
   * of `undefined` means that the commit has failed.
   */
  setInFlightWrite(key: string, write: InFlightWrite | undefined): void {
    this.#waiter.inFlightWrite = write;
    this.#waiter.isReader = false;
    this.dependencies.keyQueues.advance(key);
  }

  /**
   * Waits until the call is at the head of the queues of all keys that it changes.
   *
   * @returns Whether other calls went first.
   * @throws {QuorateError} CANCELLED
   */
  async waitToWrite(keys: readonly string[]): Promise<boolean> {
    const { keyQueues } = this.dependencies;
    const waiter = this.#waiter;
    this.#leaveAllBut(keys);
    waiter.isReader = false;
    if (keys.some((key) => !waiter.keys.has(key) && keyQueues.isBusy(key))) this.release();
    for (const key of keys) keyQueues.join(waiter, key);
    if (keyQueues.isFirst(waiter)) return false;
    await this.#wait();
    return true;
  }

  /** Records a successful write, which extends the timeouts of the calls that wait behind this one. */
  recordWrite(): void {
    this.dependencies.keyQueues.recordWrite(this.#waiter, this.dependencies.clock.now());
  }

  /** Leaves all queues, so that the next call can proceed. */
  release(): void {
    for (const key of [...this.#waiter.keys]) this.dependencies.keyQueues.leave(this.#waiter, key);
  }

  [Symbol.dispose](): void {
    this.#leaveAllBut([]);
    this.#waiter.wake(); // a read that the function hasn't awaited may still be waiting in a queue
  }

  #leaveAllBut(keys: readonly string[]): void {
    const { keyQueues } = this.dependencies;
    const waiter = this.#waiter;
    const wasOnlyReading = waiter.isReader && keyQueues.isFirst(waiter);
    for (const key of [...waiter.keys]) {
      if (keys.includes(key)) continue;
      if (wasOnlyReading) keyQueues.dismissReaders(key);
      else keyQueues.leave(waiter, key);
    }
  }

  async #wait(): Promise<void> {
    const { clock, keyQueues } = this.dependencies;
    const { timeoutMs, signal, onWait } = this.options;
    onWait();
    const woken = new Promise<void>((resolve) => (this.#waiter.wake = resolve));
    const extendDeadline = (): void => {
      this.#deadline = Math.min(
        this.#deadlineMax,
        Math.max(this.#deadline, keyQueues.lastWriteTime(this.#waiter) + timeoutMs),
      );
    };
    let timer: Timer | undefined;
    const checkDeadline = (): void => {
      extendDeadline();
      const remainingMs = this.#deadline - clock.now();
      if (remainingMs > 0) return void (timer = clock.setTimer(remainingMs, checkDeadline));
      this.release();
      this.#waiter.wake();
    };
    checkDeadline();
    try {
      await untilAborted(woken, signal);
      extendDeadline();
    } finally {
      timer?.cancel();
    }
  }
}

/**
 * Returns the first waiter whose commit isn't in flight, with the write just before it. Returns `undefined`
 * if the pipelining window is full.
 */
function nextWaiter({
  waiters,
  window: pipeliningWindow,
}: KeyQueue): { readonly waiter: KeyWaiter; readonly precedingWrite: InFlightWrite | undefined } | undefined {
  let precedingWrite: InFlightWrite | undefined;
  let inFlightCount = 0;
  for (const waiter of waiters) {
    if (waiter.inFlightWrite === undefined) return { waiter, precedingWrite };
    precedingWrite = waiter.inFlightWrite;
    inFlightCount = inFlightCount + 1;
    if (inFlightCount > pipeliningWindow) break;
  }
  return undefined;
}

function firstWaiter(queue: KeyQueue | undefined): KeyWaiter | undefined {
  return queue?.waiters.values().next().value;
}
