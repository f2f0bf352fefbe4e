import type { Scheduler } from "@quorate/base";
import {
  decodeBatchResponse,
  encodeBatchRequest,
  tryDecode,
  type BatchAnswer,
  type BatchCall,
} from "@quorate/protocol";
import type { Headers, Transport } from "@quorate/transport";
import { errorCodeOf } from "../errors";
import { ANONYMOUS, headersOf, type RequestLogin } from "./login-session";
import type { AttemptResult, PendingCall } from "./pending-call";
import type { WaitsFor } from "../policy/call-policy";
import type { ClientSpan } from "./client-spans";
import { traceIdOf } from "./traces";
import { attempt, failed } from "./transport-failure";
import type { WriteStamper } from "./write-stamper";
import type { WritePlace } from "./write-order";

/** Encoded bytes of one batch. A larger call is sent alone, and the transport splits it. */
const BATCH_BYTES_MAX = 512 * 1024;
const BATCH_CALLS_MAX = 1000;

export interface QueuedCall {
  readonly call: PendingCall<unknown>;
  readonly request: BatchCall;
  /** A batch is answered with its slowest call. So it has only calls that wait for the same thing, and a slow one goes alone. */
  readonly waitsFor: WaitsFor;
  /** The same for all calls that wait for the same thing. */
  readonly headers: Headers | undefined;
  readonly trace?: Pick<ClientSpan, "traceparent"> | undefined;
  /** Set for a write of keys. */
  readonly place?: WritePlace | undefined;
}

/** The most bytes that a batch adds to a request. */
const ENVELOPE_BYTES = 16;
/** What a trace context adds to that. */
const TRACE_BYTES = 57;

/**
 * Sends the calls of one turn of the event loop in as few messages as the limits allow. A message costs the broker and the
 * gateway about as much as a call does. A batch doesn't wait for the responses to earlier batches.
 */
export class CallBatcher {
  #queue: QueuedCall[] = [];

  constructor(
    private readonly subject: string,
    private readonly transport: Pick<Transport, "request">,
    private readonly scheduler: Scheduler,
    /** Gets one answer of each batch, which tells the id and the revision of the store. */
    private readonly answered: (response: Uint8Array) => void,
    private readonly stamper: WriteStamper,
    /** `undefined`: the client has no credentials. */
    private readonly login?: RequestLogin,
  ) {}

  add(queued: QueuedCall): void {
    this.#queue.push(queued);
    if (this.#queue.length === 1) this.scheduler.post(this.#flush);
    queued.place?.queued();
  }

  readonly #flush = (): void => {
    const queue = this.#queue;
    this.#queue = [];
    for (const { place } of queue) place?.dequeued();
    for (const same of Map.groupBy(queue, ({ waitsFor }) => waitsFor).values()) this.#sendAll(same);
  };

  #sendAll(queue: readonly QueuedCall[]): void {
    let batch: QueuedCall[] = [];
    let bytes = 0;
    for (const queued of queue) {
      if (queued.call.isDone) continue; // aborted before it was sent
      if (queued.waitsFor === "itself") {
        this.#send([queued]);
        continue;
      }
      const size =
        queued.request.bytes.length + ENVELOPE_BYTES + (queued.trace === undefined ? 0 : TRACE_BYTES);
      const isFull = batch.length >= BATCH_CALLS_MAX || bytes + size > BATCH_BYTES_MAX;
      if (isFull && batch.length > 0) {
        this.#send(batch);
        batch = [];
        bytes = 0;
      }
      if (queued.place?.joinMessage(batch) === false) {
        queued.call.holdBack();
        continue;
      }
      batch.push(queued);
      bytes += size;
    }
    if (batch.length > 0) this.#send(batch);
  }

  #send(batch: readonly QueuedCall[]): void {
    const shared = sharedContext(batch);
    const payload = encodeBatchRequest(
      batch.map(({ request, trace }) =>
        trace?.traceparent === shared
          ? request
          : { kind: request.kind, bytes: request.bytes, traceparent: trace?.traceparent },
      ),
    );
    // Each call has a deadline of its own, so the message needs the latest of them.
    const timeoutMs = batch.reduce((longest, { call }) => Math.max(longest, call.remainingMs), 0);
    const session = this.login?.session ?? ANONYMOUS;
    const isWrite = batch.some(({ call }) => call.writes);
    const stamp = isWrite ? this.stamper.stamp(batch.some(({ place }) => place?.hasEarlier)) : undefined;
    for (const { call } of batch) call.markSent(session, stamp);
    const headers = headersOf(session, batch[0]!.headers, shared);
    const message = { subject: this.subject, payload, timeoutMs, headers, isWrite, stamp };
    attempt(this.transport, message, (result) => this.#settleAll(batch, result));
  }

  #settleAll(batch: readonly QueuedCall[], result: AttemptResult): void {
    if (result.kind === "failed") {
      for (const { call } of batch) call.settle(result);
      return;
    }
    const answers = tryDecode(decodeBatchResponse, result.payload) ?? [];
    const last = answers.findLast((answer) => answer.ok);
    if (last !== undefined) this.answered(last.bytes);
    for (let at = batch.length - 1; at > 0; at -= 1) {
      const { place } = batch[at]!;
      if (place?.hasEarlier === true && (place.isOvertaken || mayHaveHadEffect(answers[at])))
        place.overtakeEarlier();
    }
    batch.forEach(({ call }, at) => call.settle(attemptResultOfAnswer(answers[at])));
  }
}

/** Returns the context for the header of a message, if all its calls are in one trace. */
function sharedContext(batch: readonly QueuedCall[]): string | undefined {
  const first = batch[0]!.trace?.traceparent;
  if (first === undefined) return undefined;
  const id = traceIdOf(first);
  return batch.every(({ trace }) => trace?.traceparent.includes(id)) ? first : undefined;
}

function mayHaveHadEffect(answer: BatchAnswer | undefined): boolean {
  return answer === undefined || answer.ok || answer.unknownOutcome;
}

function attemptResultOfAnswer(answer: BatchAnswer | undefined): AttemptResult {
  if (answer === undefined) return failed("INTERNAL", "Cannot read the gateway's answer", true);
  if (answer.ok) return { kind: "ok", payload: answer.bytes };
  return failed(errorCodeOf(answer.code), answer.message, answer.unknownOutcome, answer);
}
