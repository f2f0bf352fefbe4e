import type { Clock, Scheduler } from "@quorate/base";
import {
  batchOperation,
  decodeHeaderRevision,
  operationForSubject,
  type BatchCall,
  type PublicSubjects,
} from "@quorate/protocol";
import type { Headers } from "@quorate/transport";
import { QUEUED_BEHIND_OTHER_CALLS } from "../policy/admission";
import type { CallKind, CallPolicy, WaitsFor } from "../policy/call-policy";
import { LOST_AFTER_MS, type StepOptions } from "../policy/retries";
import { CallBatcher } from "./call-batcher";
import type { ClientTransport } from "./client-transport";
import { QuorateError } from "../errors";
import { ANONYMOUS_SESSION, requestHeaders, REQUIRE_LEADER_HEADER, type RequestLogin } from "./login-session";
import { PendingCall, type CallOptions, type PendingCallOptions } from "./pending-call";
import { decodeHeader } from "../values/results";
import { isTemporary } from "./retry-with-backoff";
import type { ClientSpan, ClientSpans } from "./client-spans";
import { ignoreErrors } from "./traces";
import { sendAttempt, failedAttempt, type AttemptRequest } from "./transport-failure";
import { WriteSequencer } from "./write-sequencer";
import {
  ORDERED_WRITE,
  WriteOrder,
  type OrderOptions,
  type OrderedWrite,
  type WrittenKeys,
} from "./write-order";

export interface CallSenderOptions {
  readonly subjects: PublicSubjects;
  /** The timeout of calls that have none of their own, in milliseconds. */
  readonly timeoutMs: number;
  /** The maximum number of pending calls. Further calls are rejected. */
  readonly pendingCallsMax: number;
  /** The header that tells the cluster the client's name. */
  readonly named?: Headers | undefined;
}

export interface CallSenderDependencies {
  readonly transport: Pick<ClientTransport, "request">;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** The login state. `undefined` if the client has no credentials. */
  readonly login?: RequestLogin | undefined;
  readonly spans: ClientSpans;
  readonly policy: CallPolicy;
  /**
   * Called with one successful response of each batch. The response's header has the cluster id and the
   * store's revision.
   */
  readonly onResponse: (response: Uint8Array) => void;
  readonly isClosed: () => boolean;
  /** Returns a promise that a new write must wait for before it is sent, or `undefined` if there is none. */
  readonly beforeWrite: () => Promise<void> | undefined;
}

/** Describes one call: how it is scheduled, what it writes, and how its response is decoded. */
export interface Call<T> extends Pick<PendingCallOptions<T>, "writes" | "decode">, CallKind {
  /** True if the response doesn't start with a `ResponseHeader`. */
  readonly hasNoResponseHeader?: boolean;
  /**
   * True if the call may overtake the application's queued calls, because a lock depends on it. An urgent
   * call to which no concurrency limiter applies is also exempt from `pendingCallsMax`.
   */
  readonly isUrgent?: boolean;
  /** Returns the keys that the call may write. The call is sent after all earlier writes of these keys. */
  readonly writtenKeys?: () => readonly WrittenKeys[];
}

/** The size of a request, and the function that sends it once the call may proceed. */
interface Transmission {
  readonly bytes: number;
  readonly transmit: (call: PendingCall<unknown>, orderedWrite: OrderedWrite | undefined) => void;
}

const WAITED_FOR_EARLIER_WRITE_MESSAGE = "it has waited for an earlier write of the same key";
const SUPERSEDED_MESSAGE =
  "the write was refused at first, and a later write of the same key may have taken effect since";

/**
 * Sends calls when the client's concurrency limits and write ordering allow it. A call is sent alone, or in
 * one batch with the other calls of the same event loop turn.
 */
export class CallSender {
  readonly #options: CallSenderOptions;
  readonly #dependencies: CallSenderDependencies;
  readonly #batcher: CallBatcher;
  /**
   * Numbers the messages of writes, so that a write with an unknown outcome can't take effect after a later
   * write.
   */
  readonly #sequencer = new WriteSequencer();
  /** Keeps the writes of each key in the order of their calls. */
  readonly #writeOrder = new WriteOrder();
  /** Caches the operation name for each subject that was called. */
  readonly #operationsBySubject = new Map<string, string>();
  readonly #requireLeaderHeaders: Headers;
  #pendingCallCount = 0;

  constructor(options: CallSenderOptions, dependencies: CallSenderDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    const { transport, scheduler, onResponse, login } = dependencies;
    this.#batcher = new CallBatcher(
      options.subjects.api("kv", "batch"),
      transport,
      scheduler,
      onResponse,
      this.#sequencer,
      login,
    );
    this.#requireLeaderHeaders = { ...options.named, ...REQUIRE_LEADER_HEADER };
  }

  /**
   * Runs `write`, a function that makes several calls to write `keys`. Writes of these keys that are called
   * later wait until it has finished. `write` must pass the options that it receives to each of its calls.
   */
  async inOrder<T, Options extends object>(
    keys: WrittenKeys,
    options: Options & OrderOptions,
    write: (options: Options & OrderOptions) => Promise<T>,
  ): Promise<T> {
    if (options[ORDERED_WRITE] !== undefined) return write(options);
    const orderedWrite = this.#writeOrder.enter([keys]);
    try {
      return await write({ ...options, [ORDERED_WRITE]: orderedWrite });
    } finally {
      orderedWrite.end();
    }
  }

  /** Sends a call in a batch with the other calls of this event loop turn. */
  sendBatched<T>(
    request: BatchCall,
    call: Call<T> & { readonly waitsFor: WaitsFor },
    options: CallOptions,
  ): Promise<T> {
    const operation = batchOperation(request.kind);
    const span = this.#dependencies.spans.startCall(operation, request);
    const { waitsFor } = call;
    const headers = this.#headersForCall(call);
    return this.#startInSpan(span, call, options, {
      bytes: request.bytes.length,
      transmit: (pendingCall, orderedWrite) =>
        this.#batcher.add({ call: pendingCall, request, waitsFor, headers, trace: span, orderedWrite }),
    });
  }

  /** Sends a call in a message of its own. */
  sendAlone<T>(subject: string, request: Uint8Array, call: Call<T>, options: CallOptions): Promise<T> {
    const operation = this.#operationForSubject(subject);
    const span = this.#dependencies.spans.startCall(operation);
    // Tracing reads the revision from the response header. Some responses of Quorate's own (non-etcd)
    // operations have no such header.
    const tracedCall: Call<T> =
      span === undefined ? call : { ...call, hasNoResponseHeader: operation.startsWith("quorate.") };
    const transmit = (pendingCall: PendingCall<unknown>): void => {
      const { transport, login } = this.#dependencies;
      const session = login?.session ?? ANONYMOUS_SESSION;
      const sequenceHeader = call.writes ? this.#sequencer.nextHeader(false) : undefined;
      pendingCall.markSent(session, sequenceHeader);
      const headers = requestHeaders(session, this.#headersForCall(call), span?.traceparent);
      const message: AttemptRequest = {
        subject,
        payload: request,
        timeoutMs: pendingCall.remainingMs,
        headers,
        isWrite: call.writes,
        sequenceHeader,
      };
      sendAttempt(transport, message, (result) => pendingCall.settle(result));
    };
    return this.#startInSpan(span, tracedCall, options, { bytes: request.length, transmit });
  }

  #headersForCall(callKind: CallKind): Headers | undefined {
    return this.#dependencies.policy.waitsForLeaderInClient(callKind)
      ? this.#requireLeaderHeaders
      : this.#options.named;
  }

  #operationForSubject(subject: string): string {
    if (!this.#operationsBySubject.has(subject))
      this.#operationsBySubject.set(
        subject,
        operationForSubject(subject.split(".").slice(-2).join(".")) ?? subject,
      );
    return this.#operationsBySubject.get(subject)!;
  }

  /**
   * Starts a call, and records it in `span` if that span is recording. One span covers all attempts of a
   * call.
   */
  #startInSpan<T>(
    span: ClientSpan | undefined,
    call: Call<T>,
    options: CallOptions,
    transmission: Transmission,
  ): Promise<T> {
    return span?.isRecording === true
      ? this.#startWithTracing(span, call, options, transmission)
      : this.#start(call, options, transmission);
  }

  #startWithTracing<T>(
    span: ClientSpan,
    call: Call<T>,
    options: CallOptions,
    transmission: Transmission,
  ): Promise<T> {
    const decode = (payload: Uint8Array): T => {
      if (call.hasNoResponseHeader !== true)
        span.set(
          "quorate.revision",
          ignoreErrors(() => decodeHeaderRevision(payload)),
        );
      return call.decode(payload);
    };
    const recordUser = (): void => span.set("user.name", this.#dependencies.login?.user);
    return span.until(this.#start({ ...call, decode }, options, transmission).finally(recordUser));
  }

  #start<T>(
    callDescription: Call<T>,
    options: CallOptions & StepOptions & OrderOptions,
    transmission: Transmission,
  ): Promise<T> {
    const { writes, decode, waitsFor, needsLeader, isUrgent = false } = callDescription;
    const { signal, onHeader, timeoutMs = this.#options.timeoutMs, [LOST_AFTER_MS]: lostAfterMs } = options;
    if (this.#pendingCallCount >= this.#options.pendingCallsMax && !(isUrgent && waitsFor === undefined)) {
      const message = `too many calls at once: ${this.#pendingCallCount} have not been answered yet`;
      return Promise.reject(new QuorateError("RESOURCE_EXHAUSTED", message, "definite"));
    }
    this.#pendingCallCount += 1;
    const newlyRegisteredWrite =
      options[ORDERED_WRITE] === undefined
        ? this.#enterWriteOrder(callDescription, lostAfterMs !== undefined)
        : undefined;
    // A multi-step write may include reads, which need no position in the write order.
    const orderedWrite = writes ? (options[ORDERED_WRITE] ?? newlyRegisteredWrite) : undefined;
    const onFinished = (): void => {
      this.#pendingCallCount -= 1;
      newlyRegisteredWrite?.end();
    };
    const decodeAndReportHeader = (payload: Uint8Array): T => {
      const result = decode(payload);
      onHeader?.(decodeHeader(payload));
      return result;
    };
    const { clock, login, policy, isClosed, beforeWrite } = this.#dependencies;
    const limiter = policy.limiterFor(callDescription);
    const isInternalStep = isUrgent || lostAfterMs !== undefined;
    const enterLimiter = (call: PendingCall<unknown>): void => {
      if (limiter === undefined) return transmission.transmit(call, orderedWrite);
      const limiterEntry = {
        call,
        bytes: transmission.bytes,
        isStep: isInternalStep,
        send: () => transmission.transmit(call, orderedWrite),
      };
      if (limiter.add(limiterEntry))
        call.markWaiting(limiter.isPaused ? "etcdserver: no leader" : QUEUED_BEHIND_OTHER_CALLS);
    };
    const transmitAfterEarlierWrites = (call: PendingCall<unknown>): void => {
      if (orderedWrite?.isSuperseded === true)
        return call.settle(failedAttempt("ABORTED", SUPERSEDED_MESSAGE, false));
      if (orderedWrite?.hasEarlier !== true) return enterLimiter(call);
      call.markWaiting(WAITED_FOR_EARLIER_WRITE_MESSAGE);
      orderedWrite.whenSendable(() => {
        if (isClosed()) call.settle(failedAttempt("CANCELLED", "the client was closed", false));
        else if (limiter?.hasTimeFor(call) === false) call.expire();
        else if (!call.isDone) enterLimiter(call);
      });
    };
    const sendUnlessClosed = (call: PendingCall<unknown>): void => {
      if (isClosed()) call.settle(failedAttempt("CANCELLED", "the client was closed", false));
      else if (!call.isDone) transmitAfterEarlierWrites(call);
    };
    let writePrecondition = writes ? beforeWrite() : undefined;
    writePrecondition?.catch(() => undefined); // avoids an unhandled rejection if the call is aborted
    const sendWhenReady = (call: PendingCall<unknown>): void => {
      if (writePrecondition === undefined) return sendUnlessClosed(call);
      writePrecondition.then(
        () => {
          writePrecondition = undefined;
          // The call is sent even if the client has been closed during the wait, because the application made
          // the call before it closed the client.
          if (!call.isDone) transmitAfterEarlierWrites(call);
        },
        (error: unknown) => {
          const { code, message } = error as QuorateError;
          if (!isTemporary(error) || call.isDone || isClosed())
            return call.settle(failedAttempt(code, message, false));
          writePrecondition = beforeWrite();
          sendWhenReady(call);
        },
      );
    };
    return new PendingCall(
      { writes, decode: decodeAndReportHeader, timeoutMs, lostAfterMs, signal, waitsFor, needsLeader },
      { clock, login, policy, sequencer: this.#sequencer, transmit: sendWhenReady, finished: onFinished },
    ).promise;
  }

  /**
   * Registers a write, so that it waits for the earlier writes of its keys.
   *
   * An internal step is a write that the library makes for a lock, queue or transaction. Later writes don't
   * wait for such a step. The step has conditions that protect it, and waiting would keep commits on a hot
   * key from overlapping.
   */
  #enterWriteOrder({ writtenKeys }: Call<unknown>, isInternalStep: boolean): OrderedWrite | undefined {
    if (writtenKeys === undefined || (isInternalStep && this.#writeOrder.isEmpty)) return undefined;
    return this.#writeOrder.enter(writtenKeys(), !isInternalStep);
  }
}
