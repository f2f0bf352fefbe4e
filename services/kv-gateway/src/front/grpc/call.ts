import type { IncomingHttpHeaders } from "node:http2";
import { type Instant, startTimer, type Timer } from "@quorate/base";
import {
  type Http2Stream,
  encodingFault,
  MessageReader,
  RESPONSE_HEADERS,
  trailersOf,
  GrpcCode,
  type GrpcStatus,
  invalidTimeoutText,
  parseGrpcTimeoutMs,
  firstValue,
} from "@quorate/grpc";
import {
  INITIAL_WINDOW_BYTES,
  RETRY_AFTER_MS,
  type IncompleteRequest,
  type IncompleteRequests,
  type LargeRequest,
  type LargeRequests,
} from "@quorate/memory";
import { hostOf, flowOfSender, type Sender, findOperation } from "@quorate/protocol";
import { parseAuthorization } from "@quorate/tokens";
import {
  definiteFailure,
  type RequestFailure,
  grpcStatusOf,
  toFailureIdentity,
  tooManyRequests,
  type FailureListener,
} from "../../call/request-failure";
import type { CallMeter } from "../../middleware/metrics/call-meters";
import type { CallContext } from "../../call/api-method";

export interface GrpcCallOptions {
  /** The full name of the method, such as `etcdserverpb.KV/Range`. */
  readonly name: string;
  /** The time until the caller's deadline, in milliseconds; Infinity: there is none. */
  readonly timeoutMs: number;
  /** The largest message that the caller may send. */
  readonly messageBytesMax: number;
}

export interface GrpcCallDependencies {
  readonly stream: Http2Stream;
  readonly headers: IncomingHttpHeaders;
  /** Records the call's metrics. */
  readonly meter: CallMeter;
  readonly failed: FailureListener;
  /** Limits the memory and time of partly received messages. Default: no limit. */
  readonly incompleteRequests?: IncompleteRequests | undefined;
  /** The queue in which large request messages wait for memory. Unset if they needn't wait. */
  readonly largeRequests?: LargeRequests | undefined;
  /**
   * Identifies the client, so that its large messages are queued fairly. It never names a token's user,
   * because the token is checked only after the message has arrived.
   */
  readonly sender?: Sender;
}

/** Receives the messages of a caller. */
export interface GrpcCallHandler {
  /**
   * True if the handler keeps its request message until the client ends the stream, as for a unary call.
   * Until then the message counts against the limits for incomplete requests.
   */
  readonly buffersMessage?: boolean;
  receive(message: Uint8Array): void;
  endOfRequests(): void;
  /** The caller disconnected, or its deadline passed. Nothing may be sent any more. */
  cancel(): void;
}

/**
 * The minimum size at which a buffered message counts against the limits for incomplete requests. A smaller
 * message takes less memory than its HTTP/2 stream, and tracking it would slow down all calls.
 */
const TRACKED_MESSAGE_BYTES_MIN = 1024;

/** One gRPC call on an HTTP/2 stream: reads its messages, watches its deadline, and ends it exactly once. */
export class GrpcCall implements IncompleteRequest, LargeRequest {
  readonly #startedAt: Instant;
  readonly #deadlineTimer: Timer | undefined;
  #handler: GrpcCallHandler | undefined;
  #isOpen = true;
  /** True while a message has arrived only in part. */
  #hasIncompleteMessage = false;
  #isInLargeRequestQueue = false;
  #status: GrpcStatus = { code: GrpcCode.OK, message: "" };

  constructor(
    private readonly options: GrpcCallOptions,
    private readonly dependencies: GrpcCallDependencies,
  ) {
    const { stream, meter } = dependencies;
    this.#startedAt = meter.start();
    if (options.timeoutMs !== Infinity)
      this.#deadlineTimer = startTimer(Math.ceil(options.timeoutMs), () => this.#onDeadline());
    // The event "close" also fires when the client resets the stream.
    stream.on("close", () => this.#onDisconnect());
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  get host(): string {
    return hostOf(this.dependencies.sender?.address ?? "");
  }

  /** Starts to pass messages to `handler`. */
  read(handler: GrpcCallHandler): void {
    if (!this.#isOpen) return handler.cancel();
    this.#handler = handler;
    const { stream, headers } = this.dependencies;
    const encoding = String(headers["grpc-encoding"] ?? "");
    const encodingError = encodingFault(encoding);
    if (encodingError !== undefined)
      return this.#abort(definiteFailure(encodingError.code, encodingError.detail));
    const reader = new MessageReader(encoding, this.options.messageBytesMax);
    let bufferedBytes = 0;
    stream.on("data", (chunk: Buffer) => {
      reader.push(chunk);
      for (
        let messageOrError = this.#isOpen && reader.next();
        messageOrError;
        messageOrError = this.#isOpen && reader.next()
      ) {
        if (!(messageOrError instanceof Uint8Array))
          return this.#abort(definiteFailure(messageOrError.code, messageOrError.detail));
        if (handler.buffersMessage === true && messageOrError.length >= TRACKED_MESSAGE_BYTES_MIN)
          bufferedBytes = messageOrError.length;
        handler.receive(messageOrError);
        // One HTTP/2 frame may hold thousands of small messages. If the handler has paused the stream, the
        // remaining messages stay in the reader until the stream resumes.
        if (this.#isOpen && stream.isPaused && reader.isPartial) {
          if (this.#hasIncompleteMessage) this.#trackIncomplete(0);
          return stream.emitEmptyDataOnResume();
        }
      }
      if (reader.isPartial) reader.compact();
      const incompleteBytes = reader.partialBytes + (stream.clientHasEnded ? 0 : bufferedBytes);
      if (this.#isOpen && (incompleteBytes > 0 || this.#hasIncompleteMessage))
        this.#trackIncomplete(incompleteBytes);
      if (this.#hasIncompleteMessage && !this.#isInLargeRequestQueue)
        this.#queueIfLarge(reader.announcedBytes);
    });
    stream.on("end", () => {
      if (!this.#isOpen) return;
      if (this.#hasIncompleteMessage) this.#trackIncomplete(0);
      if (reader.isPartial)
        this.#abort(definiteFailure("unreadable-message", "grpc: unexpected end of a message"));
      else handler.endOfRequests();
    });
  }

  get isIncomplete(): boolean {
    return this.#hasIncompleteMessage;
  }

  /** Lets the client send its large message, once the queue for large requests has granted the memory. */
  admit(bytes: number): void {
    this.dependencies.stream.growWindow(bytes);
  }

  /**
   * Fails the call because its message is incomplete: the rest is overdue, or too many messages are
   * incomplete.
   */
  giveUp(reason: "too-late" | "too-many"): void {
    this.#abort(
      reason === "too-many"
        ? tooManyRequests(RETRY_AFTER_MS)
        : definiteFailure("late-message", "grpc: the rest of a message did not arrive in time"),
    );
  }

  /** Sends the headers of the response, if they are not sent yet. */
  begin(): void {
    const { stream } = this.dependencies;
    if (stream.headersSent || stream.closed) return;
    stream.respond(RESPONSE_HEADERS);
    stream.once("wantTrailers", () => {
      if (!stream.closed) stream.sendTrailers(trailersOf(this.#status));
    });
  }

  /**
   * Ends the call. Idempotent.
   *
   * @param failure `undefined`: the call succeeded.
   * @param lastBytes The last bytes of the response.
   */
  end(failure?: RequestFailure, lastBytes?: Uint8Array): void {
    if (!this.#isOpen) return;
    if (failure !== undefined) {
      const status = grpcStatusOf(failure);
      this.dependencies.failed(this.options.name, status, failure.unknownOutcome, failure.traceparent);
      return this.#finish({ ...status, ...toFailureIdentity(failure) }, undefined);
    }
    this.#finish(this.#status, lastBytes);
  }

  #queueIfLarge(bytes: number): void {
    const { largeRequests, stream, sender = {} } = this.dependencies;
    if (
      largeRequests === undefined ||
      bytes <= INITIAL_WINDOW_BYTES ||
      findOperation(this.options.name)?.large !== "request"
    )
      return;
    stream.isWindowFrozen = true;
    this.#isInLargeRequestQueue = true;
    largeRequests.enqueue(this, bytes, flowOfSender(sender));
  }

  #trackIncomplete(bytes: number): void {
    const { incompleteRequests } = this.dependencies;
    this.#hasIncompleteMessage = bytes > 0;
    if (bytes > 0) incompleteRequests?.track(this, bytes);
    else incompleteRequests?.release(this);
  }

  #finish(status: GrpcStatus, lastBytes: Uint8Array | undefined): void {
    const { stream } = this.dependencies;
    this.#close(status.code);
    this.#status = status;
    if (stream.closed) return;
    if (lastBytes !== undefined) this.begin();
    if (stream.headersSent) stream.end(lastBytes);
    else stream.respond({ ...RESPONSE_HEADERS, ...trailersOf(status) }, { endStream: true });
    stream.removeAllListeners("data").resume(); // discards the rest of the request
  }

  /** Ends the call and cancels its handler. */
  #abort(failure: RequestFailure): void {
    const handler = this.#handler;
    this.end(failure);
    handler?.cancel();
  }

  #onDeadline(): void {
    if (this.#isOpen) this.#abort(definiteFailure("deadline-exceeded"));
  }

  #onDisconnect(): void {
    if (!this.#isOpen) return;
    this.#close(GrpcCode.CANCELLED);
    this.#handler?.cancel();
  }

  #close(code: number): void {
    this.#isOpen = false;
    if (this.#hasIncompleteMessage) this.#trackIncomplete(0);
    if (this.#isInLargeRequestQueue) this.dependencies.largeRequests?.release(this);
    this.#deadlineTimer?.cancel();
    this.dependencies.meter.end(this.#startedAt, code);
  }
}

/**
 * The largest message that a gRPC client can be configured to accept. A client with a lower limit refuses the
 * response itself.
 */
export const SEND_BYTES_MAX = 2 ** 31 - 1;

/**
 * Reads the deadline, the token and the other options of a call.
 *
 * @returns An error text if a header is malformed.
 */
export function parseGrpcContext(headers: IncomingHttpHeaders): CallContext | string {
  const timeout = firstValue(headers["grpc-timeout"]);
  const timeoutMs = parseGrpcTimeoutMs(timeout);
  if (timeoutMs === undefined) return invalidTimeoutText(timeout);
  const requireLeader = headers["hasleader"] === "true";
  const traceparent = firstValue(headers["traceparent"]);

  // Some clients send the `token` header twice, and Node joins the values with a comma. Use the first value,
  // as etcd does.
  const token = parseAuthorization(firstValue(headers["token"])?.split(",")[0] ?? headers.authorization);
  return { timeoutMs, requireLeader, responseBytesMax: SEND_BYTES_MAX, traceparent, token };
}
