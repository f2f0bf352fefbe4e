import type { TLSSocket } from "node:tls";
import type { IncomingHttpHeaders } from "node:http2";
import type { Duplex } from "node:stream";
import {
  INITIAL_WINDOW_BYTES,
  HEADERS_TIMEOUT_MS,
  type IncompleteRequests,
  type LargeRequests,
} from "@quorate/memory";
import { commonNameOf } from "@quorate/tls";
import { ChunkPool, startTimer, type Clock } from "@quorate/base";
import {
  Http2Connection,
  type Http2Limit,
  type Http2Stream,
  DEFAULT_KEEPALIVE,
  keepAlive,
  type KeepaliveOptions,
  RESPONSE_HEADERS,
  trailersOf,
  isGrpc,
} from "@quorate/grpc";
import { formatAddress, type ClientOrigin, type RemoteEnd } from "../../call/client-origin";
import type { ApiMethods } from "../../operations/methods";
import {
  definiteFailure,
  type RequestFailure,
  grpcStatusOf,
  toFailureIdentity,
  type FailureListener,
} from "../../call/request-failure";
import type { CallMeter, CallMeters } from "../../middleware/metrics/call-meters";
import type { LimitListener } from "../../middleware/limits/limit-counters";
import { GrpcCall, parseGrpcContext } from "./call";
import { streamGrpcMethod, unaryGrpcMethod, type GrpcMethod } from "./methods";
import type { SlowReaders } from "../../middleware/limits/slow-readers";

export interface GrpcServerOptions {
  /** The largest message that a client may send. */
  readonly messageBytesMax: number;
  /** The HTTP/2 keepalive settings. Default {@link DEFAULT_KEEPALIVE}. */
  readonly keepalive?: KeepaliveOptions;
  /**
   * The maximum number of concurrent calls on one connection, or 0 for no limit. Default
   * {@link DEFAULT_STREAMS_PER_CONNECTION_MAX}.
   */
  readonly streamsMax?: number;
  /** If true, the common name in a client's certificate is used as the client's user name. Default: false. */
  readonly clientCertAuth?: boolean;
}

/**
 * Handles a request that isn't a gRPC call.
 *
 * @param isEncrypted Whether its connection uses TLS.
 * @param address The address of the client, as `formatAddress` returns it.
 */
export type NonGrpcHandler = (
  stream: Http2Stream,
  headers: IncomingHttpHeaders,
  isEncrypted: boolean,
  address: string,
) => void;

export interface GrpcServerDependencies {
  readonly methods: ApiMethods;
  readonly clock: Clock;
  readonly meters: CallMeters;
  readonly failed: FailureListener;
  readonly nonGrpcHandler: NonGrpcHandler;
  /**
   * Checks the `Origin` of a call, which gRPC-web calls have. If it returns false, the call goes to
   * `nonGrpcHandler`, which refuses it.
   */
  readonly isOriginAllowed?: (headers: IncomingHttpHeaders, isEncrypted: boolean) => boolean;
  /** Called when a client reaches a limit. */
  readonly limitReached?: LimitListener;
  /**
   * Called with an unexpected exception, after which the affected connection is closed. See `FirstChecks`.
   */
  readonly onBug?: (error: unknown) => void;
  /** Limits the memory and time of requests that have arrived only in part. */
  readonly incompleteRequests?: IncompleteRequests;
  /** Disconnects clients that have stopped reading their responses, when the memory is needed. */
  readonly slowReaders?: SlowReaders;
  /** The queue in which large request messages wait for memory. */
  readonly largeRequests?: LargeRequests | undefined;
}

interface RegisteredMethod {
  readonly name: string;
  readonly run: GrpcMethod;
  readonly meter: CallMeter;
}

/** The flow-control windows: bytes that a client may send before the server reads them. */
const STREAM_WINDOW_BYTES = 1024 * 1024;
const CONNECTION_WINDOW_BYTES = 4 * 1024 * 1024;
/**
 * The rate limit for stream resets by a client. Attackers flood HTTP/2 servers with resets. The limit is high
 * because clients with short deadlines also reset many calls when the leader is lost.
 */
const RESET_RATE_LIMIT = { burst: 10_000, perSecond: 2000 };
const DEFAULT_STREAMS_PER_CONNECTION_MAX = 20_000;
/** The highest stream limit that HTTP/2 can announce. */
const STREAMS_UNLIMITED = 2 ** 32 - 1;
/**
 * This margin is added to the timeout that an API method gets. So the gRPC server's own deadline timer fires
 * first, and the client gets gRPC's standard error.
 */
const DEADLINE_MARGIN_MS = 1000;

/**
 * Serves the gRPC calls of HTTP/2 connections, and passes all other requests to `nonGrpcHandler`. This server
 * does not listen: `ClientPort` hands it connections, plain or already inside TLS.
 */
export class GrpcServer implements AsyncDisposable {
  readonly #methods = new Map<string, RegisteredMethod>();
  readonly #sessions = new Set<Http2Connection>();
  readonly #chunkPool = new ChunkPool();

  constructor(
    private readonly options: GrpcServerOptions,
    private readonly dependencies: GrpcServerDependencies,
  ) {
    const { methods } = dependencies;
    for (const [name, method] of Object.entries(methods.unary))
      this.#registerMethod(name, unaryGrpcMethod(method));
    for (const [name, method] of Object.entries(methods.streams)) {
      this.#registerMethod(name, streamGrpcMethod(method, this.#chunkPool));
    }
  }

  /** Serves a connection, and owns it from now on. */
  accept(socket: Duplex, isEncrypted = false): void {
    const { clock } = this.dependencies;
    const options = {
      streamWindowBytes:
        this.dependencies.largeRequests === undefined ? STREAM_WINDOW_BYTES : INITIAL_WINDOW_BYTES,
      connectionWindowBytes: CONNECTION_WINDOW_BYTES,
      resets: RESET_RATE_LIMIT,
      streamsMax: (this.options.streamsMax ?? DEFAULT_STREAMS_PER_CONNECTION_MAX) || STREAMS_UNLIMITED,
      headersMs: HEADERS_TIMEOUT_MS,
    };
    const session = new Http2Connection(options, { socket, clock, chunks: this.#chunkPool });
    const certifiedName = this.options.clientCertAuth === true ? certifiedNameOf(socket) : undefined;
    this.#serveSession(session, isEncrypted, certifiedName, formatAddress(socket as Duplex & RemoteEnd));
  }

  /** Takes no more calls, waits up to `graceMs` for running ones, then closes all connections. Idempotent. */
  async stop(graceMs: number): Promise<void> {
    const sessions = [...this.#sessions];
    const closePromises = sessions.map(
      (session) => new Promise<void>((resolve) => void session.once("close", resolve)),
    );
    for (const session of sessions) session.close();
    const graceTimer = startTimer(graceMs, () => {
      for (const session of sessions) session.destroy();
    });
    await Promise.all(closePromises);
    graceTimer.cancel();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop(0);
  }

  #registerMethod(name: string, run: GrpcMethod): void {
    this.#methods.set(`/${name}`, { name, run, meter: this.dependencies.meters.forRpc(name) });
  }

  #serveSession(
    session: Http2Connection,
    isEncrypted: boolean,
    certifiedName: string | undefined,
    address: string,
  ): void {
    const client: ClientOrigin = { protocol: "grpc", address };
    const { clock, nonGrpcHandler, isOriginAllowed, onBug } = this.dependencies;
    this.#sessions.add(session);
    this.dependencies.slowReaders?.add(session, session);
    keepAlive(session, this.options.keepalive ?? DEFAULT_KEEPALIVE, clock, isEncrypted);
    session.on("close", () => this.#sessions.delete(session));
    session.on("limit", (limit: Http2Limit) => this.dependencies.limitReached?.(limit));
    if (onBug !== undefined) session.on("bug", onBug);
    session.on("stream", (stream: Http2Stream, headers: IncomingHttpHeaders) => {
      if (stream.closed) return; // the client has already reset the stream
      const isOriginRefused =
        headers.origin !== undefined && isOriginAllowed?.(headers, isEncrypted) === false;
      if (isGrpc(headers) && !isOriginRefused) this.#serveCall(stream, headers, client, certifiedName);
      else nonGrpcHandler(stream, headers, isEncrypted, address);
    });
  }

  #serveCall(
    stream: Http2Stream,
    headers: IncomingHttpHeaders,
    client: ClientOrigin,
    certifiedName: string | undefined,
  ): void {
    const path = String(headers[":path"]);
    const method = this.#methods.get(path);
    if (method === undefined) return refuseCall(stream, this.#unimplementedFailure(path));
    const contextOrError = parseGrpcContext(headers);
    if (typeof contextOrError === "string")
      return refuseCall(stream, definiteFailure("unreadable-message", contextOrError));
    const { failed, incompleteRequests, largeRequests } = this.dependencies;
    const { name, meter } = method;
    const call = new GrpcCall(
      { name, timeoutMs: contextOrError.timeoutMs, messageBytesMax: this.options.messageBytesMax },
      {
        stream,
        headers,
        meter,
        failed,
        incompleteRequests,
        largeRequests,
        sender: { certifiedName, address: client.address },
      },
    );

    method.run(call, stream, {
      timeoutMs: contextOrError.timeoutMs + DEADLINE_MARGIN_MS,
      requireLeader: contextOrError.requireLeader,
      responseBytesMax: contextOrError.responseBytesMax,
      traceparent: contextOrError.traceparent,
      token: contextOrError.token,
      certifiedName,
      client,
      takesParts: true,
    });
  }

  /** Returns the failure for an unknown service or method, with grpc-go's texts. */
  #unimplementedFailure(path: string): RequestFailure {
    const [, service = "", method = ""] = path.split("/");
    const isKnownService = [...this.#methods.keys()].some((methodPath) =>
      methodPath.startsWith(`/${service}/`),
    );
    const text = isKnownService
      ? `unknown method ${method} for service ${service}`
      : `unknown service ${service}`;
    return definiteFailure("unimplemented", text);
  }
}

/** Returns the common name in a client's certificate, if a CA that the gateway trusts has signed it. */
function certifiedNameOf(socket: Duplex): string | undefined {
  // Avoid `instanceof TLSSocket`: importing that class would load the TLS module and all trusted
  // certificates, even in a gateway without TLS.
  const tlsSocket = socket as Partial<TLSSocket>;
  const certificate = tlsSocket.authorized === true ? tlsSocket.getPeerX509Certificate?.() : undefined;
  return (certificate && commonNameOf(certificate)) || undefined;
}

function refuseCall(stream: Http2Stream, failure: RequestFailure): void {
  stream.respond(
    { ...RESPONSE_HEADERS, ...trailersOf({ ...grpcStatusOf(failure), ...toFailureIdentity(failure) }) },
    { endStream: true },
  );
  stream.resume();
}
