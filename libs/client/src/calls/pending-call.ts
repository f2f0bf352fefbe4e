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
  /**
   * Cancels waiting for the response. A write that was already sent may still take effect: see the error's
   * `outcome`.
   */
  signal: SIGNAL,
  /**
   * Called with the header of the response, before the call resolves. If the call's result has a `header`
   * field, it is the same header.
   */
  onHeader: callback<(header: ResponseHeader) => void>(),
};
export type CallOptions = OptionsOf<typeof CALL_OPTIONS>;
/** Validates the options of calls that take only the common call options. */
export const PLAIN_CALL = new CallDeclaration("this call", CALL_OPTIONS);

/**
 * The result of one attempt of a call. The transport may reuse the `payload` buffer. So `PendingCall.settle`,
 * which receives this result, must decode or copy the payload before it returns.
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
       * True if the request was buffered while no gateway was available, and was never sent. The call is
       * retried until its timeout, as when the cluster has no leader.
       */
      readonly isHeld?: boolean | undefined;
    };

type FailedAttempt = Extract<AttemptResult, { kind: "failed" }>;

export interface PendingCallOptions<T> extends CallKind {
  /**
   * Whether the call may change data. Such a call is not retried once it may have been executed, so its
   * outcome may be unknown after a failure.
   */
  readonly writes: boolean;
  readonly timeoutMs: number;
  /**
   * Set for a call that the library makes for a lock, queue or transaction. After this many milliseconds
   * without a response, the request counts as lost and can be retried. See `stepOptions` in
   * policy/retries.ts.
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
  /**
   * Limits the concurrency of calls, and decides whether a call waits in the client while there is no leader.
   */
  readonly policy?: CallPolicy;
  /**
   * Numbers the client's writes, so that a write with an unknown outcome can't take effect after a later
   * write.
   */
  readonly sequencer?: WriteSequencer;
}

/** Error codes that come from the store itself, and so prove that a member executed the call. */
const STORE_ERROR_CODES: ReadonlySet<QuorateErrorCode> = new Set(["NOT_FOUND", "OUT_OF_RANGE"]);
/**
 * The interval at which a pending call checks whether its request counts as lost. Only calls with the option
 * `lostAfterMs` make this check.
 */
const LOST_REQUEST_CHECK_INTERVAL_MS = 250;
/**
 * The leader rejects a write as stale if the write doesn't carry the leader's current epoch, for example
 * after a leader change. Such a write is resent without a delay at most this many times. More rejections mean
 * that gateways disagree about the leader.
 */
const IMMEDIATE_RESENDS_MAX = 3;

/**
 * One call in progress. This class handles the call's deadline, its abort signal, the login that it needs,
 * and its retries.
 *
 * Reads are retried, but a write is normally sent only once. Repeating a write could apply it twice, and only
 * the caller knows whether that is harmless. A write is resent only if it certainly had no effect: if its
 * token was refused (after a new login), or if the leader rejected it as stale. A write that finds no
 * connection or no leader waits until there is one.
 */
export class PendingCall<T> {
  readonly promise: Promise<T>;
  readonly #options: PendingCallOptions<T>;
  readonly #dependencies: PendingCallDependencies;
  readonly #deadline: number;
  #deadlineTimer: Timer;
  #retryTimer: Timer | undefined;
  #attemptCount = 0;
  /**
   * The failure that made the call wait for its next attempt. The message of a timeout error includes this
   * failure.
   */
  #retryReason: FailureReport | undefined;
  /** Why and when a read was last sent again. */
  #lastRetry: { readonly why: FailureReport; readonly at: number } | undefined;
  /**
   * Why an attempt of this write could not be sent, such as a missing connection. If the retries reach the
   * deadline, the call fails with this reason.
   */
  #unsentReason: FailureReport | undefined;
  #isSent = false;
  /** The session of the last attempt. */
  #session = ANONYMOUS_SESSION;
  /** The sequence number with which this write was last sent. */
  #sequenceHeader: SequenceHeader | undefined;
  #tokenRenewalCount = 0;
  #staleResendCount = 0;
  #isDone = false;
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
    this.#deadlineTimer = clock.setTimer(options.lostAfterMs ?? options.timeoutMs, () => this.#onTimer());
    options.signal?.addEventListener("abort", this.#abort, { once: true });
    if (options.signal?.aborted === true) this.#abort();
    else if (options.timeoutMs === 0) this.expire();
    else this.#startAttempt();
  }

  get isDone(): boolean {
    return this.#isDone;
  }

  /** The failure because of which this call, or the login that it waits for, is being retried. */
  get whyRepeated(): FailureReport | undefined {
    if (this.#retryReason !== undefined) return this.#retryReason;
    // If a retry has only just started, the previous attempt's failure is still the best explanation.
    const lastRetry = this.#lastRetry;
    if (lastRetry !== undefined && this.#dependencies.clock.now() - lastRetry.at < BACK_OFF.maxMs)
      return lastRetry.why;
    const { whyRepeated: message, nameRepeated: name } = this.#dependencies.login ?? {};
    return this.#isSent || message === undefined ? undefined : { message, name };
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

  /** Records why the call is queued, so that a timeout error can give the reason. */
  markWaiting(why: string): void {
    this.#retryReason = { message: why };
  }

  /**
   * Must be called just before the request is sent. From then on, the outcome of a write is unknown until the
   * response arrives.
   */
  markSent(session: LoginSession = ANONYMOUS_SESSION, sequenceHeader?: SequenceHeader): void {
    this.#sequenceHeader = sequenceHeader;
    this.#isSent = true;
    this.#retryReason = undefined;
    this.#session = session;
  }

  /** Queues the call again, because an earlier write of its keys must finish first. */
  requeue(): void {
    this.#dependencies.policy?.attemptEnded(this, this.#options, "other");
    this.#dependencies.transmit(this as PendingCall<unknown>);
  }

  /**
   * Ends the current attempt with its result, and then resolves, rejects or retries the call. Does nothing if
   * the call has already ended.
   */
  settle(result: AttemptResult): void {
    if (this.#isDone) return;
    if (result.kind === "failed" && result.name === "stale-write") return this.#resendStaleWrite(result);
    const attemptOutcome = this.#classifyResult(result);
    this.#dependencies.policy?.attemptEnded(this, this.#options, attemptOutcome);
    if (result.kind === "failed") {
      if (attemptOutcome === "no-leader" || result.isHeld === true) {
        this.#isSent = false;
        return this.#retryLater(result);
      }
      if (result.isUnsent === true && this.#options.writes) {
        this.#isSent = false;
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

  #resendStaleWrite(failure: FailedAttempt): void {
    const { sequencer, policy } = this.#dependencies;
    sequencer?.updateEpoch(failure.details!);
    policy?.attemptEnded(this, this.#options, "stale");
    this.#isSent = false;
    this.#staleResendCount += 1;
    // Don't resend the write at its deadline, because it could then only end with an unknown outcome.
    if (this.#staleResendCount <= IMMEDIATE_RESENDS_MAX && this.remainingMs > 1) this.#startAttempt();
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

  #startAttempt(): void {
    this.#attemptCount += 1;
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
      this.#tokenRenewalCount < (login.renewalsMax ?? 1) &&
      !failure.unknownOutcome &&
      needsLogin(callError(failure.code, failure, "definite"))
    );
  }

  #renewToken(): void {
    this.#tokenRenewalCount += 1;
    this.#isSent = false; // the refused attempt had no effect
    this.#logIn(this.#dependencies.login!);
  }

  #logIn(login: RequestLogin): void {
    login.renew(this.#session).then(
      () => {
        if (!this.#isDone) this.#dependencies.transmit(this as PendingCall<unknown>);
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
      this.#deadlineTimer = clock.setTimer(Math.min(remainingMs, LOST_REQUEST_CHECK_INTERVAL_MS), () =>
        this.#onTimer(),
      );
      return;
    }
    policy?.attemptEnded(this, this.#options, isBeforeDeadline ? "other" : "overloaded");
    this.expire();
  }

  /** Fails the call, because its time is up. The error says what the call was waiting for. */
  expire(): void {
    const unsentReason = this.#unsentReason;
    if (unsentReason !== undefined)
      return this.#fail("UNAVAILABLE", unsentReason.message, this.#isSent, unsentReason);
    const retryReason = this.whyRepeated;
    const message = `context deadline exceeded${retryReason === undefined ? "" : `: ${retryReason.message}`}`;
    const name = retryReason && identifyFailure(retryReason.name, retryReason.message);
    if (this.#isSent || this.#isDone) return this.#fail("DEADLINE_EXCEEDED", message, this.#isSent, { name });
    this.#finish();
    this.#reject(unsentTimeoutError(message, name));
  }

  #retryLater(reason: FailureReport): void {
    this.#retryReason = reason;
    const delayMs = retryDelayMs(this.#attemptCount);
    this.#retryTimer = this.#dependencies.clock.setTimer(delayMs, () => {
      if (!this.#options.writes) this.#lastRetry = { why: reason, at: this.#dependencies.clock.now() };
      // Don't resend a write just before its deadline, because it could then only end with an unknown
      // outcome.
      if (!this.#options.writes || this.remainingMs > BACK_OFF.firstMs) this.#startAttempt();
    });
  }

  readonly #abort = (): void => {
    this.#dependencies.policy?.attemptEnded(this, this.#options, "aborted");
    this.#fail("CANCELLED", "context canceled", this.#isSent, { cause: this.#options.signal?.reason });
  };

  #fail(
    code: QuorateErrorCode,
    message: string,
    unknownOutcome = this.#isSent,
    { cause, name, details }: Pick<FailedAttempt, "cause" | "name" | "details"> = {},
  ): void {
    if (this.#isDone) return;
    const outcome = this.#options.writes && unknownOutcome ? "unknown" : "definite";
    // Tell the sequencer first that this write's outcome is unknown. `#finish` lets the next write of the
    // same keys go out, and that write's header must already report this one as abandoned.
    if (outcome === "unknown" && this.#sequenceHeader !== undefined)
      this.#dependencies.sequencer?.abandon(this.#sequenceHeader);
    this.#finish();
    this.#reject(callError(code, { message, name, details }, outcome, cause));
  }

  #finish(): void {
    this.#isDone = true;
    this.#deadlineTimer.cancel();
    this.#retryTimer?.cancel();
    this.#options.signal?.removeEventListener("abort", this.#abort);
    this.#dependencies.policy?.attemptEnded(this, this.#options, "other");
    this.#dependencies.finished();
  }
}
