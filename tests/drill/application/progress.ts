import { messageOf } from "@quorate/base";

/**
 * A call, a step of a loop, or the delivery of an event to its watcher. Times are those of
 * `performance.now()`.
 */
export interface Call {
  readonly beganAt: number;
  /** `undefined` while the call is in progress. */
  endedAt?: number;
  hasFailed?: boolean;
}

/** Records the calls of each part of the application, and the locks, sessions and jobs that it has lost. */
export class Progress {
  readonly parts: ApplicationPart[] = [];
  /** The locks, sessions and jobs that were lost while a client held them. */
  readonly losses: { readonly what: string; readonly at: number }[] = [];

  /** True while the clients are being closed. That ends their locks, sessions and jobs, which is no loss. */
  isClosing = false;

  add(name: string): ApplicationPart {
    const part = new ApplicationPart(name);
    this.parts.push(part);
    return part;
  }

  recordLoss(what: string): void {
    if (this.isClosing) return;
    this.losses.push({ what, at: performance.now() });
    logToJournal(`Lost ${what}`);
  }

  /** Returns a lock, session or job, and records if it gets lost. */
  trackLoss<Held extends { readonly lost: AbortSignal }>(what: string, held: Held): Held {
    held.lost.addEventListener("abort", () => this.recordLoss(what));
    return held;
  }
}

/** One activity of the application, such as a writer, a watcher or a worker, with its recorded calls. */
export class ApplicationPart {
  /** The calls in the order in which they began, except for those of {@link Deliveries}, which never fail. */
  readonly calls: Call[] = [];
  readonly successes: number[] = [];
  lastError = "";
  lastFailedAt = -Infinity;

  constructor(readonly name: string) {}

  /**
   * Makes a call and records it.
   *
   * @throws What the call throws.
   */
  async attempt<T>(work: () => Promise<T>): Promise<T> {
    const call: Call = { beganAt: performance.now() };
    this.calls.push(call);
    try {
      const result = await work();
      this.succeed();
      return result;
    } catch (error) {
      call.hasFailed = true;
      this.lastFailedAt = performance.now();
      this.fail(error);
      throw error;
    } finally {
      call.endedAt = performance.now();
    }
  }

  succeed(): void {
    this.successes.push(performance.now());
  }

  fail(error: unknown): void {
    this.lastError = messageOf(error);
    logToJournal(`${this.name}: ${this.lastError}`);
  }
}

/**
 * Measures how long numbered writes take from their acknowledgement to a watcher or worker. A gap between two
 * events would not do: it also grows when the writer waits, and it doesn't show a watcher that lags.
 */
export class Deliveries {
  readonly #awaited = new Map<number, Call>();
  /** An event may overtake the acknowledgement of its write. */
  readonly #arrived = new Set<number>();
  #arrivedUpTo = -Infinity;

  constructor(readonly part: ApplicationPart) {}

  expect(write: number): void {
    if (write <= this.#arrivedUpTo || this.#arrived.has(write)) return;
    this.#awaited.set(write, { beganAt: performance.now() });
  }

  /** Records the delivery of one write. It is for a worker, whose jobs may finish in any order. */
  arrive(write: number): void {
    this.#arrived.add(write);
    this.#record(write);
    this.part.succeed();
  }

  /**
   * Records the delivery of all writes up to this one. It is for a watcher, which after a compaction sees
   * only the newest write.
   */
  arriveUpTo(write: number): void {
    this.#arrivedUpTo = Math.max(this.#arrivedUpTo, write);
    for (const awaited of this.#awaited.keys()) if (awaited <= write) this.#record(awaited);
    this.part.succeed();
  }

  /**
   * Only an arrival is recorded, because a disaster may lose a write. Other checks find the events and jobs
   * that never arrive.
   */
  #record(write: number): void {
    const call = this.#awaited.get(write);
    if (call !== undefined) this.part.calls.push({ ...call, endedAt: performance.now() });
    this.#awaited.delete(write);
  }
}

/** Writes a line with a timestamp to the drill's journal, which is its standard output. */
export function logToJournal(text: string): void {
  process.stdout.write(`${new Date().toISOString()} ${text}\n`);
}
