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

/**
 * The smallest response that is sent over NATS with flow control. For a smaller response, flow control would
 * cost more than the memory that it saves.
 */
export const PACED_BYTES_MIN = 256 * 1024;

/** The options of one call, from the headers of the request. */
export interface CallContext {
  /** How long the caller waits for the response, in milliseconds. `Infinity` if the caller set no timeout. */
  readonly timeoutMs: number;
  /** True: fail at once if no leader is known (etcd's `hasleader` metadata). */
  readonly requireLeader: boolean;
  /** The largest response that the caller can receive, in bytes. Default {@link RESPONSE_BYTES_MAX}. */
  readonly responseBytesMax?: number | undefined;
  /**
   * If true, a serializable read may return an older revision than this gateway has already sent to a client.
   * The header of such a response must therefore not reach a client.
   */
  readonly mayLag?: true;
  /**
   * If true, the caller accepts a large response in several parts (see `CallOutcome` and `StreamSink`).
   * Otherwise the gateway joins the parts into one buffer first.
   */
  readonly takesParts?: boolean;
  /**
   * Set if the call is part of a client's batch request. A large response then stays at its member, and only
   * its size is fetched at first (see `BatchResponseCollector`). `isFull` is true while the gateway's memory
   * for batch responses is full. Smaller responses then stay at their members too.
   */
  readonly batch?: { readonly isFull: boolean };
  /** The options for reading a JSON request and writing its JSON response. Default: as in etcd. */
  readonly json?: (JsonInputOptions & JsonOutputOptions) | undefined;
  /** The W3C `traceparent` of the caller, or of the gateway's own span if `trace` is set. */
  readonly traceparent?: string | undefined;
  /** The gateway's trace span for the request. Set only if the request was sampled for tracing. */
  readonly trace?: CallTrace;
  /** The caller's authentication token. */
  readonly token?: string | undefined;
  /**
   * The common name in the caller's TLS certificate. It is used as the user name if the caller sends no
   * token. Set only over gRPC with `--client-cert-auth`, as in etcd.
   */
  readonly certifiedName?: string | undefined;
  /**
   * The authenticated user, whose permissions the members check. Set while authentication is on, once the
   * token has been checked.
   */
  readonly caller?: Caller;
  /**
   * The permission checks for the ranges that the caller watches. Set for watch calls, because the gateway
   * checks their permissions instead of a member.
   */
  readonly watchable?: WatchableRanges;
  /** The client's protocol and address. */
  readonly client?: ClientOrigin;
  /**
   * The write sequence (epoch and sequence number) that the client library attaches to its writes. The leader
   * uses it to reject late writes that the client has already given up on.
   */
  readonly stamp?: WriteSequence | undefined;
  /** Records the user and the permission checks for the audit log. Set only if the request is audited. */
  readonly observer?: CallObserver;
}

/** The trace span of a sampled request. If the span is ended more than once, the later calls are ignored. */
export interface CallTrace extends Pick<CallObserver, "identified"> {
  readonly name: string;
  readonly context: TraceContext;
  end(failure?: RequestFailure, revision?: number): void;
  /** Ends the span because the caller has stopped waiting. */
  endAsAbandoned(): void;
}

/** Receives the user and the permission checks of a request as the gateway handles it, for the audit log. */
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
   * @param refusal Why a new watch is refused, or why an open watch must end. `undefined`: a new watch is
   *   allowed.
   */
  watchChecked(range: KeyRange, refusal: FailureCode | undefined): void;
}

/** The permission checks for one caller's watches. Their results change when users or roles change. */
export interface WatchableRanges {
  /** True if the gateway knows this version of the users and roles. */
  knowsAuthVersion(version: number | undefined): boolean;
  /**
   * Waits until the gateway knows this version of the users and roles. If `version` is `undefined`, it waits
   * for the current version. Returns a function that cancels the wait.
   */
  whenCurrent(version: number | undefined, done: () => void): () => void;
  /**
   * Returns the name of the watching user, if there is one. Call it only after {@link whenCurrent} has
   * completed.
   */
  user(): string | undefined;
  /**
   * Returns why the caller may not start to watch the range, or `undefined` if the watch is allowed. Call it
   * only after {@link whenCurrent} has completed.
   */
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
 * Wraps a method so that it refuses requests above gRPC's message size limit. etcd's JSON gateway has the
 * same limit, because it calls its own gRPC server. Here the limit also keeps requests to members below the
 * broker's maximum payload.
 */
export function withSizeLimit(method: ApiMethod, messageBytesMax: number): ApiMethod {
  return (request, context, done) => {
    const { length } = request;
    if (length <= messageBytesMax) return method(request, context, done);
    return fail(done, "message-too-large", tooLargeText(length, messageBytesMax));
  };
}
