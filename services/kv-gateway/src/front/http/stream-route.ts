import { STATUS_CODES } from "node:http";
import { Deque, type Instant, messageOf, utf8 } from "@quorate/base";
import type { HttpHandler, HttpRequest, HttpResponse } from "@quorate/http-server";
import type { IncompleteRequest, IncompleteRequests } from "@quorate/memory";
import { type SharedMessages, GrpcCode, type GrpcStatus } from "@quorate/grpc";
import {
  hostOf,
  messageFromJson,
  messageToJson,
  parseJson,
  rpcSchemaOf,
  type RpcSchema,
} from "@quorate/protocol";
import type { CallContext } from "../../call/api-method";
import { definiteFailure, type RequestFailure, toClientStatus } from "../../call/request-failure";
import type { StreamCall, StreamMethod, StreamSink } from "../../call/stream-method";
import type { CallMeter } from "../../middleware/metrics/call-meters";
import { beginStream, httpStatusOf } from "./responses";
import { clientAddressOf, parseHttpContext, type RouteDependencies } from "./request";
import { JsonSplitter, JsonStreamError } from "./json-splitter";

/** How long a client may still send after the stream ended, in milliseconds. */
const LINGER_MS = 5000;

const END_OF_REQUESTS = Symbol("end of the requests");

/** The open HTTP streams, which the server ends when it stops. */
export type OpenStreams = Set<{ abort(failure: RequestFailure): void }>;

/**
 * Serves a streaming method over HTTP. The body of the request is a sequence of JSON objects. The response
 * has a line `{"result":…}` for each response, and a last line `{"error":…}` after a failure.
 *
 * @param rpcName The full name of the method, such as `etcdserverpb.Watch/Watch`
 */
export function streamRoute(
  rpcName: string,
  method: StreamMethod,
  openStreams: OpenStreams,
  { failed, meters, bodyBytesMax, incompleteRequests }: RouteDependencies,
): HttpHandler {
  const schema = rpcSchemaOf(rpcName);
  const meter = meters.forRpc(rpcName);
  return (request, response) => {
    const onEnded = (status: GrpcStatus): void => {
      openStreams.delete(stream);
      if (status.code !== GrpcCode.OK) failed(rpcName, status, false);
    };
    const stream = new HttpStream(request, response, {
      schema,
      meter,
      bytesMax: bodyBytesMax,
      ended: onEnded,
      incompleteRequests,
    });
    openStreams.add(stream);
    stream.open(method);
  };
}

interface HttpStreamDependencies {
  readonly schema: RpcSchema;
  readonly meter: CallMeter;
  /** The largest JSON object in the request, in bytes. */
  readonly bytesMax: number;
  readonly ended: (status: GrpcStatus) => void;
  readonly incompleteRequests: IncompleteRequests;
}

/**
 * One streaming call over HTTP. Invariant: after the stream ends, no method of its `StreamCall` is called.
 */
class HttpStream implements StreamSink, IncompleteRequest {
  readonly host: string;
  readonly #splitter: JsonSplitter;
  readonly #startedAt: Instant;
  /**
   * The JSON requests that have arrived but were not passed to the call yet. `END_OF_REQUESTS` follows the
   * last one. The queue is needed because one chunk may hold thousands of requests, and the call may pause
   * the stream between two of them.
   */
  readonly #pendingRequests = new Deque<string | typeof END_OF_REQUESTS>();
  #call: StreamCall | undefined;
  #isOpen = true;
  #isPaused = false;
  #jsonOptions: CallContext["json"];

  constructor(
    private readonly request: HttpRequest,
    private readonly response: HttpResponse,
    private readonly dependencies: HttpStreamDependencies,
  ) {
    this.host = hostOf(clientAddressOf(request));
    this.#splitter = new JsonSplitter(dependencies.bytesMax);
    this.#startedAt = dependencies.meter.start();
  }

  open(method: StreamMethod): void {
    const { request, response } = this;
    response.on("close", () => this.#onDisconnect());
    const contextOrError = parseHttpContext(request);
    if (typeof contextOrError === "string") return this.end(definiteFailure("malformed", contextOrError));
    this.#jsonOptions = contextOrError.json;
    const call = method(contextOrError, this);
    if (!this.#isOpen) return;
    this.#call = call;
    response.on("drain", () => {
      if (this.#isOpen) call.drained();
    });
    request.on("data", (chunk: Buffer) => this.#receive(chunk));
    request.on("end", () => {
      this.#pendingRequests.push(END_OF_REQUESTS);
      this.#receive();
    });
  }

  send(message: Uint8Array): boolean {
    if (!this.#isOpen) return true;
    const line = { result: messageToJson(this.dependencies.schema.response, message) };
    if (!this.response.headersSent) beginStream(this.response, 200);
    return this.response.write(`${JSON.stringify(line)}\n`);
  }

  sendShared(responses: SharedMessages): boolean {
    return responses.sendEach((response) => this.send(response));
  }

  pause(): void {
    this.#isPaused = true;
    if (this.#isOpen) this.request.pause();
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#receive();
    if (this.#isOpen && !this.#isPaused) this.request.resume();
  }

  end(failure?: RequestFailure): void {
    if (!this.#isOpen) return;
    const status = failure === undefined ? { code: GrpcCode.OK, message: "" } : toClientStatus(failure);
    this.#close(status);
    const { response } = this;
    if (!response.headersSent) beginStream(response, httpStatusOf(status));
    response.end(failure === undefined ? undefined : errorLine(status));
    this.#discardRest();
  }

  /** Ends the stream and cancels its call. */
  abort(failure: RequestFailure): void {
    const call = this.#call;
    this.end(failure);
    call?.cancel();
  }

  #onDisconnect(): void {
    if (!this.#isOpen) return;
    const call = this.#call;
    this.#close({ code: GrpcCode.CANCELLED, message: "context canceled" });
    call?.cancel();
  }

  /** Passes the received objects to the call until the call pauses the stream. */
  #receive(chunk?: Buffer): void {
    if (!this.#isOpen) return;
    const { request: requestType } = this.dependencies.schema;
    try {
      if (chunk !== undefined)
        for (const text of this.#splitter.push(chunk)) this.#pendingRequests.push(text);
      while (this.#call !== undefined && !this.#isPaused) {
        const nextRequest = this.#pendingRequests.shift();
        if (nextRequest === undefined) break;
        if (nextRequest === END_OF_REQUESTS) {
          this.#splitter.end();
          this.#call.endOfRequests();
        } else this.#call.receive(messageFromJson(requestType, parseJson(nextRequest), this.#jsonOptions));
      }
      if (this.#isOpen) this.#trackIncomplete();
    } catch (error) {
      this.abort(toParseFailure(requestType, error));
    }
  }

  /**
   * Ends the stream because a JSON object is incomplete: the rest is overdue, or too many requests are
   * incomplete.
   */
  giveUp(reason: "too-late" | "too-many"): void {
    this.abort(
      reason === "too-many"
        ? definiteFailure("too-many-requests")
        : definiteFailure("late-message", "http: the rest of a message did not arrive in time"),
    );
  }

  #trackIncomplete(): void {
    const { incompleteRequests } = this.dependencies;
    const { partialBytes } = this.#splitter;
    // A paused stream doesn't count as incomplete, because the client can't send the rest of its object then.
    if (partialBytes > 0 && !this.#isPaused) incompleteRequests.track(this, partialBytes);
    else incompleteRequests.release(this);
  }

  #close(status: GrpcStatus): void {
    this.#isOpen = false;
    this.dependencies.incompleteRequests.release(this);
    this.#call = undefined;
    this.dependencies.meter.end(this.#startedAt, status.code);
    this.dependencies.ended(status);
  }

  /**
   * Discards whatever the client still sends after the stream has ended. After `LINGER_MS` the request is
   * destroyed.
   */
  #discardRest(): void {
    const { request } = this;
    if (request.complete) return;
    const lingerTimer = setTimeout(() => request.destroy(), LINGER_MS);
    request.on("close", () => clearTimeout(lingerTimer)).resume();
  }
}

function toParseFailure(messageTypeName: string, error: unknown): RequestFailure {
  if (error instanceof JsonStreamError && error.code === "message-too-large") {
    return definiteFailure(error.code, error.message);
  }
  return definiteFailure("malformed", `Cannot read JSON of ${messageTypeName}: ${messageOf(error)}`);
}

/**
 * Encodes a stream's error line with the fields of all etcd versions. etcd 3.5 and earlier send `grpc_code`,
 * `http_code`, `message` and `http_status`. Later versions send `code`, `message` and `details`.
 */
function errorLine(status: GrpcStatus): Uint8Array {
  const { code, message } = status;
  const httpCode = httpStatusOf(status);
  // `http_status` must always be set, because APISIX concatenates it into a string and crashes if it is
  // missing. The status 499 has no standard name, so it needs the fallback.
  const httpFields = {
    http_code: httpCode,
    message,
    http_status: STATUS_CODES[httpCode] ?? "Client Closed Request",
  };
  const error = { grpc_code: code, ...httpFields, code, details: [] };
  return utf8(`${JSON.stringify({ error })}\n`);
}
