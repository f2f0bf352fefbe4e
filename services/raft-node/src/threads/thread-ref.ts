import { Worker, type ResourceLimits } from "node:worker_threads";
import type { ActorRef } from "@quorate/base";

export interface ThreadOptions {
  readonly name: string;
  /** Path of the compiled entry file. */
  readonly entry: string;
  /** Passed to the thread as `workerData`. Plain values only. */
  readonly data: unknown;
  readonly resourceLimits?: ResourceLimits;
}

/** The reports that all threads of a node have in common. */
type LifecycleReport<Started> =
  | ({ readonly kind: "started" } & Started)
  | { readonly kind: "start-failed"; readonly code: string; readonly message: string }
  | { readonly kind: "closed" };

/** A thread could not open its database. `code` is that of the storage error. */
export class ThreadStartError extends Error {
  override readonly name = "ThreadStartError";

  constructor(
    readonly code: string,
    message: string,
  ) {
    super(message);
  }
}

export interface ThreadHandlers<Message, Report> {
  readonly pack: (message: Message) => Posted<unknown>;
  readonly report: (report: Report) => void;
  /** The thread died. Messages to it may be lost. */
  readonly failed: (error: Error) => void;
  /** The thread runs no more, for whatever reason. */
  readonly ended?: () => void;
}

/** An actor in a worker thread of its own, reached through a message port. */
export class ThreadRef<
  Message,
  Report extends { readonly kind: string },
  Started,
> implements ActorRef<Message> {
  readonly #worker: Worker;
  readonly #started: Promise<Started>;
  readonly #closed: Promise<void>;
  #closing = false;
  /** The messages of this turn. */
  #packed: Posted<unknown>[] = [];

  constructor(
    options: ThreadOptions,
    private readonly handlers: ThreadHandlers<Message, Report>,
  ) {
    this.#worker = new Worker(options.entry, {
      workerData: options.data,
      name: options.name,
      ...(options.resourceLimits === undefined ? {} : { resourceLimits: options.resourceLimits }),
    });
    const started = Promise.withResolvers<Started>();
    const closed = Promise.withResolvers<void>();
    this.#started = started.promise;
    this.#closed = closed.promise;
    this.#worker.on("message", (posted: Report | LifecycleReport<Started>) => {
      if (posted.kind === "started") started.resolve(posted as Started);
      else if (posted.kind === "start-failed") started.reject(startError(posted));
      else if (posted.kind === "closed") closed.resolve();
      else handlers.report(posted as Report);
    });
    this.#worker.on("error", (error: Error) => {
      started.reject(error);
      if (!this.#closing) handlers.failed(error);
      closed.resolve();
    });
    this.#worker.on("exit", () => {
      handlers.ended?.();
      closed.resolve();
    });
  }

  /** @throws {ThreadStartError} the thread could not open its database. */
  started(): Promise<Started> {
    return this.#started;
  }

  /**
   * Posts the message at the end of this turn, after everything that the turn writes to sockets. The thread that wakes
   * may take the processor from this one, and the other members would have to wait.
   */
  tell(message: Message): void {
    if (this.#packed.length === 0) queueMicrotask(this.#post);
    this.#packed.push(this.handlers.pack(message));
  }

  /** Lets the thread handle its messages, close its database, and end. */
  async close(): Promise<void> {
    if (!this.#closing) {
      this.#closing = true;
      this.#post();
      this.#worker.postMessage({ kind: "close" });
    }
    await this.#closed;
    await this.#worker.terminate();
  }

  readonly #post = (): void => {
    const packed = this.#packed;
    this.#packed = [];
    for (const { value, transfer } of packed) this.#worker.postMessage(value, transfer as ArrayBuffer[]);
  };
}

function startError(posted: unknown): ThreadStartError {
  const { code, message } = posted as { code: string; message: string };
  return new ThreadStartError(code, message);
}

/** A value for `postMessage`, and the buffers that are moved instead of copied. */
export interface Posted<T> {
  readonly value: T;
  readonly transfer: readonly ArrayBuffer[];
}
