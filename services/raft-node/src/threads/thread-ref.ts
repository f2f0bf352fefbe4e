import { Worker, type ResourceLimits } from "node:worker_threads";
import type { ActorRef } from "@quorate/base";
import { telemetryFailed, type TelemetryPart } from "@quorate/telemetry";
import {
  type ChannelCodec,
  type ChannelEnd,
  ChannelReceiver,
  ChannelSender,
  openThreadChannel,
} from "./thread-channel";
import { ThreadPulse } from "./thread-watchdog";

export interface ThreadOptions {
  readonly name: string;
  /** Path of the compiled entry file. */
  readonly entry: string;
  /** Passed to the thread. Plain values only. */
  readonly data: unknown;
  readonly resourceLimits?: ResourceLimits;
}

/** The `workerData` of a thread. */
export interface ThreadData<Data> {
  readonly data: Data;
  readonly channels: { readonly messages: ChannelEnd; readonly reports: ChannelEnd };
  /** The memory for the thread's liveness counters. See {@link ThreadPulse}. */
  readonly pulse: SharedArrayBuffer;
}

/** The reports that all threads of a node have in common. */
type LifecycleReport<Started> =
  | ({ readonly kind: "started" } & Started)
  | { readonly kind: "start-failed"; readonly code: string; readonly message: string }
  | { readonly kind: "telemetry-failed"; readonly part: TelemetryPart; readonly error: Error }
  | { readonly kind: "files-changed"; readonly text: string }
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
  readonly codecs: { readonly messages: ChannelCodec<Message>; readonly reports: ChannelCodec<Report> };
  readonly report: (report: Report) => void;
  /** Called when the thread has died. Messages to it may be lost. */
  readonly failed: (error: Error) => void;
  /** Called when another program has changed files of the thread's database. */
  readonly filesChanged?: (text: string) => void;
  /** Called when the thread has exited, for whatever reason. */
  readonly ended?: () => void;
}

/** An actor in a worker thread of its own, with a thread channel in each direction. */
export class ThreadRef<Message, Report, Started> implements ActorRef<Message> {
  readonly pulse = new ThreadPulse();
  readonly #sender: ChannelSender<Message>;
  readonly #worker: Worker;
  readonly #started: Promise<Started>;
  readonly #closed: Promise<void>;
  #closing = false;
  /** The messages that are sent at the end of this event loop turn. */
  #waiting: Message[] = [];

  constructor(options: ThreadOptions, handlers: ThreadHandlers<Message, Report>) {
    const messages = openThreadChannel();
    const reports = openThreadChannel();
    const channels = { messages: messages.receiving, reports: reports.sending };
    this.#sender = new ChannelSender(messages.sending, handlers.codecs.messages);
    const receiver = new ChannelReceiver(reports.receiving, handlers.codecs.reports, (arrived) => {
      for (const report of arrived) handlers.report(report);
    });
    this.#worker = new Worker(options.entry, {
      workerData: { data: options.data, channels, pulse: this.pulse.memory } satisfies ThreadData<unknown>,
      transferList: [channels.messages.port, channels.reports.port],
      name: options.name,
      ...(options.resourceLimits === undefined ? {} : { resourceLimits: options.resourceLimits }),
    });
    const started = Promise.withResolvers<Started>();
    const closed = Promise.withResolvers<void>();
    this.#started = started.promise;
    this.#closed = closed.promise;
    this.#worker.on("message", (posted: LifecycleReport<Started>) => {
      if (posted.kind === "started") started.resolve(posted);
      else if (posted.kind === "start-failed")
        started.reject(new ThreadStartError(posted.code, posted.message));
      else if (posted.kind === "telemetry-failed") telemetryFailed(posted.part, posted.error);
      else if (posted.kind === "files-changed") handlers.filesChanged?.(posted.text);
      else {
        receiver.close();
        closed.resolve();
      }
    });
    this.#worker.on("error", (error: Error) => {
      receiver.close(); // the last reports may tell why
      started.reject(error);
      if (!this.#closing) handlers.failed(error);
      closed.resolve();
    });
    this.#worker.on("exit", () => {
      receiver.close();
      handlers.ended?.();
      closed.resolve();
    });
  }

  /** @throws {ThreadStartError} the thread could not open its database. */
  started(): Promise<Started> {
    return this.#started;
  }

  /**
   * Sends the message at the end of this turn, after what the turn has written to sockets so far. The thread
   * that wakes may take the processor from this one, and the other members would have to wait.
   */
  tell(message: Message): void {
    if (this.#waiting.length === 0) process.nextTick(this.#send);
    this.#waiting.push(message);
  }

  /** Lets the thread handle its messages, close its database, and end. */
  async close(): Promise<void> {
    if (!this.#closing) {
      this.#closing = true;
      this.#send();
      this.#worker.postMessage({ kind: "close" });
    }
    await this.#closed;
    await this.#worker.terminate();
  }

  readonly #send = (): void => {
    const waiting = this.#waiting;
    this.#waiting = [];
    if (waiting.length > 0) this.#sender.send(waiting);
  };
}
