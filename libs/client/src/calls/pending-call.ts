import type { Clock, Timer } from "@quorate/base";
import { timedOutUnsent, type QuorateError, type QuorateErrorCode } from "../errors";
import { failureNamed } from "../failure";
import { callError, needsLogin, type FailureReport } from "./access-error";
import { ANONYMOUS, type LoginSession, type RequestLogin } from "./login-session";
import type { CallKind, CallPolicy } from "../policy/call-policy";
import type { AttemptEnd } from "../policy/lane";
import { BACK_OFF, retryDelayMs } from "../policy/retries";
import type { ResponseHeader } from "../values/results";
import { callback, CallDeclaration, MILLISECONDS, SIGNAL, type OptionsOf } from "./options";
import type { Stamp, WriteStamper } from "./write-stamper";

export const CALL_OPTIONS = {
  /** Milliseconds until the call fails with DEADLINE_EXCEEDED. Default: the client's `timeoutMs`. */
  timeoutMs: MILLISECONDS,
  /** Ends the wait. A write that was sent may still take effect: see the error's `outcome`. */
  signal: SIGNAL,
  /** Gets the header of the response, before the call resolves. Results that have a `header` return the same one. */
  onHeader: callback<(header: ResponseHeader) => void>(),
};
export type CallOptions = OptionsOf<typeof CALL_OPTIONS>;
/** For the calls that have no options of their own. */
export const PLAIN_CALL = new CallDeclaration("this call", CALL_OPTIONS);

/** The result of one attempt. `payload` is borrowed: it must be decoded and copied before `settle` returns. */
export type AttemptResult =
  | { readonly kind: "ok"; readonly payload: Uint8Array }
  | {
      readonly kind: "failed";
      readonly code: QuorateErrorCode;
      readonly message: string;
      readonly unknownOutcome: boolean;
      /** What the gateway calls the failure. */
      readonly name?: string | undefined;
      /** Its fields as JSON. */
      readonly details?: string | undefined;
      readonly cause?: unknown;
      /** The request has not left this process, so even a write may be sent again. */
      readonly isUnsent?: boolean;
      /** It has waited in vain for a gateway. The call goes on until its timeout, as it does without a leader. */
      readonly isHeld?: boolean | undefined;
    };

type Failure = Extract<AttemptResult, { kind: "failed" }>;

export interface PendingCallOptions<T> extends CallKind {
  /** Whether the call may change something. If so, it is sent once, and its outcome may be unknown after a failure. */
  readonly writes: boolean;
  readonly timeoutMs: number;
  /** Set for a step: see `step` in policy/retries.ts. */
  readonly lostAfterMs?: number | undefined;
  readonly signal: AbortSignal | undefined;
  readonly decode: (payload: Uint8Array) => T;
}

export interface PendingCallDependencies {
  readonly clock: Clock;
  /** Starts an attempt, which must end with a call of `settle`. */
  readonly transmit: (call: PendingCall<unknown>) => void;
  /** Called once when the call has succeeded or failed. */
  readonly finished: () => void;
  /** `undefined`: the client has no credentials. */
  readonly login?: RequestLogin | undefined;
  readonly policy?: CallPolicy;
  readonly stamper?: WriteStamper;
}

/** Only a member that has carried out the call gives these. */
const REFUSALS_OF_THE_STORE: ReadonlySet<QuorateErrorCode> = new Set(["NOT_FOUND", "OUT_OF_RANGE"]);
/** How often a step asks again whether it is lost. */
const LOST_CHECK_MS = 250;
/** So often a stale write is sent again without a delay. More refusals mean that gateways disagree about the leader. */
const PROMPT_RESENDS_MAX = 3;

/**
 * One call with its deadline, its abort signal, the login that it needs and the retries of a read.
 *
 * A write is sent once. Repeating it could do it twice, and only the caller knows whether that is harmless. But a write whose token
 * was refused had no effect, so it is sent again after a new login, and so is one that the leader has refused as stale. A write that finds no connection or no leader waits for one.
 */
export class PendingCall<T> {
  readonly promise: Promise<T>;
  readonly #options: PendingCallOptions<T>;
  readonly #dependencies: PendingCallDependencies;
  readonly #deadline: number;
  #timeout: Timer;
  #retryTimer: Timer | undefined;
  #attempts = 0;
  /** The failure after which the call waits for its next attempt. It tells more than the timeout. */
  #whyRepeated: FailureReport | undefined;
  /** Why and when a read was last sent again. */
  #retried: { readonly why: FailureReport; readonly at: number } | undefined;
  /** Why a write has found no connection. It stays when the write is tried again, because that attempt may meet the deadline. */
  #whyUnsent: FailureReport | undefined;
  #sent = false;
  /** The session of the last attempt. */
  #session = ANONYMOUS;
  #stamp: Stamp | undefined;
  #renewals = 0;
  #resends = 0;
  #done = false;
  #resolve!: (value: T) => void;
  #reject!: (error: QuorateError) => void;

  constructor(options: PendingCallOptions<T>, dependencies: PendingCallDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.promise = new Promise<T>((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    const { clock } = dependencies;
    this.#deadline = clock.now() + options.timeoutMs;
    this.#timeout = clock.setTimer(options.lostAfterMs ?? options.timeoutMs, () => this.#checkTime());
    options.signal?.addEventListener("abort", this.#abort, { once: true });
    if (options.signal?.aborted === true) this.#abort();
    else if (options.timeoutMs === 0) this.expire();
    else this.#attempt();
  }

  get isDone(): boolean {
    return this.#done;
  }

  /** Why the call, or the login that it waits for, must be repeated. */
  get whyRepeated(): FailureReport | undefined {
    if (this.#whyRepeated !== undefined) return this.#whyRepeated;
    // An attempt that has only just begun says less than the failure before it.
    const retried = this.#retried;
    if (retried !== undefined && this.#dependencies.clock.now() - retried.at < BACK_OFF.maxMs)
      return retried.why;
    const { whyRepeated: message, nameRepeated: name } = this.#dependencies.login ?? {};
    return this.#sent || message === undefined ? undefined : { message, name };
  }

  get writes(): boolean {
    return this.#options.writes;
  }

  get timeoutMs(): number {
    return this.#options.timeoutMs;
  }

  get remainingMs(): number {
    return Math.max(1, this.#deadline - this.#dependencies.clock.now());
  }

  /** Called when the call has to wait in its lane. */
  markWaiting(why: string): void {
    this.#whyRepeated = { message: why };
  }

  /** Called before the request is sent. From then on, the outcome of a write is unknown until the response. */
  markSent(session: LoginSession = ANONYMOUS, stamp?: Stamp): void {
    this.#stamp = stamp;
    this.#sent = true;
    this.#whyRepeated = undefined;
    this.#session = session;
  }

  /** Called if an attempt can't be sent yet, because an earlier write of its keys must end first. */
  holdBack(): void {
    this.#dependencies.policy?.attemptEnded(this, this.#options, "other");
    this.#dependencies.transmit(this as PendingCall<unknown>);
  }

  /** Ends the current attempt. Ignored after the call has ended. */
  settle(result: AttemptResult): void {
    if (this.#done) return;
    if (result.kind === "failed" && result.name === "stale-write") return this.#resend(result);
    const end = this.#endOf(result);
    this.#dependencies.policy?.attemptEnded(this, this.#options, end);
    if (result.kind === "failed") {
      if (end === "no-leader" || result.isHeld === true) {
        this.#sent = false;
        return this.#retryLater(result);
      }
      if (result.isUnsent === true && this.#options.writes) {
        this.#sent = false;
        this.#whyUnsent = result;
      }
      if (this.#mayRetry(result)) this.#retryLater(result);
      else if (this.#mayRenew(result)) this.#renew();
      else this.#fail(result.code, result.message, result.unknownOutcome, result);
      return;
    }
    let value: T;
    try {
      value = this.#options.decode(result.payload);
    } catch (cause) {
      this.#fail("INTERNAL", "Cannot read the answer", this.#options.writes, { cause });
      return;
    }
    this.#finish();
    this.#dependencies.login?.noteAccepted?.();
    this.#resolve(value);
  }

  #resend(refusal: Failure): void {
    const { stamper, policy } = this.#dependencies;
    stamper?.learnEpoch(refusal.details!);
    policy?.attemptEnded(this, this.#options, "stale");
    this.#sent = false;
    this.#resends += 1;
    // A write that leaves at its deadline could only end with an unknown outcome.
    if (this.#resends <= PROMPT_RESENDS_MAX && this.remainingMs > 1) this.#attempt();
    else this.#retryLater(refusal);
  }

  #endOf(result: AttemptResult): AttemptEnd {
    if (result.kind === "ok") return "answered";
    const { code, message, name, unknownOutcome } = result;
    if (code === "DEADLINE_EXCEEDED") return "overloaded";
    if (unknownOutcome) return "other";
    if (REFUSALS_OF_THE_STORE.has(code)) return "answered";
    const refusal = failureNamed(name, message);
    if (refusal === "too-many-requests") return "overloaded";
    const waits = refusal === "no-leader" && this.#dependencies.policy?.waitsHereForLeader(this.#options);
    return waits === true ? "no-leader" : "other";
  }

  #attempt(): void {
    this.#attempts += 1;
    this.#whyRepeated = undefined;
    const { login, transmit, policy } = this.#dependencies;
    policy?.attemptBegins(this.#options);
    if (login === undefined || login.isReady) transmit(this as PendingCall<unknown>);
    else this.#logIn(login);
  }

  #mayRenew(failure: Failure): boolean {
    const { login } = this.#dependencies;
    return (
      login !== undefined &&
      this.#renewals < (login.renewalsMax ?? 1) &&
      !failure.unknownOutcome &&
      needsLogin(callError(failure.code, failure, "definite"))
    );
  }

  #renew(): void {
    this.#renewals += 1;
    this.#sent = false; // the refused attempt had no effect
    this.#logIn(this.#dependencies.login!);
  }

  #logIn(login: RequestLogin): void {
    login.renew(this.#session).then(
      () => {
        if (!this.#done) this.#dependencies.transmit(this as PendingCall<unknown>);
      },
      (error: unknown) => {
        const { code, message, failure: name, cause } = error as QuorateError;
        this.settle({ kind: "failed", code, message, name, unknownOutcome: false, cause });
      },
    );
  }

  #mayRetry({ code, isUnsent = false }: Failure): boolean {
    const isHarmless = isUnsent || !this.#options.writes;
    return code === "UNAVAILABLE" && isHarmless && this.remainingMs > BACK_OFF.firstMs;
  }

  #checkTime(): void {
    const { lostAfterMs } = this.#options;
    const { clock, policy } = this.#dependencies;
    const leftMs = this.#deadline - clock.now();
    const isEarly = lostAfterMs !== undefined && leftMs > 0;
    if (isEarly && policy?.laneOf(this.#options)?.isLost(this, lostAfterMs) === false) {
      this.#timeout = clock.setTimer(Math.min(leftMs, LOST_CHECK_MS), () => this.#checkTime());
      return;
    }
    policy?.attemptEnded(this, this.#options, isEarly ? "other" : "overloaded");
    this.expire();
  }

  expire(): void {
    const unsent = this.#whyUnsent;
    if (unsent !== undefined) return this.#fail("UNAVAILABLE", unsent.message, this.#sent, unsent);
    const why = this.whyRepeated;
    const message = `context deadline exceeded${why === undefined ? "" : `: ${why.message}`}`;
    const name = why && failureNamed(why.name, why.message);
    if (this.#sent || this.#done) return this.#fail("DEADLINE_EXCEEDED", message, this.#sent, { name });
    this.#finish();
    this.#reject(timedOutUnsent(message, name));
  }

  #retryLater(why: FailureReport): void {
    this.#whyRepeated = why;
    const delayMs = retryDelayMs(this.#attempts);
    this.#retryTimer = this.#dependencies.clock.setTimer(delayMs, () => {
      if (!this.#options.writes) this.#retried = { why, at: this.#dependencies.clock.now() };
      // A write that leaves at its deadline could only end with an unknown outcome.
      if (!this.#options.writes || this.remainingMs > BACK_OFF.firstMs) this.#attempt();
    });
  }

  readonly #abort = (): void => {
    this.#dependencies.policy?.attemptEnded(this, this.#options, "aborted");
    this.#fail("CANCELLED", "context canceled", this.#sent, { cause: this.#options.signal?.reason });
  };

  #fail(
    code: QuorateErrorCode,
    message: string,
    unknownOutcome = this.#sent,
    { cause, name, details }: Pick<Failure, "cause" | "name" | "details"> = {},
  ): void {
    if (this.#done) return;
    const outcome = this.#options.writes && unknownOutcome ? "unknown" : "definite";
    // First, because the end of this call lets the next write of its keys go.
    if (outcome === "unknown" && this.#stamp !== undefined) this.#dependencies.stamper?.giveUp(this.#stamp);
    this.#finish();
    this.#reject(callError(code, { message, name, details }, outcome, cause));
  }

  #finish(): void {
    this.#done = true;
    this.#timeout.cancel();
    this.#retryTimer?.cancel();
    this.#options.signal?.removeEventListener("abort", this.#abort);
    this.#dependencies.policy?.attemptEnded(this, this.#options, "other");
    this.#dependencies.finished();
  }
}
