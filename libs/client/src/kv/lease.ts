import type { Clock, Timer } from "@quorate/base";
import { QuorateError } from "../errors";
import type { CallOptions } from "../calls/pending-call";
import type { LeaseRenewal } from "../values/results";
import { JsonError, toJsonValue } from "../json";

/** The calls that a {@link Lease} makes. */
export interface LeaseCalls {
  keepAliveOnce(id: bigint, options: CallOptions): Promise<LeaseRenewal>;
  revoke(id: bigint): Promise<void>;
}

export interface LeaseFields {
  readonly id: bigint;
  readonly ttlSeconds: number;
  /** The time at which the grant was sent, on the client's clock. */
  readonly grantedAt: number;
}

/** The error that reports the loss of a lease. It is the abort reason of the lease's `lost` signal. */
export class LeaseLostError extends JsonError {
  override readonly name = "LeaseLostError";

  constructor(
    readonly id: bigint,
    reason: string,
  ) {
    super(`Lease ${BigInt.asUintN(64, id).toString(16)} is lost: ${reason}`);
  }
}

/** The maximum delay before a failed renewal is retried. */
const RENEWAL_RETRY_DELAY_MS_MAX = 500;

/**
 * A lease that is renewed every third of its TTL until it is disposed of. Disposing of the lease revokes it
 * and deletes its keys.
 *
 * The lease counts as lost when the cluster reports that it is gone, or when no renewal was acknowledged for
 * one TTL. That time counts from when the last acknowledged renewal was *sent*, so the client never notices
 * the loss later than the cluster. After a loss, stop the work that the lease protects.
 */
export class Lease implements AsyncDisposable {
  readonly id: bigint;
  /** The granted TTL, which may be longer than the requested one. */
  readonly ttlSeconds: number;
  readonly #lostController = new AbortController();
  readonly #clock: Clock;
  readonly #calls: LeaseCalls;
  /** The time until which the lease certainly exists, on the client's clock. */
  #aliveUntil: number;
  #renewalTimer: Timer | undefined;
  #expiryTimer: Timer | undefined;
  #revocation: Promise<void> | undefined;

  constructor(fields: LeaseFields, dependencies: { readonly clock: Clock; readonly calls: LeaseCalls }) {
    this.id = fields.id;
    this.ttlSeconds = fields.ttlSeconds;
    this.#clock = dependencies.clock;
    this.#calls = dependencies.calls;
    this.#aliveUntil = fields.grantedAt + this.#ttlMs;
    this.#scheduleExpiryCheck();
    this.#scheduleRenewal(fields.grantedAt + this.#renewalIntervalMs - this.#clock.now());
  }

  /** Returns the form of this lease that `JSON.stringify` writes. */
  toJSON(): unknown {
    return toJsonValue({ id: this.id, ttlSeconds: this.ttlSeconds });
  }

  /**
   * A signal that is aborted with a {@link LeaseLostError} when the lease is lost. Disposing of the lease
   * doesn't abort the signal.
   */
  get lost(): AbortSignal {
    return this.#lostController.signal;
  }

  /**
   * The milliseconds for which the lease certainly exists without another renewal. 0 after it was lost or
   * revoked.
   */
  get remainingMs(): number {
    return this.#hasEnded ? 0 : Math.max(0, this.#aliveUntil - this.#clock.now());
  }

  /**
   * Revokes the lease and deletes its keys. Idempotent, and does nothing if the lease doesn't exist any more.
   */
  revoke(): Promise<void> {
    this.#cancelTimers();
    this.#revocation ??= this.#calls.revoke(this.id).catch((error: unknown) => {
      if (!(error instanceof QuorateError && error.code === "NOT_FOUND")) throw error;
    });
    return this.#revocation;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.revoke();
  }

  get #ttlMs(): number {
    return this.ttlSeconds * 1000;
  }

  get #renewalIntervalMs(): number {
    return this.#ttlMs / 3;
  }

  get #hasEnded(): boolean {
    return this.#revocation !== undefined || this.#lostController.signal.aborted;
  }

  #scheduleRenewal(delayMs: number): void {
    this.#renewalTimer = this.#clock.setTimer(Math.max(0, delayMs), () => void this.#renew());
  }

  async #renew(): Promise<void> {
    const sentAt = this.#clock.now();
    let renewal: LeaseRenewal | undefined;
    try {
      // A short timeout, because a message may be lost and a renewal is safe to repeat.
      renewal = await this.#calls.keepAliveOnce(this.id, { timeoutMs: this.#renewalIntervalMs });
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      if (error.code === "CANCELLED") return this.#markLost("the client was closed");
    }
    if (this.#hasEnded) return;
    if (renewal === undefined)
      return this.#scheduleRenewal(Math.min(RENEWAL_RETRY_DELAY_MS_MAX, this.#renewalIntervalMs / 3));
    if (renewal.ttlSeconds === 0) return this.#markLost("it has expired or was revoked");
    this.#aliveUntil = Math.max(this.#aliveUntil, sentAt + renewal.ttlSeconds * 1000);
    this.#scheduleRenewal(sentAt + this.#renewalIntervalMs - this.#clock.now());
  }

  #scheduleExpiryCheck(): void {
    this.#expiryTimer = this.#clock.setTimer(this.#aliveUntil - this.#clock.now(), () => {
      if (this.#clock.now() >= this.#aliveUntil) this.#markLost("no renewal was acknowledged in time");
      else this.#scheduleExpiryCheck();
    });
  }

  #markLost(reason: string): void {
    if (this.#hasEnded) return;
    this.#lostController.abort(new LeaseLostError(this.id, reason));
    this.#cancelTimers();
  }

  #cancelTimers(): void {
    this.#renewalTimer?.cancel();
    this.#expiryTimer?.cancel();
  }
}
