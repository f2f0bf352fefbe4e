import type { Clock, Timer } from "@quorate/base";
import { unsentTimeoutError, type QuorateError, type QuorateErrorCode } from "../errors";
import { identifyFailure } from "../failure";
import { callError, needsLogin, type FailureReport } from "./access-error";
import { ANONYMOUS_SESSION, type LoginSession, type RequestLogin } from "./login-session";
import type { CallKind, CallPolicy } from "../policy/call-policy";
import type { AttemptEnd } from "../policy/lane";
import { BACK_OFF, retryDelayMs } from "../policy/retries";
import type { ResponseHeader } from "../values/results";
import { callback, CallDeclaration, MILLISECONDS, SIGNAL, type OptionsOf } from "./options";
import type { SequenceHeader, WriteSequencer } from "./write-sequencer";

export const CALL_OPTIONS = {
  /** Milliseconds until the call fails with DEADLINE_EXCEEDED. Default: the client's `timeoutMs`. */
  timeoutMs: MILLISECONDS,
  /** Ends the wait. A write that was sent may still take effect: see the error's `outcome`. */
  signal: SIGNAL,
  /**
   * Gets the header of the response, before the call resolves. Results that have a `header` return the same
   * one.
   */
  onHeader: callback<(header: ResponseHeader) => void>(),
};
export type CallOptions = OptionsOf<typeof CALL_OPTIONS>;
/** Validates the options of calls that have only the common ones. */
export const PLAIN_CALL = new CallDeclaration("this call", CALL_OPTIONS);

/**
 * The result of one attempt. `payload` is borrowed: it must be decoded and copied before `settle` returns.
 */
export type AttemptResult =
  | { readonly kind: "ok"; readonly payload: Uint8Array }
  | {
      readonly kind: "failed";
      readonly code: QuorateErrorCode;
      readonly message: string;
      readonly unknownOutcome: boolean;
      /** The gateway's name for the failure, such as `no-leader`. */
      readonly name?: string | undefined;
      /** The failure's fields as JSON. */
      readonly details?: string | undefined;
      readonly cause?: unknown;
      /** The request has not left this process, so even a write may be sent again. */
      readonly isUnsent?: boolean;
      /**
       * True if the request was buffered while no gateway was available, and never sent. The call retries
       * until its timeout, as it does without a leader.
       */
      readonly isHeld?: boolean | undefined;
    };

type FailedAttempt = Extract<AttemptResult, { kind: "failed" }>;

export interface PendingCallOptions<T> extends CallKind {
  /**
   * Whether the call may change something. If so, it is sent once, and its outcome may be unknown after a
   * failure.
   */
  readonly writes: boolean;
  readonly timeoutMs: number;
  /**
   * After how many milliseconds an internal step counts as lost, so that it can be retried. See `stepOptions`
   * in policy/retries.ts.
   */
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
  /** The login state. `undefined` if the client has no credentials. */
  readonly login?: RequestLogin | undefined;
  readonly policy?: CallPolicy;
  readonly sequencer?: WriteSequencer;
}

/** Error codes that come from the store itself, and so prove that a member executed the call. */
const STORE_ERROR_CODES: ReadonlySet<QuorateErrorCode> = new Set(["NOT_FOUND", "OUT_OF_RANGE"]);
/** The interval at which an internal step checks whether its request is lost. */
const LOST_CHECK_MS = 250;
/**
 * How many times a stale write is resent without a delay. More rejections mean that gateways disagree about
 * the leader.
 */
const IMMEDIATE_RESENDS_MAX = 3;

/**
 * One call with its deadline, its abort signal, the login that it needs and the retries of a read.
 *
 * A write is sent once. Repeating it could do it twice, and only the caller knows whether that is harmless.
 * But a write whose token was refused had no effect, so it is sent again after a new login, and so is one
 * that the leader has refused as stale. A write that finds no connection or no leader waits for one.
 */
export class PendingCall<T> {
  readonly promise: Promise<T>;
  readonly #options: PendingCallOptions<T>;
  readonly #dependencies: PendingCallDependencies;
  readonly #deadline: number;
  #timeout: Timer;
  #retryTimer: Timer | undefined;
  #attempts = 0;
  /** The failure after which the call waits for its next attempt. A timeout error includes it. */
  #retryReason: FailureReport | undefined;
  /** Why and when a read was last sent again. */
  #lastRetry: { readonly why: FailureReport; readonly at: number } | undefined;
  /**
   * The failure of a write that found no connection. It is kept during the retry, because that attempt may
   * run into the deadline.
   */
  #unsentReason: FailureReport | undefined;
  #sent = false;
  /** The session of the last attempt. */
  #session = ANONYMOUS_SESSION;
  #sequenceHeader: SequenceHeader | undefined;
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
    this.#timeout = clock.setTimer(options.lostAfterMs ?? options.timeoutMs, () => this.#onTimer());
    options.signal?.addEventListener("abort", this.#abort, { once: true });
    if (options.signal?.aborted === true) this.#abort();
    else if (options.timeoutMs === 0) this.expire();
    else this.#attempt();
  }

  get isDone(): boolean {
    return this.#done;
  }

  /** The failure that makes the call, or the login that it waits for, retry. */
  get whyRepeated(): FailureReport | undefined {
    if (this.#retryReason !== undefined) return this.#retryReason;
    // If the retry has only just started, the failure before it is still the best explanation.
    const retried = this.#lastRetry;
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

  /** Records why the call is queued, for the message of a timeout. */
  markWaiting(why: string): void {
    this.#retryReason = { message: why };
  }

  /**
   * Called before the request is sent. From then on, the outcome of a write is unknown until the response.
   */
  markSent(session: LoginSession = ANONYMOUS_SESSION, sequenceHeader?: SequenceHeader): void {
    this.#sequenceHeader = sequenceHeader;
    this.#sent = true;
    this.#retryReason = undefined;
    this.#session = session;
  }

  /** Queues the call again, because an earlier write of its keys must finish first. */
  requeue(): void {
    this.#dependencies.policy?.attemptEnded(this, this.#options, "other");
    this.#dependencies.transmit(this as PendingCall<unknown>);
  }

  /** Ends the current attempt. Ignored after the call has ended. */
  settle(result: AttemptResult): void {
    if (this.#done) return;
    if (result.kind === "failed" && result.name === "stale-write") return this.#resend(result);
    const end = this.#classifyResult(result);
    this.#dependencies.policy?.attemptEnded(this, this.#options, end);
    if (result.kind === "failed") {
      if (end === "no-leader" || result.isHeld === true) {
        this.#sent = false;
        return this.#retryLater(result);
      }
      if (result.isUnsent === true && this.#options.writes) {
        this.#sent = false;
        this.#unsentReason = result;
      }
      if (this.#mayRetry(result)) this.#retryLater(result);
      else if (this.#mayRenewToken(result)) this.#renewToken();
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

  #resend(failure: FailedAttempt): void {
    const { sequencer: stamper, policy } = this.#dependencies;
    stamper?.updateEpoch(failure.details!);
    policy?.attemptEnded(this, this.#options, "stale");
    this.#sent = false;
    this.#resends += 1;
    // A write that is sent at its deadline could only end with an unknown outcome.
    if (this.#resends <= IMMEDIATE_RESENDS_MAX && this.remainingMs > 1) this.#attempt();
    else this.#retryLater(failure);
  }

  #classifyResult(result: AttemptResult): AttemptEnd {
    if (result.kind === "ok") return "answered";
    const { code, message, name, unknownOutcome } = result;
    if (code === "DEADLINE_EXCEEDED") return "overloaded";
    if (unknownOutcome) return "other";
    if (STORE_ERROR_CODES.has(code)) return "answered";
    const failureName = identifyFailure(name, message);
    if (failureName === "too-many-requests") return "overloaded";
    const waitsForLeader =
      failureName === "no-leader" && this.#dependencies.policy?.waitsForLeaderInClient(this.#options);
    return waitsForLeader === true ? "no-leader" : "other";
  }

  #attempt(): void {
    this.#attempts += 1;
    this.#retryReason = undefined;
    const { login, transmit, policy } = this.#dependencies;
    policy?.attemptBegins(this.#options);
    if (login === undefined || login.isReady) transmit(this as PendingCall<unknown>);
    else this.#logIn(login);
  }

  #mayRenewToken(failure: FailedAttempt): boolean {
    const { login } = this.#dependencies;
    return (
      login !== undefined &&
      this.#renewals < (login.renewalsMax ?? 1) &&
      !failure.unknownOutcome &&
      needsLogin(callError(failure.code, failure, "definite"))
    );
  }

  #renewToken(): void {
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

  #mayRetry({ code, isUnsent = false }: FailedAttempt): boolean {
    const isSafeToRetry = isUnsent || !this.#options.writes;
    return code === "UNAVAILABLE" && isSafeToRetry && this.remainingMs > BACK_OFF.firstMs;
  }

  #onTimer(): void {
    const { lostAfterMs } = this.#options;
    const { clock, policy } = this.#dependencies;
    const remainingMs = this.#deadline - clock.now();
    const isBeforeDeadline = lostAfterMs !== undefined && remainingMs > 0;
    if (isBeforeDeadline && policy?.limiterFor(this.#options)?.isLost(this, lostAfterMs) === false) {
      this.#timeout = clock.setTimer(Math.min(remainingMs, LOST_CHECK_MS), () => this.#onTimer());
      return;
    }
    policy?.attemptEnded(this, this.#options, isBeforeDeadline ? "other" : "overloaded");
    this.expire();
  }

  expire(): void {
    const unsent = this.#unsentReason;
    if (unsent !== undefined) return this.#fail("UNAVAILABLE", unsent.message, this.#sent, unsent);
    const why = this.whyRepeated;
    const message = `context deadline exceeded${why === undefined ? "" : `: ${why.message}`}`;
    const name = why && identifyFailure(why.name, why.message);
    if (this.#sent || this.#done) return this.#fail("DEADLINE_EXCEEDED", message, this.#sent, { name });
    this.#finish();
    this.#reject(unsentTimeoutError(message, name));
  }

  #retryLater(why: FailureReport): void {
    this.#retryReason = why;
    const delayMs = retryDelayMs(this.#attempts);
    this.#retryTimer = this.#dependencies.clock.setTimer(delayMs, () => {
      if (!this.#options.writes) this.#lastRetry = { why, at: this.#dependencies.clock.now() };
      // A write that is sent at its deadline could only end with an unknown outcome.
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
    { cause, name, details }: Pick<FailedAttempt, "cause" | "name" | "details"> = {},
  ): void {
    if (this.#done) return;
    const outcome = this.#options.writes && unknownOutcome ? "unknown" : "definite";
    // This must precede #finish, which releases the next write of the same keys.
    if (outcome === "unknown" && this.#sequenceHeader !== undefined)
      this.#dependencies.sequencer?.abandon(this.#sequenceHeader);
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
