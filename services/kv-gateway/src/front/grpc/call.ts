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
  readonly meter: CallMeter;
  readonly failed: FailureListener;
  /** Limits the memory and time of partly received messages. Default: no limit. */
  readonly incompleteRequests?: IncompleteRequests | undefined;
  /** The admission queue for large messages. Set if they must wait for memory. */
  readonly largeRequests?: LargeRequests | undefined;
  /**
   * The client under which a large message is queued. A token's user is known only after the message has
   * arrived.
   */
  readonly sender?: Sender;
}

/** Receives the messages of a caller. */
export interface GrpcCallHandler {
  /**
   * True if the handler buffers its message until the end of the requests. The message counts as incomplete
   * until then.
   */
  readonly buffersMessage?: boolean;
  receive(message: Uint8Array): void;
  endOfRequests(): void;
  /** The caller disconnected, or its deadline passed. Nothing may be sent any more. */
  cancel(): void;
}

/**
 * The size from which a buffered message counts as incomplete. A smaller one takes less memory than its
 * stream, and counting it would slow down all calls.
 */
const COUNTED_BYTES_MIN = 1024;

/** One gRPC call on an HTTP/2 stream: reads its messages, watches its deadline, and ends it exactly once. */
export class GrpcCall implements IncompleteRequest, LargeRequest {
  readonly #startedAt: Instant;
  readonly #deadline: Timer | undefined;
  #handler: GrpcCallHandler | undefined;
  #open = true;
  /** True while a message has arrived only in part. */
  #isIncomplete = false;
  #isLarge = false;
  #status: GrpcStatus = { code: GrpcCode.OK, message: "" };

  constructor(
    private readonly options: GrpcCallOptions,
    private readonly dependencies: GrpcCallDependencies,
  ) {
    const { stream, meter } = dependencies;
    this.#startedAt = meter.start();
    if (options.timeoutMs !== Infinity)
      this.#deadline = startTimer(Math.ceil(options.timeoutMs), () => this.#onDeadline());
    // A reset stream is "closed" too.
    stream.on("close", () => this.#onDisconnect());
  }

  get isOpen(): boolean {
    return this.#open;
  }

  get host(): string {
    return hostOf(this.dependencies.sender?.address ?? "");
  }

  /** Starts to pass messages to `handler`. */
  read(handler: GrpcCallHandler): void {
    if (!this.#open) return handler.cancel();
    this.#handler = handler;
    const { stream, headers } = this.dependencies;
    const encoding = String(headers["grpc-encoding"] ?? "");
    const fault = encodingFault(encoding);
    if (fault !== undefined) return this.#abort(definiteFailure(fault.code, fault.detail));
    const reader = new MessageReader(encoding, this.options.messageBytesMax);
    let bufferedBytes = 0;
    stream.on("data", (chunk: Buffer) => {
      reader.push(chunk);
      for (let next = this.#open && reader.next(); next; next = this.#open && reader.next()) {
        if (!(next instanceof Uint8Array)) return this.#abort(definiteFailure(next.code, next.detail));
        if (handler.buffersMessage === true && next.length >= COUNTED_BYTES_MIN) bufferedBytes = next.length;
        handler.receive(next);
        // One frame may hold thousands of small messages. Those after a pause stay in the reader.
        if (this.#open && stream.isPaused && reader.isPartial) {
          if (this.#isIncomplete) this.#trackIncomplete(0);
          return stream.callAgainOnResume();
        }
      }
      if (reader.isPartial) reader.compact();
      const bytes = reader.partialBytes + (stream.clientHasEnded ? 0 : bufferedBytes);
      if (this.#open && (bytes > 0 || this.#isIncomplete)) this.#trackIncomplete(bytes);
      if (this.#isIncomplete && !this.#isLarge) this.#queueIfLarge(reader.announcedBytes);
    });
    stream.on("end", () => {
      if (!this.#open) return;
      if (this.#isIncomplete) this.#trackIncomplete(0);
      if (reader.isPartial)
        this.#abort(definiteFailure("unreadable-message", "grpc: unexpected end of a message"));
      else handler.endOfRequests();
    });
  }

  get isIncomplete(): boolean {
    return this.#isIncomplete;
  }

  admit(bytes: number): void {
    this.dependencies.stream.growWindow(bytes);
  }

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
   * @param last The last bytes of the response.
   */
  end(failure?: RequestFailure, last?: Uint8Array): void {
    if (!this.#open) return;
    if (failure !== undefined) {
      const status = grpcStatusOf(failure);
      this.dependencies.failed(this.options.name, status, failure.unknownOutcome, failure.traceparent);
      return this.#finish({ ...status, ...toFailureIdentity(failure) }, undefined);
    }
    this.#finish(this.#status, last);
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
    this.#isLarge = true;
    largeRequests.enqueue(this, bytes, flowOfSender(sender));
  }

  #trackIncomplete(bytes: number): void {
    const { incompleteRequests } = this.dependencies;
    this.#isIncomplete = bytes > 0;
    if (bytes > 0) incompleteRequests?.track(this, bytes);
    else incompleteRequests?.release(this);
  }

  #finish(status: GrpcStatus, last: Uint8Array | undefined): void {
    const { stream } = this.dependencies;
    this.#close(status.code);
    this.#status = status;
    if (stream.closed) return;
    if (last !== undefined) this.begin();
    if (stream.headersSent) stream.end(last);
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
    if (this.#open) this.#abort(definiteFailure("deadline-exceeded"));
  }

  #onDisconnect(): void {
    if (!this.#open) return;
    this.#close(GrpcCode.CANCELLED);
    this.#handler?.cancel();
  }

  #close(code: number): void {
    this.#open = false;
    if (this.#isIncomplete) this.#trackIncomplete(0);
    if (this.#isLarge) this.dependencies.largeRequests?.release(this);
    this.#deadline?.cancel();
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

  // Some clients send it twice, and Node joins the two. etcd takes the first one.
  const token = parseAuthorization(firstValue(headers["token"])?.split(",")[0] ?? headers.authorization);
  return { timeoutMs, requireLeader, responseBytesMax: SEND_BYTES_MAX, traceparent, token };
}
