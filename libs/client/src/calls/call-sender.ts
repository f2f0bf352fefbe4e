import type { Clock, Scheduler } from "@quorate/base";
import {
  batchOperation,
  headerRevisionOf,
  operationAt,
  type BatchCall,
  type PublicSubjects,
} from "@quorate/protocol";
import type { Headers } from "@quorate/transport";
import { BEHIND_OTHERS } from "../policy/admission";
import type { CallKind, CallPolicy, WaitsFor } from "../policy/call-policy";
import { LOST_AFTER_MS, type StepOptions } from "../policy/retries";
import { CallBatcher } from "./call-batcher";
import type { ClientTransport } from "./client-transport";
import { QuorateError } from "../errors";
import { ANONYMOUS, headersOf, NEEDS_LEADER, type RequestLogin } from "./login-session";
import { PendingCall, type CallOptions, type PendingCallOptions } from "./pending-call";
import { headerOf } from "../values/results";
import { isTemporary } from "./repeat";
import type { ClientSpan, ClientSpans } from "./client-spans";
import { quietly } from "./traces";
import { attempt, failed } from "./transport-failure";
import { WriteStamper } from "./write-stamper";
import { WRITE_PLACE, WriteOrder, type OrderOptions, type WritePlace, type WrittenKeys } from "./write-order";

export interface CallSenderOptions {
  readonly subjects: PublicSubjects;
  /** The timeout of calls that have none of their own, in milliseconds. */
  readonly timeoutMs: number;
  /** Calls that may be pending. One more is refused. */
  readonly pendingCallsMax: number;
  /** The header with the name of the client. */
  readonly named?: Headers | undefined;
}

export interface CallSenderDependencies {
  readonly transport: Pick<ClientTransport, "request">;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** `undefined`: the client has no credentials. */
  readonly login?: RequestLogin | undefined;
  readonly spans: ClientSpans;
  readonly policy: CallPolicy;
  /** Gets one answer of each batch, which tells the id and the revision of the store. */
  readonly answered: (response: Uint8Array) => void;
  readonly isClosed: () => boolean;
  /** Returns what a write that begins now must wait for, if anything. */
  readonly beforeWrite: () => Promise<void> | undefined;
}

export interface Call<T> extends Pick<PendingCallOptions<T>, "writes" | "decode">, CallKind {
  readonly isHeaderless?: boolean;
  /** It doesn't wait behind the application's calls, because locks depend on it. If it has no lane, `pendingCallsMax` doesn't apply either. */
  readonly isUrgent?: boolean;
  /** Returns the keys that it may write. It leaves after the earlier writes of these keys. */
  readonly written?: () => readonly WrittenKeys[];
}

/** Sends a call that has its turn. */
interface Transmission {
  readonly bytes: number;
  readonly transmit: (call: PendingCall<unknown>, place: WritePlace | undefined) => void;
}

const BEHIND_EARLIER_WRITE = "it has waited for an earlier write of the same key";
const OVERTAKEN =
  "the write was refused at first, and a later write of the same key may have taken effect since";

/** Sends calls, in the batch of their turn or alone, when the policy lets them go. */
export class CallSender {
  readonly #options: CallSenderOptions;
  readonly #dependencies: CallSenderDependencies;
  readonly #batcher: CallBatcher;
  readonly #stamper = new WriteStamper();
  readonly #order = new WriteOrder();
  /** The operation of each subject that was called. */
  readonly #operations = new Map<string, string>();
  readonly #namedForLeader: Headers;
  #pending = 0;

  constructor(options: CallSenderOptions, dependencies: CallSenderDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    const { transport, scheduler, answered, login } = dependencies;
    this.#batcher = new CallBatcher(
      options.subjects.api("kv", "batch"),
      transport,
      scheduler,
      answered,
      this.#stamper,
      login,
    );
    this.#namedForLeader = { ...options.named, ...NEEDS_LEADER };
  }

  /** Gives a write of several steps its place now. `write` must pass the options that it gets on to each step. */
  async inOrder<T, Options extends object>(
    written: WrittenKeys,
    options: Options & OrderOptions,
    write: (options: Options & OrderOptions) => Promise<T>,
  ): Promise<T> {
    if (options[WRITE_PLACE] !== undefined) return write(options);
    const place = this.#order.enter([written]);
    try {
      return await write({ ...options, [WRITE_PLACE]: place });
    } finally {
      place.end();
    }
  }

  /** Sends a call in a batch of this turn. */
  batched<T>(
    request: BatchCall,
    call: Call<T> & { readonly waitsFor: WaitsFor },
    options: CallOptions,
  ): Promise<T> {
    const operation = batchOperation(request.kind);
    const trace = this.#dependencies.spans.startCall(operation, request);
    const { waitsFor } = call;
    const headers = this.#headersOf(call);
    return this.#startIn(trace, call, options, {
      bytes: request.bytes.length,
      transmit: (pending, place) =>
        this.#batcher.add({ call: pending, request, waitsFor, headers, trace, place }),
    });
  }

  /** Sends a call in a message of its own. */
  single<T>(subject: string, request: Uint8Array, call: Call<T>, options: CallOptions): Promise<T> {
    const operation = this.#operationAt(subject);
    const trace = this.#dependencies.spans.startCall(operation);
    // Not all answers of Quorate's own operations begin with a revision.
    const described =
      trace === undefined ? call : { ...call, isHeaderless: operation.startsWith("quorate.") };
    const transmit = (pending: PendingCall<unknown>): void => {
      const { transport, login } = this.#dependencies;
      const session = login?.session ?? ANONYMOUS;
      const stamp = call.writes ? this.#stamper.stamp(false) : undefined;
      pending.markSent(session, stamp);
      const headers = headersOf(session, this.#headersOf(call), trace?.traceparent);
      const message = {
        subject,
        payload: request,
        timeoutMs: pending.remainingMs,
        headers,
        isWrite: call.writes,
        stamp,
      };
      attempt(transport, message, (result) => pending.settle(result));
    };
    return this.#startIn(trace, described, options, { bytes: request.length, transmit });
  }

  #headersOf(kind: CallKind): Headers | undefined {
    return this.#dependencies.policy.waitsHereForLeader(kind) ? this.#namedForLeader : this.#options.named;
  }

  #operationAt(subject: string): string {
    if (!this.#operations.has(subject))
      this.#operations.set(subject, operationAt(subject.split(".").slice(-2).join(".")) ?? subject);
    return this.#operations.get(subject)!;
  }

  /** One span covers all attempts of a call. */
  #startIn<T>(
    span: ClientSpan | undefined,
    call: Call<T>,
    options: CallOptions,
    transmission: Transmission,
  ): Promise<T> {
    return span?.isRecording === true
      ? this.#record(span, call, options, transmission)
      : this.#start(call, options, transmission);
  }

  #record<T>(span: ClientSpan, call: Call<T>, options: CallOptions, transmission: Transmission): Promise<T> {
    const decode = (payload: Uint8Array): T => {
      if (call.isHeaderless !== true)
        span.set(
          "quorate.revision",
          quietly(() => headerRevisionOf(payload)),
        );
      return call.decode(payload);
    };
    const identify = (): void => span.set("user.name", this.#dependencies.login?.user);
    return span.until(this.#start({ ...call, decode }, options, transmission).finally(identify));
  }

  #start<T>(
    kind: Call<T>,
    options: CallOptions & StepOptions & OrderOptions,
    transmission: Transmission,
  ): Promise<T> {
    const { writes, decode, waitsFor, needsLeader, isUrgent = false } = kind;
    const { signal, onHeader, timeoutMs = this.#options.timeoutMs, [LOST_AFTER_MS]: lostAfterMs } = options;
    if (this.#pending >= this.#options.pendingCallsMax && !(isUrgent && waitsFor === undefined)) {
      const message = `too many calls at once: ${this.#pending} have not been answered yet`;
      return Promise.reject(new QuorateError("RESOURCE_EXHAUSTED", message, "definite"));
    }
    this.#pending += 1;
    const ownPlace =
      options[WRITE_PLACE] === undefined ? this.#placeOf(kind, lostAfterMs !== undefined) : undefined;
    // The steps of a write may also read.
    const place = writes ? (options[WRITE_PLACE] ?? ownPlace) : undefined;
    const finished = (): void => {
      this.#pending -= 1;
      ownPlace?.end();
    };
    const withHeader = (payload: Uint8Array): T => {
      const result = decode(payload);
      onHeader?.(headerOf(payload));
      return result;
    };
    const { clock, login, policy, isClosed, beforeWrite } = this.#dependencies;
    const lane = policy.laneOf(kind);
    const isStep = isUrgent || lostAfterMs !== undefined;
    const enterLane = (call: PendingCall<unknown>): void => {
      if (lane === undefined) return transmission.transmit(call, place);
      const entry = {
        call,
        bytes: transmission.bytes,
        isStep,
        send: () => transmission.transmit(call, place),
      };
      if (lane.add(entry)) call.markWaiting(lane.isPaused ? "etcdserver: no leader" : BEHIND_OTHERS);
    };
    const transmit = (call: PendingCall<unknown>): void => {
      if (place?.isOvertaken === true) return call.settle(failed("ABORTED", OVERTAKEN, false));
      if (place?.hasEarlier !== true) return enterLane(call);
      call.markWaiting(BEHIND_EARLIER_WRITE);
      place.whenDue(() => {
        if (isClosed()) call.settle(failed("CANCELLED", "the client was closed", false));
        else if (lane?.hasTimeFor(call) === false) call.expire();
        else if (!call.isDone) enterLane(call);
      });
    };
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
      { writes, decode: withHeader, timeoutMs, lostAfterMs, signal, waitsFor, needsLeader },
      { clock, login, policy, stamper: this.#stamper, transmit: sendWhenReady, finished },
    ).promise;
  }

  /** No write waits for a step of the library. Its conditions protect it, and the commits on a hot key must overlap. */
  #placeOf({ written }: Call<unknown>, isStep: boolean): WritePlace | undefined {
    if (written === undefined || (isStep && this.#order.isEmpty)) return undefined;
    return this.#order.enter(written(), !isStep);
  }
}
