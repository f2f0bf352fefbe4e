import { setMaxListeners } from "node:events";
import type { Timer } from "@quorate/base";
import { clientClosed } from "../errors";
import type { Lease } from "../kv/lease";
import type { QueueContext } from "./queue-context";

/** For so long a lease is kept that holds no job. */
const UNUSED_MS = 10_000;

/** The lease of all jobs that one queue object has taken. It ends with the client, or when it isn't used any more. */
export class WorkerLease implements AsyncDisposable {
  readonly #over = new AbortController();
  #users = 0;
  #unused: Timer | undefined;

  constructor(
    private readonly lease: Lease,
    private readonly context: QueueContext,
  ) {
    setMaxListeners(0, this.over); // each job listens
    lease.lost.addEventListener("abort", () => this.end(lease.lost.reason), { once: true });
    context.opened(this);
    this.#endLater();
  }

  get id(): bigint {
    return this.lease.id;
  }

  /** Aborted when the lease has ended. */
  get over(): AbortSignal {
    return this.#over.signal;
  }

  /** Also compares the clock, since a process that was frozen gets the signal late. */
  get isAlive(): boolean {
    return this.lease.remainingMs > 0;
  }

  /** Keeps the lease until the result is disposed of, which must happen once. */
  use(): Disposable {
    this.#users += 1;
    this.#unused?.cancel();
    return {
      [Symbol.dispose]: () => {
        this.#users -= 1;
        if (this.#users === 0 && !this.over.aborted) this.#endLater();
      },
    };
  }

  /** Gives up all jobs of the lease. */
  end(reason: unknown): void {
    if (this.over.aborted) return;
    this.#unused?.cancel();
    this.context.ended(this);
    // If this fails, the lease expires, since nothing renews it.
    this.lease.revoke().catch(() => undefined);
    this.#over.abort(reason);
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.end(clientClosed());
    return Promise.resolve();
  }

  #endLater(): void {
    this.#unused = this.context.clock.setTimer(UNUSED_MS, () => this.end(undefined));
  }
}
