import type { Clock, Scheduler } from "@quorate/base";
import type { BatchCall, PublicSubjects } from "@quorate/protocol";
import type { Headers } from "@quorate/transport";
import { CallBatcher, type QueuedCall, type WaitsFor } from "./call-batcher";
import type { ClientTransport } from "./client-transport";
import { QuorateError } from "../errors";
import { ANONYMOUS, headersOf, type RequestLogin } from "./login-session";
import { checkCallOptions } from "./options";
import { PendingCall, type CallOptions, type PendingCallOptions } from "./pending-call";
import { headerOf } from "../values/results";
import { isTemporary } from "./repeat";
import { activeTraceparent, SAMPLED } from "./traces";
import { attempt, failed } from "./transport-failure";

export interface CallSenderOptions {
  readonly subjects: PublicSubjects;
  /** The timeout of calls that have none of their own, in milliseconds. */
  readonly timeoutMs: number;
  /** Calls that may be pending. One more is refused. */
  readonly pendingCallsMax: number;
  /** The header with the name of the client. */
  readonly named?: Headers | undefined;
  readonly traceparent?: (() => string | undefined) | undefined;
}

export interface CallSenderDependencies {
  readonly transport: Pick<ClientTransport, "request">;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** `undefined`: the client has no credentials. */
  readonly login?: RequestLogin | undefined;
  readonly isClosed: () => boolean;
  /** Returns what a write that begins now must wait for, if anything. */
  readonly beforeWrite: () => Promise<void> | undefined;
}

type Call<T> = Pick<PendingCallOptions<T>, "writes" | "decode">;

/** Sends calls, in the batch of their turn or alone, and limits how many are pending. */
export class CallSender {
  readonly #options: CallSenderOptions;
  readonly #dependencies: CallSenderDependencies;
  readonly #batcher: CallBatcher;
  readonly #renewals: string;
  #pending = 0;

  constructor(options: CallSenderOptions, dependencies: CallSenderDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    const { transport, scheduler, login } = dependencies;
    this.#renewals = options.subjects.api("lease", "keepalive");
    this.#batcher = new CallBatcher(
      options.subjects.api("kv", "batch"),
      transport,
      scheduler,
      login,
      options.named,
    );
  }

  /** Sends a call in a batch of this turn. */
  batched<T>(request: BatchCall, call: Call<T>, options: CallOptions, waitsFor: WaitsFor): Promise<T> {
    const trace = this.#trace();
    return this.#start(call, options, (pending) =>
      this.#batcher.add({ call: pending, request, waitsFor, trace }),
    );
  }

  /** Sends a call in a message of its own. */
  single<T>(subject: string, request: Uint8Array, call: Call<T>, options: CallOptions): Promise<T> {
    // Renewals go on for ever, and would all join the trace in which their lease began.
    const trace = subject === this.#renewals ? undefined : this.#trace();
    return this.#start(call, options, (pending) => {
      const { transport, login } = this.#dependencies;
      const session = login?.session ?? ANONYMOUS;
      pending.markSent(session);
      const headers = headersOf(session, this.#options.named, trace);
      const message = { subject, payload: request, timeoutMs: pending.remainingMs, headers };
      attempt(transport, message, (result) => pending.settle(result));
    });
  }

  /** Returns the header of a sampled trace. Other calls get none, so that they can share a message. */
  #trace(): QueuedCall["trace"] {
    const traceparent = this.sampledTrace();
    return traceparent === undefined ? undefined : { traceparent };
  }

  /** Returns the trace context of the code that calls, if it is sampled. */
  sampledTrace(): string | undefined {
    const traceparent = (this.#options.traceparent ?? activeTraceparent)();
    return traceparent !== undefined && SAMPLED.test(traceparent) ? traceparent : undefined;
  }

  #start<T>(
    { writes, decode }: Call<T>,
    options: CallOptions,
    transmit: (call: PendingCall<unknown>) => void,
  ): Promise<T> {
    checkCallOptions(options);
    const { signal, onHeader, timeoutMs = this.#options.timeoutMs } = options;
    if (this.#pending >= this.#options.pendingCallsMax) {
      const message = `too many calls at once: ${this.#pending} have not been answered yet`;
      return Promise.reject(new QuorateError("RESOURCE_EXHAUSTED", message, "definite"));
    }
    this.#pending += 1;
    const finished = (): void => {
      this.#pending -= 1;
    };
    const withHeader = (payload: Uint8Array): T => {
      const result = decode(payload);
      onHeader?.(headerOf(payload));
      return result;
    };
    const { clock, login, isClosed, beforeWrite } = this.#dependencies;
    const send = (call: PendingCall<unknown>): void => {
      if (isClosed()) call.settle(failed("CANCELLED", "the client was closed", false));
      else if (!call.isDone) transmit(call);
    };
    let ready = writes ? beforeWrite() : undefined;
    ready?.catch(() => undefined); // an aborted call never looks at it
    const sendWhenReady = (call: PendingCall<unknown>): void => {
      if (ready === undefined) return send(call);
      ready.then(
        () => {
          ready = undefined;
          // The call was made before the client was closed, if that has happened.
          if (!call.isDone) transmit(call);
        },
        (error: unknown) => {
          const { code, message } = error as QuorateError;
          if (!isTemporary(error) || call.isDone || isClosed())
            return call.settle(failed(code, message, false));
          ready = beforeWrite();
          sendWhenReady(call);
        },
      );
    };
    return new PendingCall(
      { writes, decode: withHeader, timeoutMs, signal },
      { clock, login, transmit: sendWhenReady, finished },
    ).promise;
  }
}
