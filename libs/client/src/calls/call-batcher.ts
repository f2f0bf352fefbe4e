import type { Scheduler } from "@quorate/base";
import {
  decodeBatchResponse,
  encodeBatchRequest,
  tryDecode,
  type BatchCallResult,
  type BatchCall,
} from "@quorate/protocol";
import type { Headers, Transport } from "@quorate/transport";
import { errorCodeOf } from "../errors";
import { ANONYMOUS_SESSION, requestHeaders, type RequestLogin } from "./login-session";
import type { AttemptResult, PendingCall } from "./pending-call";
import type { WaitsFor } from "../policy/call-policy";
import type { ClientSpan } from "./client-spans";
import { traceIdOf } from "./traces";
import { sendAttempt, failedAttempt, type AttemptRequest } from "./transport-failure";
import type { WriteSequencer } from "./write-sequencer";
import type { OrderedWrite } from "./write-order";

/**
 * The maximum size of a batch, in encoded bytes. A larger call is sent alone, and the transport splits it
 * into several messages.
 */
const BATCH_BYTES_MAX = 512 * 1024;
const BATCH_CALLS_MAX = 1000;

export interface QueuedCall {
  readonly call: PendingCall<unknown>;
  readonly request: BatchCall;
  /**
   * What the call waits for on the server, or "itself" for a slow call that is sent alone. A batch is
   * answered only when its slowest call is done. So only calls that wait for the same thing share a batch.
   */
  readonly waitsFor: WaitsFor;
  /** The message headers. They are equal for all calls with the same `waitsFor`. */
  readonly headers: Headers | undefined;
  readonly trace?: Pick<ClientSpan, "traceparent"> | undefined;
  /**
   * Links a write to the client's other pending writes of the same keys, to keep their order. Not set for
   * reads.
   */
  readonly orderedWrite?: OrderedWrite | undefined;
}

/** The maximum number of framing bytes that a batch adds to each request. */
const FRAMING_BYTES_PER_CALL = 16;
/**
 * The bytes that a trace context adds to a request in a batch: 55 for the W3C `traceparent` text, and 2 for
 * framing.
 */
const TRACE_CONTEXT_BYTES = 57;

/**
 * Batches the calls of one event loop turn into as few messages as the limits allow. Batching pays off
 * because a message costs the broker and the gateway about as much as a call does. A batch doesn't wait for
 * the responses to earlier batches.
 */
export class CallBatcher {
  #queue: QueuedCall[] = [];

  constructor(
    private readonly subject: string,
    private readonly transport: Pick<Transport, "request">,
    private readonly scheduler: Scheduler,
    /**
     * Called with one successful response of each batch. The response's header has the cluster id and the
     * store's revision.
     */
    private readonly onResponse: (response: Uint8Array) => void,
    private readonly sequencer: WriteSequencer,
    /** The login state. `undefined` if the client has no credentials. */
    private readonly login?: RequestLogin,
  ) {}

  add(queuedCall: QueuedCall): void {
    this.#queue.push(queuedCall);
    if (this.#queue.length === 1) this.scheduler.post(this.#flush);
    queuedCall.orderedWrite?.markQueued();
  }

  readonly #flush = (): void => {
    const queue = this.#queue;
    this.#queue = [];
    for (const { orderedWrite } of queue) orderedWrite?.markDequeued();
    for (const group of Map.groupBy(queue, ({ waitsFor }) => waitsFor).values()) this.#sendInBatches(group);
  };

  #sendInBatches(queuedCalls: readonly QueuedCall[]): void {
    let batch: QueuedCall[] = [];
    let batchBytes = 0;
    for (const queuedCall of queuedCalls) {
      if (queuedCall.call.isDone) continue; // aborted before it was sent
      if (queuedCall.waitsFor === "itself") {
        this.#sendBatch([queuedCall]);
        continue;
      }
      const callBytes =
        queuedCall.request.bytes.length +
        FRAMING_BYTES_PER_CALL +
        (queuedCall.trace === undefined ? 0 : TRACE_CONTEXT_BYTES);
      const isFull = batch.length >= BATCH_CALLS_MAX || batchBytes + callBytes > BATCH_BYTES_MAX;
      if (isFull && batch.length > 0) {
        this.#sendBatch(batch);
        batch = [];
        batchBytes = 0;
      }
      if (queuedCall.orderedWrite?.joinMessage(batch) === false) {
        queuedCall.call.requeue();
        continue;
      }
      batch.push(queuedCall);
      batchBytes += callBytes;
    }
    if (batch.length > 0) this.#sendBatch(batch);
  }

  #sendBatch(batch: readonly QueuedCall[]): void {
    const sharedTraceparent = commonTraceparent(batch);
    const payload = encodeBatchRequest(
      batch.map(({ request, trace }) =>
        trace?.traceparent === sharedTraceparent
          ? request
          : { kind: request.kind, bytes: request.bytes, traceparent: trace?.traceparent },
      ),
    );
    // Each call has its own deadline, so the message's timeout must cover the latest deadline.
    const timeoutMs = batch.reduce((longest, { call }) => Math.max(longest, call.remainingMs), 0);
    const session = this.login?.session ?? ANONYMOUS_SESSION;
    const hasWrite = batch.some(({ call }) => call.writes);
    const sequenceHeader = hasWrite
      ? this.sequencer.nextHeader(batch.some(({ orderedWrite }) => orderedWrite?.hasEarlier))
      : undefined;
    for (const { call } of batch) call.markSent(session, sequenceHeader);
    const headers = requestHeaders(session, batch[0]!.headers, sharedTraceparent);
    const message: AttemptRequest = {
      subject: this.subject,
      payload,
      timeoutMs,
      headers,
      isWrite: hasWrite,
      sequenceHeader,
    };
    sendAttempt(this.transport, message, (result) => this.#settleAll(batch, result));
  }

  #settleAll(batch: readonly QueuedCall[], result: AttemptResult): void {
    if (result.kind === "failed") {
      for (const { call } of batch) call.settle(result);
      return;
    }
    const responses = tryDecode(decodeBatchResponse, result.payload) ?? [];
    const lastSuccessfulResponse = responses.findLast((response) => response.ok);
    if (lastSuccessfulResponse !== undefined) this.onResponse(lastSuccessfulResponse.bytes);
    for (let index = batch.length - 1; index > 0; index -= 1) {
      const { orderedWrite } = batch[index]!;
      if (
        orderedWrite?.hasEarlier === true &&
        (orderedWrite.isSuperseded || mayHaveHadEffect(responses[index]))
      )
        orderedWrite.supersedePredecessors();
    }
    batch.forEach(({ call }, index) => call.settle(batchItemResult(responses[index])));
  }
}

/** Returns the trace context for the header of a message, if all its calls are in one trace. */
function commonTraceparent(batch: readonly QueuedCall[]): string | undefined {
  const firstTraceparent = batch[0]!.trace?.traceparent;
  if (firstTraceparent === undefined) return undefined;
  const traceId = traceIdOf(firstTraceparent);
  return batch.every(({ trace }) => trace?.traceparent.includes(traceId)) ? firstTraceparent : undefined;
}

function mayHaveHadEffect(response: BatchCallResult | undefined): boolean {
  return response === undefined || response.ok || response.unknownOutcome;
}

function batchItemResult(response: BatchCallResult | undefined): AttemptResult {
  if (response === undefined) return failedAttempt("INTERNAL", "Cannot read the gateway's answer", true);
  if (response.ok) return { kind: "ok", payload: response.bytes };
  return failedAttempt(errorCodeOf(response.code), response.message, response.unknownOutcome, response);
}
