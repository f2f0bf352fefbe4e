import type { Clock } from "@quorate/base";
import { invalidArgument, QuorateError } from "../errors";
import type { CallOptions } from "../calls/pending-call";
import type { LeaseGrant } from "../values/results";
import { isRefusal } from "../calls/refusals";
import { untilAborted, withDeadline } from "../calls/abort";
import { BOOLEAN, SECONDS, type OptionsOf } from "../calls/options";

export const TTL_OPTIONS = {
  /**
   * Deletes the key after this many seconds, unless the key is written again. The key may live longer by a
   * tenth of this time, rounded up to whole seconds and at most a minute. The library provides the lease, so
   * `lease` must not be given.
   */
  ttlSeconds: SECONDS,
  /**
   * If true, a key that already has a TTL or a lease keeps it, and so expires at its original time.
   * `ttlSeconds` or `lease` then applies only if the key has neither. The default is true for `update`, and
   * in `transact` for a key that the transaction has read. But if `ttlSeconds` or `lease` is given, the
   * default is false.
   */
  keepTtl: BOOLEAN,
};
export type TimeToLiveOptions = OptionsOf<typeof TTL_OPTIONS>;

type LeaseOption = { readonly lease?: bigint | undefined };
type WriteOptions = { readonly ttlSeconds: number } & LeaseOption & CallOptions;

/**
 * Rejects a lease that was given together with a TTL.
 *
 * @throws {QuorateError} INVALID_ARGUMENT
 */
export function rejectLeaseWithTtl(lease: bigint | undefined): void {
  // A key-value without a lease has the lease 0.
  if ((lease ?? 0n) !== 0n) throw invalidArgument("Give either lease or ttlSeconds, not both");
}

/** Returns whether a read-modify-write (`update` or `transact`) keeps the key's existing TTL. */
export function keepsTtl({ keepTtl, ttlSeconds, lease }: TimeToLiveOptions & LeaseOption): boolean {
  return keepTtl ?? (ttlSeconds === undefined && lease === undefined);
}

/**
 * Keys that are written with `ttlSeconds` share leases. The ids of these leases are recognized by their upper
 * 32 bits, which are "QTTL" in ASCII. A random id from the cluster has the same bits with a chance of one in
 * two billion.
 */
const SHARED_LEASE_ID_PREFIX = 0x5154_544cn;

/**
 * Rejects the renewal or revocation of a lease that keys with `ttlSeconds` share, because the call would also
 * change when the other keys expire.
 *
 * @throws {QuorateError} INVALID_ARGUMENT
 */
export function rejectSharedLease(id: bigint, verb: "renew" | "revoke"): void {
  if (id >> 32n !== SHARED_LEASE_ID_PREFIX) return;
  const advice = verb === "renew" ? "Write the key again, as touch(key, ttlSeconds) does" : "Delete the key";
  throw invalidArgument(
    `Cannot ${verb} the lease ${id.toString(16)}: keys that were written with ttlSeconds share it. ${advice}, or give it a lease of its own`,
  );
}

/**
 * Returns whether a put may have failed because of the lease that it shares with other keys. NOT_FOUND: the
 * lease was revoked, or expired while this process was suspended. Permission denied: the lease is attached to
 * another key, which the user may no longer write.
 */
export function mayBeDueToLease(error: unknown): boolean {
  return (
    (error instanceof QuorateError && error.code === "NOT_FOUND") || isRefusal(error, "permission-denied")
  );
}

interface SharedLease {
  readonly id: Promise<bigint>;
  /** The latest time at which a key can be attached to this lease and still live for its whole TTL. */
  readonly joinUntil: number;
  keyCount: number;
}

/**
 * The maximum number of keys per shared lease. The number is limited because the cluster deletes all keys of
 * a lease at once.
 */
const LEASE_KEYS_MAX = 1000;
/** The longest time for which new keys are attached to the same shared lease. */
const ATTACH_WINDOW_SECONDS_MAX = 60;

/**
 * Provides leases for keys with a time to live. Keys with the same TTL that are written shortly after each
 * other share a lease, as in Kubernetes. So a busy client needs only a few leases, and not one for each
 * write.
 *
 * Nobody renews these leases. So each lease expires by itself, even if the client dies, the write fails, or
 * the keys are deleted.
 */
export class ExpiringLeases {
  /** For each TTL in seconds, the lease to which new keys are attached. */
  readonly #currentLeaseByTtl = new Map<number, SharedLease>();

  constructor(
    private readonly grant: (ttlSeconds: number, id: bigint) => Promise<LeaseGrant>,
    private readonly randomId: () => bigint,
    private readonly clock: Clock,
    /** The default timeout of a write, in milliseconds. */
    private readonly timeoutMs: number,
  ) {}

  /**
   * Calls `write` with a lease that lives for at least `ttlSeconds`. The timeout covers both the lease grant
   * and the write.
   *
   * @throws {QuorateError} The error of `write`. If there is no lease, nothing was written, and the outcome
   *   is definite.
   */
  async write<T>(
    { ttlSeconds, lease, ...options }: WriteOptions,
    write: (options: { readonly lease: bigint } & CallOptions) => Promise<T>,
  ): Promise<T> {
    rejectLeaseWithTtl(lease);
    const { timeoutMs = this.timeoutMs, signal } = options;
    return withDeadline({ timeoutMs, signal }, { clock: this.clock }, async (deadlineSignal) => {
      const attempt = async (): Promise<T> => {
        const id = await untilAborted(this.leaseFor(ttlSeconds), deadlineSignal);
        return write({ ...options, signal: deadlineSignal, timeoutMs, lease: id });
      };
      try {
        return await attempt();
      } catch (error) {
        if (!mayBeDueToLease(error)) throw error;
        // The write was refused, so it is safe to repeat.
        this.forget(ttlSeconds);
        return attempt();
      }
    });
  }

  /**
   * Drops the shared lease for this TTL, so that the next write gets a new one. Called when the cluster has
   * refused a write with that lease.
   */
  forget(ttlSeconds: number): void {
    this.#currentLeaseByTtl.delete(Math.ceil(ttlSeconds));
  }

  /** Returns a lease for one key that is written now. */
  leaseFor(exactTtlSeconds: number): Promise<bigint> {
    const ttlSeconds = Math.ceil(exactTtlSeconds);
    const currentLease = this.#currentLeaseByTtl.get(ttlSeconds);
    if (
      currentLease !== undefined &&
      this.clock.now() <= currentLease.joinUntil &&
      currentLease.keyCount < LEASE_KEYS_MAX
    ) {
      currentLease.keyCount += 1;
      return currentLease.id;
    }
    const attachWindowSeconds = Math.min(ATTACH_WINDOW_SECONDS_MAX, Math.ceil(ttlSeconds / 10));
    const id = this.#grantSharedLease(ttlSeconds + attachWindowSeconds).then(
      (granted) => granted.id,
      (error: unknown) => {
        if (this.#currentLeaseByTtl.get(ttlSeconds)?.id === id) this.#currentLeaseByTtl.delete(ttlSeconds);
        // Even if the lease was granted, no key was written. So the caller's outcome is definite.
        if (!(error instanceof QuorateError)) throw error;
        throw new QuorateError(error.code, error.message, "definite", {
          cause: error,
          failure: error.failure,
        });
      },
    );
    this.#currentLeaseByTtl.set(ttlSeconds, {
      id,
      joinUntil: this.clock.now() + attachWindowSeconds * 1000,
      keyCount: 1,
    });
    return id;
  }

  async #grantSharedLease(ttlSeconds: number): Promise<LeaseGrant> {
    const grant = (): Promise<LeaseGrant> =>
      this.grant(ttlSeconds, (SHARED_LEASE_ID_PREFIX << 32n) | BigInt.asUintN(32, this.randomId()));
    try {
      return await grant();
    } catch (error) {
      if (isRefusal(error, "lease-exists")) return grant();
      throw error;
    }
  }
}
