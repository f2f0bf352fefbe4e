import type { Clock } from "@quorate/base";
import { invalidArgument, QuorateError } from "../errors";
import type { CallOptions } from "../calls/pending-call";
import type { LeaseGrant } from "../values/results";
import { untilAborted, withDeadline } from "../calls/abort";

export interface TimeToLiveOptions {
  /**
   * Deletes the key after this time, unless it is written again. It may live a tenth longer, rounded up to whole seconds, but at most a minute longer.
   * This needs no lease, so `lease` must not be given.
   */
  readonly ttlSeconds?: number | undefined;
  /** A key that has a TTL or a lease keeps it, and so expires when it would have. `ttlSeconds` or `lease` is then for a key without one. Default: false. */
  readonly keepTtl?: boolean | undefined;
}

type WriteOptions = { readonly ttlSeconds: number; readonly lease?: bigint | undefined } & CallOptions;

/** @throws {QuorateError} INVALID_ARGUMENT: no key can have this TTL, or the key is to have a lease too. */
export function checkTtl(ttlSeconds: number, lease: bigint | undefined): void {
  if (lease !== undefined) throw invalidArgument("Give either lease or ttlSeconds, not both");
  if (!(ttlSeconds > 0 && ttlSeconds < Infinity))
    throw invalidArgument(`ttlSeconds must be above 0, not ${ttlSeconds}. Leave it out for a key that stays`);
}

interface SharedLease {
  readonly id: Promise<bigint>;
  /** The last time at which a key may join, so that it lives for its whole TTL. */
  readonly joinUntil: number;
  keys: number;
}

/** The cluster deletes the keys of a lease at once, so there shouldn't be too many. */
const LEASE_KEYS_MAX = 1000;
const JOIN_SECONDS_MAX = 60;

/**
 * Leases for keys with a time to live. Keys with the same TTL that are written shortly after each other share one, as in
 * Kubernetes, so a busy client needs a few leases instead of one for each write.
 *
 * Nobody renews these leases. So each one ends by itself, also if the client dies, the write fails, or its keys are deleted.
 */
export class ExpiringLeases {
  /** The lease that new keys join, by its TTL. */
  readonly #current = new Map<number, SharedLease>();

  constructor(
    private readonly grant: (ttlSeconds: number) => Promise<LeaseGrant>,
    private readonly clock: Clock,
    private readonly timeoutMs: number,
  ) {}

  /**
   * Calls `write` with a lease that lives for at least `ttlSeconds`. The timeout covers both.
   *
   * @throws {QuorateError} The error of `write`. If there is no lease, nothing was written, and the outcome is definite.
   */
  async write<T>(
    { ttlSeconds, lease, ...options }: WriteOptions,
    write: (options: { readonly lease: bigint } & CallOptions) => Promise<T>,
  ): Promise<T> {
    checkTtl(ttlSeconds, lease);
    const { timeoutMs = this.timeoutMs, signal } = options;
    return withDeadline({ timeoutMs, signal }, { clock: this.clock }, async (ended) => {
      const attempt = async (): Promise<T> => {
        const id = await untilAborted(this.leaseFor(ttlSeconds), ended);
        return write({ ...options, signal: ended, timeoutMs, lease: id });
      };
      try {
        return await attempt();
      } catch (error) {
        if (!(error instanceof QuorateError && error.code === "NOT_FOUND")) throw error;
        // Somebody revoked the lease, or this process was frozen. The write was refused, so it is safe to repeat.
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
    if (current !== undefined && this.clock.now() <= current.joinUntil && current.keys < LEASE_KEYS_MAX) {
      current.keys += 1;
      return current.id;
    }
    const joinSeconds = Math.min(JOIN_SECONDS_MAX, Math.ceil(ttlSeconds / 10));
    const id = this.grant(ttlSeconds + joinSeconds).then(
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
    this.#current.set(ttlSeconds, { id, joinUntil: this.clock.now() + joinSeconds * 1000, keys: 1 });
    return id;
  }
}
