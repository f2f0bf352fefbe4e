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
  /** Called with each report that the thread sends. */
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
  /** The counters that show whether the thread is alive. */
  readonly pulse = new ThreadPulse();
  readonly #sender: ChannelSender<Message>;
  readonly #worker: Worker;
  readonly #started: Promise<Started>;
  readonly #closed: Promise<void>;
  #isClosing = false;
  /** The messages that are sent at the end of this event loop turn. */
  #unsentMessages: Message[] = [];

  constructor(options: ThreadOptions, handlers: ThreadHandlers<Message, Report>) {
    const messageChannel = openThreadChannel();
    const reportChannel = openThreadChannel();
    const channels = { messages: messageChannel.receiving, reports: reportChannel.sending };
    this.#sender = new ChannelSender(messageChannel.sending, handlers.codecs.messages);
    const receiver = new ChannelReceiver(
      reportChannel.receiving,
      handlers.codecs.reports,
      (receivedReports) => {
        for (const report of receivedReports) handlers.report(report);
      },
    );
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
    this.#worker.on("message", (lifecycleReport: LifecycleReport<Started>) => {
      if (lifecycleReport.kind === "started") started.resolve(lifecycleReport);
      else if (lifecycleReport.kind === "start-failed")
        started.reject(new ThreadStartError(lifecycleReport.code, lifecycleReport.message));
      else if (lifecycleReport.kind === "telemetry-failed")
        telemetryFailed(lifecycleReport.part, lifecycleReport.error);
      else if (lifecycleReport.kind === "files-changed") handlers.filesChanged?.(lifecycleReport.text);
      else {
        receiver.close();
        closed.resolve();
      }
    });
    this.#worker.on("error", (error: Error) => {
      receiver.close(); // delivers the last reports, which may explain the error
      started.reject(error);
      if (!this.#isClosing) handlers.failed(error);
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
   * Queues the message, and sends it at the end of this event loop turn, after the turn's socket writes.
   * Waking the worker thread earlier could take the CPU from this thread, and delay its messages to the other
   * members.
   */
  tell(message: Message): void {
    if (this.#unsentMessages.length === 0) process.nextTick(this.#sendQueuedMessages);
    this.#unsentMessages.push(message);
  }

  /** Lets the thread handle its messages, close its database, and end. */
  async close(): Promise<void> {
    if (!this.#isClosing) {
      this.#isClosing = true;
      this.#sendQueuedMessages();
      this.#worker.postMessage({ kind: "close" });
    }
    await this.#closed;
    await this.#worker.terminate();
  }

  readonly #sendQueuedMessages = (): void => {
    const unsentMessages = this.#unsentMessages;
    this.#unsentMessages = [];
    if (unsentMessages.length > 0) this.#sender.send(unsentMessages);
  };
}
