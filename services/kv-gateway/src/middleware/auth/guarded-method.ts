import { DecodeError } from "@quorate/wire";
import type { Abandonable, ApiMethod, CallContext, Reply } from "../../call/api-method";
import { definite, type RequestFailure } from "../../call/request-failure";
import type { CallOutcome } from "../../call/routed-call";
import type { Login } from "./login";
import { failureFor, freshnessOf, refusalOf, type LoggedIn, type Permission } from "./permissions";

/** A member's errors that may only mean that this gateway doesn't know the newest users and roles. */
const MAY_BE_OUTDATED: ReadonlySet<RequestFailure["code"]> = new Set([
  "user-name-empty",
  "invalid-auth-token",
]);

/** Lets only those callers through who have `permission`, and tells the members who they are. */
export function guardedMethod(permission: Permission, method: ApiMethod, login: Login): ApiMethod {
  if (permission === "anyone") return method;
  return (request, context, reply) => {
    if (!login.isNeeded(permission, context)) return method(request, context, reply);
    const call = new GuardedCall(permission, method, { login, request, context, reply });
    call.start();
    return call;
  };
}

interface GuardedRequest {
  readonly login: Login;
  readonly request: Uint8Array;
  readonly context: CallContext;
  readonly reply: Reply;
}

/** One call whose caller must be checked, which may take a request to a member. */
class GuardedCall implements Abandonable {
  #call: Abandonable | undefined;
  #isAbandoned = false;
  /** True: the cluster itself has just told the users and roles, so a refusal is final. */
  #isCurrent = false;

  constructor(
    private readonly permission: Permission,
    private readonly method: ApiMethod,
    private readonly fields: GuardedRequest,
  ) {}

  start(): void {
    const { login, context } = this.fields;
    const freshness = freshnessOf(this.permission);
    this.#isCurrent = freshness === "current";
    login.of(context, freshness, (result) => this.#run(result));
  }

  abandon(): void {
    this.#isAbandoned = true;
    this.#call?.abandon();
  }

  #again(): void {
    this.#isCurrent = true;
    const { login, context } = this.fields;
    login.of(context, "current", (result) => this.#run(result));
  }

  #run(result: LoggedIn | RequestFailure): void {
    if (this.#isAbandoned) return;
    const { request, context, reply } = this.fields;
    const refuse = (failure: RequestFailure): void =>
      reply({ kind: "failed", failure: failureFor(this.permission, failure) });
    if ("code" in result) return refuse(result);
    context.observer?.identified(result.caller?.user ?? "");
    let refusal: RequestFailure | undefined;
    try {
      const error = refusalOf(this.permission, request, result);
      refusal = error === undefined ? undefined : definite(error.code);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      refusal = definite("malformed", error.message);
    }
    if (refusal !== undefined) return this.#isCurrent ? refuse(refusal) : this.#again();
    const { caller } = result;
    const known = caller === undefined ? context : { ...context, caller };
    this.#call = this.method(request, known, (outcome) => this.#answered(outcome));
  }

  #answered(outcome: CallOutcome): void {
    const isOutdated =
      !this.#isCurrent && outcome.kind === "failed" && MAY_BE_OUTDATED.has(outcome.failure.code);
    if (isOutdated) this.#again();
    else this.fields.reply(outcome);
  }
}
