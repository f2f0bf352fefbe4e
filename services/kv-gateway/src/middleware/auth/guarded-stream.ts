import type { CallContext } from "../../call/api-method";
import { definite, type RequestFailure } from "../../call/request-failure";
import type { StreamCall, StreamMethod, StreamSink } from "../../call/stream-method";
import type { Login } from "./login";
import { failureFor, freshnessOf, refusalOf, type LoggedIn, type Permission } from "./permissions";

const NO_REQUEST = new Uint8Array(0);

/** Lets only those callers open a stream who have `permission`, and tells the members who they are. */
export function guardedStream(permission: Permission, method: StreamMethod, login: Login): StreamMethod {
  if (permission === "anyone") return method;
  return (given, sink) => {
    const context = { ...given, watchable: login.watchable(given) };
    // As in etcd, every caller may open a stream of watches. Each watch gets its own refusal.
    if (permission === "watch" || !login.isNeeded(permission, context)) return method(context, sink);
    const stream = new GuardedStream(permission, method, { login, context, sink });
    stream.start();
    return stream;
  };
}

interface GuardedOpening {
  readonly login: Login;
  readonly context: CallContext;
  readonly sink: StreamSink;
}

/** A stream that waits until its caller is known. Requests that come before that are kept. */
class GuardedStream implements StreamCall {
  #stream: StreamCall | undefined;
  #waiting: ((stream: StreamCall) => void)[] = [];
  #isOver = false;

  constructor(
    private readonly permission: Permission,
    private readonly method: StreamMethod,
    private readonly fields: GuardedOpening,
  ) {}

  start(): void {
    const { login, context } = this.fields;
    // A stream can't be repeated like a call when a member has newer users than this gateway.
    const isCurrent = freshnessOf(this.permission) === "current";
    login.of(context, isCurrent ? "current" : "recent", (result) => this.#open(result, isCurrent));
  }

  receive(request: Uint8Array): void {
    this.#pass((stream) => stream.receive(request));
  }

  endOfRequests(): void {
    this.#pass((stream) => stream.endOfRequests());
  }

  drained(): void {
    this.#stream?.drained();
  }

  cancel(): void {
    this.#isOver = true;
    this.#stream?.cancel();
  }

  #pass(task: (stream: StreamCall) => void): void {
    if (this.#isOver) return;
    if (this.#stream === undefined) this.#waiting.push(task);
    else task(this.#stream);
  }

  #open(result: LoggedIn | RequestFailure, isCurrent: boolean): void {
    if (this.#isOver) return;
    const { login, context } = this.fields;
    if ("code" in result) return this.#refuse(result);
    context.observer?.identified(result.caller?.user ?? "");
    const refusal = refusalOf(this.permission, NO_REQUEST, result);
    if (refusal !== undefined) {
      if (isCurrent) return this.#refuse(definite(refusal.code));
      return login.of(context, "current", (current) => this.#open(current, true));
    }
    const { caller } = result;
    this.#begin(caller === undefined ? context : { ...context, caller });
  }

  #begin(context: CallContext): void {
    this.#stream = this.method(context, this.fields.sink);
    for (const task of this.#waiting.splice(0)) task(this.#stream);
  }

  #refuse(failure: RequestFailure): void {
    this.#isOver = true;
    this.#waiting = [];
    this.fields.sink.end(failureFor(this.permission, failure));
  }
}
