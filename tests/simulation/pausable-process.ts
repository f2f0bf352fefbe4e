import type { Clock, Scheduler, Timer } from "@quorate/base";
import type { InboundMessage, Transport } from "@quorate/transport";
import type { ProcessClock } from "./process-clock";

interface DeferredTimer {
  readonly task: () => void;
  cancelled: boolean;
}

/**
 * The clock and broker connection of a process that can be frozen like with SIGSTOP. While frozen, it gets no
 * messages and runs no timers, but time goes on. Afterwards all due timers run first, and then the waiting
 * messages are delivered, in the same order as in Node. A turn may also end the process.
 */
export class PausableProcess implements Clock, Scheduler {
  #paused = false;
  #killed = false;
  #runDepth = 0;
  #timers: DeferredTimer[] = [];
  #deliveries: (() => void)[] = [];

  constructor(
    private readonly time: ProcessClock,
    private readonly hooks: {
      /** Called before a received message is handled. */
      readonly receiving: (message: InboundMessage) => void;
      /** Called before a message is sent. */
      readonly sending: (subject: string, payload: Uint8Array) => void;
      /** @returns True if this error ends the process. Other errors are findings of the simulation. */
      readonly isEnd: (error: unknown) => boolean;
    },
  ) {}

  get paused(): boolean {
    return this.#paused;
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    this.#paused = false;
    const timers = this.#timers;
    const deliveries = this.#deliveries;
    this.#timers = [];
    this.#deliveries = [];
    for (const { task, cancelled } of timers) if (!cancelled) this.#run(task);
    for (const deliver of deliveries) this.#run(deliver);
  }

  /** Ends the process: waiting messages are lost, and no timer runs any more. */
  kill(): void {
    this.#killed = true;
    this.#timers = [];
    this.#deliveries = [];
  }

  now(): number {
    return this.time.now();
  }

  post(task: () => void): void {
    this.setTimer(0, task);
  }

  setTimer(delayMs: number, task: () => void): Timer {
    const deferred: DeferredTimer = { task, cancelled: false };
    const timer = this.time.setTimer(delayMs, () => {
      if (this.#killed) return;
      if (this.#paused) this.#timers.push(deferred);
      else this.#run(task);
    });
    return {
      cancel: () => {
        deferred.cancelled = true;
        timer.cancel();
      },
    };
  }

  /** Returns `transport` as this process sees it. */
  wrapTransport(transport: Transport): Transport {
    return {
      get status() {
        return transport.status;
      },
      onStatus: (listener) => transport.onStatus((status) => this.#deliver(() => listener(status))),
      isDirect: (subject) => transport.isDirect(subject),
      publish: (subject, payload, options) => {
        this.#sending(subject, payload);
        return transport.publish(subject, payload, options);
      },
      subscribe: (subject, handler, options) =>
        transport.subscribe(subject, this.#received(handler), options),
      openInbox: (handler) => transport.openInbox(this.#received(handler)),
      request: (subject, payload, options, callback) => {
        // Members send requests on this subject inside a promise, which would turn the crash into a
        // rejection.
        if (subject.includes("founding")) this.#run(() => this.hooks.sending(subject, payload));
        else this.#sending(subject, payload);
        transport.request(subject, payload, options, (result) => {
          if (!this.#paused) return this.#run(() => callback(result));
          const copied =
            result.kind === "answer" ? { ...result, payload: Uint8Array.from(result.payload) } : result;
          this.#deliver(() => callback(copied));
        });
      },
      serve: (definition) => transport.serve(definition),
      flush: () => transport.flush(),
      [Symbol.asyncDispose]: () => transport[Symbol.asyncDispose](),
    };
  }

  /**
   * The callback of a promise runs outside of `#run`, so nothing else would catch a crash. A crashed
   * connection drops the message.
   */
  #sending(subject: string, payload: Uint8Array): void {
    if (this.#runDepth > 0) this.hooks.sending(subject, payload);
    else this.#run(() => this.hooks.sending(subject, payload));
  }

  /** Returns a handler that waits while the process is paused. */
  #received(handler: (message: InboundMessage) => void): (message: InboundMessage) => void {
    const handle = (message: InboundMessage): void => {
      this.hooks.receiving(message);
      handler(message);
    };
    return (message) => {
      if (!this.#paused) return this.#run(() => handle(message));
      // The payload is valid only during the call.
      const copied = { ...message, payload: Uint8Array.from(message.payload) };
      this.#deliver(() => handle(copied));
    };
  }

  #deliver(task: () => void): void {
    if (this.#paused) this.#deliveries.push(task);
    else this.#run(task);
  }

  #run(task: () => void): void {
    if (this.#killed) return;
    this.#runDepth += 1;
    try {
      task();
    } catch (error) {
      if (!this.hooks.isEnd(error)) throw error;
    } finally {
      this.#runDepth -= 1;
    }
  }
}
