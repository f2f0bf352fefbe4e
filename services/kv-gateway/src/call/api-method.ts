import type { Caller } from "@quorate/auth";
import type { KeyRange } from "@quorate/mvcc";
import { tooLargeText } from "@quorate/grpc";
import type { JsonInputOptions, JsonOutputOptions, WriteSequence } from "@quorate/protocol";
import type { TraceContext } from "@quorate/telemetry";
import type { CallOutcome } from "./routed-call";
import type { ClientOrigin } from "./client-origin";
import { type FailureCode, type RequestFailure, definiteFailure } from "./request-failure";

/** The largest response that fits into one NATS reply or one JSON text. */
export const RESPONSE_BYTES_MAX = 48 * 1024 * 1024;

/** Over NATS, a response below this size is sent at once. Flow control would cost more than its memory. */
export const PACED_BYTES_MIN = 256 * 1024;

/** The options of one call, from the headers of the request. */
export interface CallContext {
  /** The longest time that the caller waits, in milliseconds; Infinity: no limit is given. */
  readonly timeoutMs: number;
  /** True: fail at once if no leader is known (etcd's `hasleader` metadata). */
  readonly requireLeader: boolean;
  /** The largest response that the caller can receive, in bytes. Default {@link RESPONSE_BYTES_MAX}. */
  readonly responseBytesMax?: number | undefined;
  /**
   * True: a serializable read may be older than a response that this gateway has already sent. No client may
   * see its header.
   */
  readonly mayLag?: true;
  /**
   * True: a large response may come in parts, see `CallOutcome` and `StreamSink`. Otherwise it is joined
   * first.
   */
  readonly takesParts?: boolean;
  /**
   * Set if the call came in a client's batch of calls. A large response then comes with measured `parts`, see
   * `BatchResponseCollector`. `isFull` means that batches hold so much memory that smaller responses should
   * stay at their members too.
   */
  readonly batch?: { readonly isFull: boolean };
  /** How a request in JSON is read, and its response written. Default: as in etcd. */
  readonly json?: (JsonInputOptions & JsonOutputOptions) | undefined;
  /** The W3C trace context of the caller, or that of `trace`. */
  readonly traceparent?: string | undefined;
  /** Set if the call belongs to a request that this gateway has sampled. */
  readonly trace?: CallTrace;
  /** The caller's authentication token. */
  readonly token?: string | undefined;
  /**
   * The common name in the caller's certificate: the user who calls without a token. Only over gRPC with
   * `--client-cert-auth`, as in etcd.
   */
  readonly certifiedName?: string | undefined;
  /** Set while authentication is on, once the token is checked. Members check what this caller may do. */
  readonly caller?: Caller;
  /** The ranges that the caller may watch. Set for watches, whose permissions no member checks. */
  readonly watchable?: WatchableRanges;
  readonly client?: ClientOrigin;
  /**
   * Set for a message of writes from the client library. With it, the leader fences the writes that the
   * client has given up.
   */
  readonly stamp?: WriteSequence | undefined;
  /** Set if the request is written to the audit log. */
  readonly observer?: CallObserver;
}

/** The span of a sampled request. Only its first end counts. */
export interface CallTrace extends Pick<CallObserver, "identified"> {
  readonly name: string;
  readonly context: TraceContext;
  end(failure?: RequestFailure, revision?: number): void;
  /** Ends the span because the caller has stopped waiting. */
  endAsAbandoned(): void;
}

/** Is notified of what the gateway learns about a request while handling it, for the audit log. */
export interface CallObserver {
  /**
   * Called when the caller's user is known.
   *
   * @param user Empty for a caller without a user.
   */
  identified(user: string): void;
  /**
   * Called after each permission check of a watch.
   *
   * @param refusal Why the caller may not watch the range, or no longer. `undefined`: a new watch is allowed.
   */
  watchChecked(range: KeyRange, refusal: FailureCode | undefined): void;
}

/** The ranges that a caller may watch. They change with users and roles. */
export interface WatchableRanges {
  /** True if the gateway knows this version of the users and roles. */
  knowsAuthVersion(version: number | undefined): boolean;
  /**
   * Waits until the gateway knows this version of the users and roles, or the current one. Returns a function
   * that cancels the wait.
   */
  whenCurrent(version: number | undefined, done: () => void): () => void;
  /** Returns the user who watches, if there is one. Must follow {@link whenCurrent}. */
  user(): string | undefined;
  /** Returns why the caller may not begin to watch the range. Must follow {@link whenCurrent}. */
  checkNewWatch(range: KeyRange): FailureCode | undefined;
  /** Returns why the caller may no longer watch the range. */
  checkOpenWatch(range: KeyRange): FailureCode | undefined;
  /** Subscribes to changes of users and roles. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void;
}

export type ResponseCallback = (outcome: CallOutcome) => void;

/** A call whose response the caller may stop waiting for. */
export interface Abandonable {
  abandon(): void;
}

/**
 * Handles one request, whether it came over gRPC, HTTP or NATS.
 *
 * @param request An encoded etcdserverpb request. The call keeps it: it must not change afterwards.
 * @param done Called exactly once, unless the call is abandoned first. May be called before this returns.
 * @returns The call to abandon when the caller disconnects; `undefined` if there is nothing to abandon.
 */
export type ApiMethod = (
  request: Uint8Array,
  context: CallContext,
  done: ResponseCallback,
) => Abandonable | undefined;

/** Fails a call with a definite failure: the request had no effect. */
export function fail(done: ResponseCallback, code: FailureCode, detail?: string): undefined {
  done({ kind: "failed", failure: definiteFailure(code, detail) });
}

/**
 * Refuses the requests that are too large for gRPC. etcd's JSON gateway calls its own gRPC server, so it has
 * the same limit. Here the limit also keeps requests to members below the broker's largest message.
 */
export function withSizeLimit(method: ApiMethod, messageBytesMax: number): ApiMethod {
  return (request, context, done) => {
    const { length } = request;
    if (length <= messageBytesMax) return method(request, context, done);
    return fail(done, "message-too-large", tooLargeText(length, messageBytesMax));
  };
}
