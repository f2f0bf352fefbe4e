import { DecodeError, type Permission } from "@quorate/protocol";
import type { Abandonable, ApiMethod, CallContext, ResponseCallback } from "../../call/api-method";
import { definiteFailure, type RequestFailure } from "../../call/request-failure";
import type { CallOutcome } from "../../call/routed-call";
import type { StreamCall, StreamMethod, StreamSink } from "../../call/stream-method";
import type { Authenticator } from "./authenticator";
import {
  failureFor,
  requiredFreshness,
  checkPermission,
  type Freshness,
  type AuthenticatedCaller,
} from "./permissions";

/** The errors from a member that may only mean that this gateway's cached users and roles are outdated. */
const STALE_AUTH_ERROR_CODES: ReadonlySet<RequestFailure["code"]> = new Set([
  "user-name-empty",
  "invalid-auth-token",
]);

/**
 * Wraps a method so that it admits only callers with `permission`, and passes their identity on to the
 * members.
 */
export function guardedMethod(
  permission: Permission,
  method: ApiMethod,
  authenticator: Authenticator,
): ApiMethod {
  if (permission === "anyone") return method;
  return (request, context, done) => {
    if (!authenticator.isNeeded(permission, context)) return method(request, context, done);
    const call = new GuardedCall(permission, method, { login: authenticator, request, context, done });
    call.start();
    return call;
  };
}

interface GuardedRequest {
  /** Authenticates the sender of the request. */
  readonly login: Authenticator;
  readonly request: Uint8Array;
  readonly context: CallContext;
  readonly done: ResponseCallback;
}

/**
 * A call that runs only after its caller's permission has been checked. The check may need to read the users
 * and roles from a member.
 */
class GuardedCall implements Abandonable {
  #innerCall: Abandonable | undefined;
  #isAbandoned = false;
  /**
   * How fresh the users and roles were in the last permission check. With "current" they came from a
   * linearizable read, so a refusal is final.
   */
  #freshness: Freshness = "known";

  constructor(
    private readonly permission: Permission,
    private readonly method: ApiMethod,
    private readonly fields: GuardedRequest,
  ) {}

  start(): void {
    const { login, context } = this.fields;
    if (this.#mustWorkWithoutLeader && login.hasHealthToken(context)) {
      if (this.permission === "last-known-root" && !login.isHealthTokenOfRoot(context))
        return this.fields.done({ kind: "failed", failure: definiteFailure("permission-denied") });
      // The context has no `caller`, so the method omits all information that only root may see.
      this.#innerCall = this.method(this.fields.request, context, this.fields.done);
      return;
    }
    this.#authenticate(requiredFreshness(this.permission));
  }

  abandon(): void {
    this.#isAbandoned = true;
    this.#innerCall?.abandon();
  }

  get #mustWorkWithoutLeader(): boolean {
    return (
      this.permission === "health" || this.permission === "status" || this.permission === "last-known-root"
    );
  }

  #authenticate(freshness: Freshness): void {
    this.#freshness = freshness;
    const { login, context } = this.fields;
    login.identify(context, freshness, (result) => this.#runIfPermitted(result));
  }

  #runIfPermitted(result: AuthenticatedCaller | RequestFailure): void {
    if (this.#isAbandoned) return;
    const { request, context, done } = this.fields;
    const refuse = (failure: RequestFailure): void =>
      done({ kind: "failed", failure: failureFor(this.permission, failure) });
    if ("code" in result) return refuse(result);
    context.observer?.identified(result.caller?.user ?? "");
    context.trace?.identified(result.caller?.user ?? "");
    let refusal: RequestFailure | undefined;
    try {
      const error = checkPermission(this.permission, request, result);
      refusal = error === undefined ? undefined : definiteFailure(error.code);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      refusal = definiteFailure("malformed", error.message);
    }
    if (refusal !== undefined) {
      // This refusal is based on one member's applied state, which may still lack a permission that was just
      // granted. So check again with a fresher state.
      if (this.#freshness === "applied") return this.#authenticate("recent");
      // A call that must work without a leader has already tried a linearizable read. Its refusal is final,
      // because another read would block while there is no quorum.
      const isFinal = this.#freshness === "current" || this.#mustWorkWithoutLeader;
      return isFinal ? refuse(refusal) : this.#authenticate("current");
    }
    const { caller } = result;
    const callerContext = caller === undefined ? context : { ...context, caller };
    this.#innerCall = this.method(request, callerContext, (outcome) => this.#onOutcome(outcome));
  }

  #onOutcome(outcome: CallOutcome): void {
    const mayAuthStateBeStale =
      this.#freshness !== "current" &&
      outcome.kind === "failed" &&
      STALE_AUTH_ERROR_CODES.has(outcome.failure.code);
    if (mayAuthStateBeStale) this.#authenticate("current");
    else this.fields.done(outcome);
  }
}

const EMPTY_REQUEST = new Uint8Array(0);

/**
 * Wraps a stream method so that it admits only callers with `permission`, and passes their identity on to the
 * members.
 */
export function guardedStream(
  permission: Permission,
  method: StreamMethod,
  authenticator: Authenticator,
): StreamMethod {
  if (permission === "anyone") return method;
  return (originalContext, sink) => {
    const context = { ...originalContext, watchable: authenticator.watchableRanges(originalContext) };
    // As in etcd, any caller may open a watch stream. Permissions are checked for each watcher instead.
    if (permission === "watch" || !authenticator.isNeeded(permission, context)) return method(context, sink);
    const stream = new GuardedStream(permission, method, authenticator, context, sink);
    stream.start();
    return stream;
  };
}

/**
 * A stream that starts only after its caller is authenticated and permitted. Requests that arrive earlier are
 * buffered.
 */
class GuardedStream implements StreamCall {
  #innerStream: StreamCall | undefined;
  #bufferedStreamEvents: ((stream: StreamCall) => void)[] = [];
  #isEnded = false;

  constructor(
    private readonly permission: Permission,
    private readonly method: StreamMethod,
    private readonly login: Authenticator,
    private readonly context: CallContext,
    private readonly sink: StreamSink,
  ) {}

  start(): void {
    // Use at least the freshness "recent". Unlike a unary call, a stream can't be retried if a member turns
    // out to have newer users than this gateway.
    const usesLinearizableRead = requiredFreshness(this.permission) === "current";
    this.login.identify(this.context, usesLinearizableRead ? "current" : "recent", (result) =>
      this.#startIfPermitted(result, usesLinearizableRead),
    );
  }

  receive(request: Uint8Array): void {
    this.#forward((stream) => stream.receive(request));
  }

  endOfRequests(): void {
    this.#forward((stream) => stream.endOfRequests());
  }

  drained(): void {
    this.#innerStream?.drained();
  }

  cancel(): void {
    this.#isEnded = true;
    this.#innerStream?.cancel();
  }

  #forward(task: (stream: StreamCall) => void): void {
    if (this.#isEnded) return;
    if (this.#innerStream === undefined) this.#bufferedStreamEvents.push(task);
    else task(this.#innerStream);
  }

  #startIfPermitted(result: AuthenticatedCaller | RequestFailure, usedLinearizableRead: boolean): void {
    if (this.#isEnded) return;
    if ("code" in result) return this.#refuse(result);
    this.context.observer?.identified(result.caller?.user ?? "");
    this.context.trace?.identified(result.caller?.user ?? "");
    const refusal = checkPermission(this.permission, EMPTY_REQUEST, result);
    if (refusal !== undefined) {
      if (usedLinearizableRead) return this.#refuse(definiteFailure(refusal.code));
      return this.login.identify(this.context, "current", (currentResult) =>
        this.#startIfPermitted(currentResult, true),
      );
    }
    const { caller } = result;
    this.#startInnerStream(caller === undefined ? this.context : { ...this.context, caller });
  }

  #startInnerStream(context: CallContext): void {
    this.#innerStream = this.method(context, this.sink);
    for (const task of this.#bufferedStreamEvents.splice(0)) task(this.#innerStream);
  }

  #refuse(failure: RequestFailure): void {
    this.#isEnded = true;
    this.#bufferedStreamEvents = [];
    this.sink.end(failureFor(this.permission, failure));
  }
}
