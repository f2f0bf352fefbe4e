import type { Clock } from "@quorate/base";
import { invalidArgument, QuorateError } from "../errors";
import type { CallOptions } from "../calls/pending-call";
import type { LeaseGrant } from "../values/results";
import { isRefusal } from "../calls/refusals";
import { untilAborted, withDeadline } from "../calls/abort";
import { BOOLEAN, SECONDS, type OptionsOf } from "../calls/options";

export const TTL_OPTIONS = {
  /**
   * Deletes the key after this time, unless it is written again. It may live a tenth longer, rounded up to
   * whole seconds, but at most a minute longer. This needs no lease, so `lease` must not be given.
   */
  ttlSeconds: SECONDS,
  /**
   * A key that has a TTL or a lease keeps it, and so expires when it would have. `ttlSeconds` or `lease` is
   * then for a key without one. Default: true for `update`, and for a key that the function of `transact` has
   * read, unless `ttlSeconds` or `lease` is given.
   */
  keepTtl: BOOLEAN,
};
export type TimeToLiveOptions = OptionsOf<typeof TTL_OPTIONS>;

type LeaseOption = { readonly lease?: bigint | undefined };
type WriteOptions = { readonly ttlSeconds: number } & LeaseOption & CallOptions;

/** @throws {QuorateError} INVALID_ARGUMENT: a key with a TTL is to have a lease too. */
export function rejectLeaseWithTtl(lease: bigint | undefined): void {
  // A key-value without a lease has the lease 0.
  if ((lease ?? 0n) !== 0n) throw invalidArgument("Give either lease or ttlSeconds, not both");
}

/** Whether a write that has read the key keeps its TTL. */
export function keepsTtl({ keepTtl, ttlSeconds, lease }: TimeToLiveOptions & LeaseOption): boolean {
  return keepTtl ?? (ttlSeconds === undefined && lease === undefined);
}

/**
 * The upper 32 bits of the id of a shared lease: "QTTL" in ASCII. One in two billion random ids from the
 * cluster has them too.
 */
const SHARED_LEASE_ID_PREFIX = 0x5154_544cn;

/**
 * @throws {QuorateError} INVALID_ARGUMENT: the call would also change when other keys with the same TTL
 *   expire.
 */
export function rejectSharedLease(id: bigint, verb: "renew" | "revoke"): void {
  if (id >> 32n !== SHARED_LEASE_ID_PREFIX) return;
  const advice = verb === "renew" ? "Write the key again, as touch(key, ttlSeconds) does" : "Delete the key";
  throw invalidArgument(
    `Cannot ${verb} the lease ${id.toString(16)}: keys that were written with ttlSeconds share it. ${advice}, or give it a lease of its own`,
  );
}

/**
 * Returns whether a put may have failed because of its shared lease. The lease may be gone, because it was
 * revoked or this process was suspended. Or it has a key that the user may no longer write.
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
 * The most keys per shared lease. The cluster deletes all keys of a lease at once, so there must not be too
 * many.
 */
const LEASE_KEYS_MAX = 1000;
const JOIN_SECONDS_MAX = 60;

/**
 * Leases for keys with a time to live. Keys with the same TTL that are written shortly after each other share
 * one, as in Kubernetes, so a busy client needs a few leases instead of one for each write.
 *
 * Nobody renews these leases. So each one ends by itself, also if the client dies, the write fails, or its
 * keys are deleted.
 */
export class ExpiringLeases {
  /** The lease that new keys join, by its TTL. */
  readonly #current = new Map<number, SharedLease>();

  constructor(
    private readonly grant: (ttlSeconds: number, id: bigint) => Promise<LeaseGrant>,
    private readonly randomId: () => bigint,
    private readonly clock: Clock,
    private readonly timeoutMs: number,
  ) {}

  /**
   * Calls `write` with a lease that lives for at least `ttlSeconds`. The timeout covers both.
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

  /** Called when the cluster doesn't know the lease for this TTL. */
  forget(ttlSeconds: number): void {
    this.#current.delete(Math.ceil(ttlSeconds));
  }

  /** Returns a lease for one key that is written now. */
  leaseFor(seconds: number): Promise<bigint> {
    const ttlSeconds = Math.ceil(seconds);
    const current = this.#current.get(ttlSeconds);
    if (current !== undefined && this.clock.now() <= current.joinUntil && current.keyCount < LEASE_KEYS_MAX) {
      current.keyCount += 1;
      return current.id;
    }
    const joinSeconds = Math.min(JOIN_SECONDS_MAX, Math.ceil(ttlSeconds / 10));
    const id = this.#grantSharedLease(ttlSeconds + joinSeconds).then(
      (granted) => granted.id,
      (error: unknown) => {
        if (this.#current.get(ttlSeconds)?.id === id) this.#current.delete(ttlSeconds);
        // A lease without keys changes nothing for the caller.
        if (!(error instanceof QuorateError)) throw error;
        throw new QuorateError(error.code, error.message, "definite", {
          cause: error,
          failure: error.failure,
        });
      },
    );
    this.#current.set(ttlSeconds, { id, joinUntil: this.clock.now() + joinSeconds * 1000, keyCount: 1 });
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
