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

/** A member's errors that may only mean that this gateway doesn't know the newest users and roles. */
const MAY_BE_OUTDATED: ReadonlySet<RequestFailure["code"]> = new Set([
  "user-name-empty",
  "invalid-auth-token",
]);

/**
 * Wraps a method so that it admits only callers with `permission`, and passes their identity on to the
 * members.
 */
export function guardedMethod(permission: Permission, method: ApiMethod, login: Authenticator): ApiMethod {
  if (permission === "anyone") return method;
  return (request, context, done) => {
    if (!login.isNeeded(permission, context)) return method(request, context, done);
    const call = new GuardedCall(permission, method, { login, request, context, done });
    call.start();
    return call;
  };
}

interface GuardedRequest {
  readonly login: Authenticator;
  readonly request: Uint8Array;
  readonly context: CallContext;
  readonly done: ResponseCallback;
}

/** One call whose caller must be checked, which may take a request to a member. */
class GuardedCall implements Abandonable {
  #call: Abandonable | undefined;
  #isAbandoned = false;
  /**
   * The freshness of the last check. With "current", the users and roles come from a linearizable read, so a
   * refusal is final.
   */
  #freshness: Freshness = "known";

  constructor(
    private readonly permission: Permission,
    private readonly method: ApiMethod,
    private readonly fields: GuardedRequest,
  ) {}

  start(): void {
    const { login, context } = this.fields;
    if (this.#needsNoLeader && login.hasHealthToken(context)) {
      if (this.permission === "last-known-root" && !login.isHealthTokenOfRoot(context))
        return this.fields.done({ kind: "failed", failure: definiteFailure("permission-denied") });
      // Without a caller, the method reveals nothing that is only for root.
      this.#call = this.method(this.fields.request, context, this.fields.done);
      return;
    }
    this.#check(requiredFreshness(this.permission));
  }

  abandon(): void {
    this.#isAbandoned = true;
    this.#call?.abandon();
  }

  get #needsNoLeader(): boolean {
    return (
      this.permission === "health" || this.permission === "status" || this.permission === "last-known-root"
    );
  }

  #check(freshness: Freshness): void {
    this.#freshness = freshness;
    const { login, context } = this.fields;
    login.identify(context, freshness, (result) => this.#run(result));
  }

  #run(result: AuthenticatedCaller | RequestFailure): void {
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
      // The member may lag behind a change that admits the caller.
      if (this.#freshness === "applied") return this.#check("recent");
      // Checks that need no leader have tried a quorum already. Without one, the refusal must not wait for
      // it.
      const isFinal = this.#freshness === "current" || this.#needsNoLeader;
      return isFinal ? refuse(refusal) : this.#check("current");
    }
    const { caller } = result;
    const callerContext = caller === undefined ? context : { ...context, caller };
    this.#call = this.method(request, callerContext, (outcome) => this.#onOutcome(outcome));
  }

  #onOutcome(outcome: CallOutcome): void {
    const isOutdated =
      this.#freshness !== "current" && outcome.kind === "failed" && MAY_BE_OUTDATED.has(outcome.failure.code);
    if (isOutdated) this.#check("current");
    else this.fields.done(outcome);
  }
}

const NO_REQUEST = new Uint8Array(0);

/**
 * Wraps a stream method so that it admits only callers with `permission`, and passes their identity on to the
 * members.
 */
export function guardedStream(
  permission: Permission,
  method: StreamMethod,
  login: Authenticator,
): StreamMethod {
  if (permission === "anyone") return method;
  return (originalContext, sink) => {
    const context = { ...originalContext, watchable: login.watchableRanges(originalContext) };
    // As in etcd, every caller may open a stream of watches. Each watch gets its own refusal.
    if (permission === "watch" || !login.isNeeded(permission, context)) return method(context, sink);
    const stream = new GuardedStream(permission, method, login, context, sink);
    stream.start();
    return stream;
  };
}

/** A stream that waits until its caller is known. Requests that come before that are buffered. */
class GuardedStream implements StreamCall {
  #stream: StreamCall | undefined;
  #waiting: ((stream: StreamCall) => void)[] = [];
  #isEnded = false;

  constructor(
    private readonly permission: Permission,
    private readonly method: StreamMethod,
    private readonly login: Authenticator,
    private readonly context: CallContext,
    private readonly sink: StreamSink,
  ) {}

  start(): void {
    // A stream can't be repeated like a call when a member has newer users than this gateway.
    const isCurrent = requiredFreshness(this.permission) === "current";
    this.login.identify(this.context, isCurrent ? "current" : "recent", (result) =>
      this.#open(result, isCurrent),
    );
  }

  receive(request: Uint8Array): void {
    this.#forward((stream) => stream.receive(request));
  }

  endOfRequests(): void {
    this.#forward((stream) => stream.endOfRequests());
  }

  drained(): void {
    this.#stream?.drained();
  }

  cancel(): void {
    this.#isEnded = true;
    this.#stream?.cancel();
  }

  #forward(task: (stream: StreamCall) => void): void {
    if (this.#isEnded) return;
    if (this.#stream === undefined) this.#waiting.push(task);
    else task(this.#stream);
  }

  #open(result: AuthenticatedCaller | RequestFailure, isCurrent: boolean): void {
    if (this.#isEnded) return;
    if ("code" in result) return this.#refuse(result);
    this.context.observer?.identified(result.caller?.user ?? "");
    this.context.trace?.identified(result.caller?.user ?? "");
    const refusal = checkPermission(this.permission, NO_REQUEST, result);
    if (refusal !== undefined) {
      if (isCurrent) return this.#refuse(definiteFailure(refusal.code));
      return this.login.identify(this.context, "current", (current) => this.#open(current, true));
    }
    const { caller } = result;
    this.#begin(caller === undefined ? this.context : { ...this.context, caller });
  }

  #begin(context: CallContext): void {
    this.#stream = this.method(context, this.sink);
    for (const task of this.#waiting.splice(0)) task(this.#stream);
  }

  #refuse(failure: RequestFailure): void {
    this.#isEnded = true;
    this.#waiting = [];
    this.sink.end(failureFor(this.permission, failure));
  }
}
