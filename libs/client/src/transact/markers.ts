import type { Clock, Timer } from "@quorate/base";
import { AccessError } from "../calls/access-error";
import type { CallOptions } from "../calls/pending-call";
import { retryWithBackoff } from "../calls/retry-with-backoff";
import { compare, operation, type TransactionBuilder } from "../kv/transaction";
import { stepOptions } from "../policy/retries";
import type { LeaseGrant, LeaseRenewal, TransactionResult } from "../values/results";
import { untilAborted } from "../calls/abort";

/**
 * A commit marker: a key that a transaction writes together with the caller's keys. If the response is lost,
 * it shows whether the transaction took effect. One transaction at a time uses it.
 */
export interface Marker {
  readonly key: string;
  /** The beginning of the key. Reservations are kept there too. */
  readonly prefix: string;
  readonly lease: bigint;
  /** A revision at which the marker didn't exist yet. */
  readonly since: number;
  /** The revision of its last change. 0: it doesn't exist yet. */
  revision: number;
}

/**
 * The marker prefix of clients without a user, and of users who have no permission for a prefix of their own.
 */
export const SHARED_PREFIX = "quorate/transactions/";
/** Markers are deleted after this time. Their lease is never renewed. */
const TTL_SECONDS = 60;
/**
 * The least lifetime that a marker must have left when a transaction gets it. Finding the transaction's
 * outcome takes less.
 */
const LIFETIME_MS_MIN = 40_000;
/** The longest wait for a lease, so that a call fails if the cluster can't be reached at all. */
const GRANT_RETRY_MS = 10_000;
/**
 * How long after `keepReady` an idle client keeps a lease ready for its next marker. After that, it sends no
 * more requests.
 */
const KEEP_READY_MS = 600_000;
/** A lease that is kept ready is refreshed this long before it would be too old to use. */
const REFRESH_AHEAD_MS = 2000;

interface MarkerLease {
  readonly id: bigint;
  /** When the lease expires, on the client's clock. It is never later than the expiry in the cluster. */
  endsAt: number;
  /** Markers that no transaction uses. */
  readonly free: Marker[];
  markerCount: number;
  /** The newest revision that the store is known to have reached. */
  revision: number;
}

interface MarkerClient {
  grantLease(ttlSeconds: number, options?: CallOptions): Promise<LeaseGrant>;
  keepAliveOnce(id: bigint, options?: CallOptions): Promise<LeaseRenewal>;
  txn(): TransactionBuilder<CallOptions, TransactionResult>;
}

/** The pool of a client's commit markers. It holds as many as the client has had concurrent transactions. */
export class Markers {
  #lease: MarkerLease | undefined;
  #granting: Promise<void> | undefined;
  /** Whether markers use `SHARED_PREFIX`. `undefined` until the user's own prefix has been tried. */
  #usesSharedPrefix: boolean | undefined;
  #readyUntil = 0;
  /** Set while the lease is kept ready. */
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(
    private readonly client: () => MarkerClient,
    private readonly clock: Clock,
    private readonly user: () => string | undefined,
    /** Keeps a task out of the trace of the call that has caused it. */
    private readonly inBackground: (task: () => Promise<void>) => Promise<void> = (task) => task(),
  ) {}

  /**
   * A revision that the store had at most 20 s ago. `undefined` if the next transaction has to wait for a
   * lease.
   */
  get recentRevision(): number | undefined {
    return this.#usableMs < 0 ? undefined : this.#lease!.revision;
  }

  /**
   * Keeps a lease ready, so that the next transaction need not wait for a grant, even after an idle period.
   */
  keepReady(): void {
    this.#readyUntil = this.clock.now() + KEEP_READY_MS;
    if (this.#timer === undefined) this.#scheduleRefresh();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  /** The prefixes that the user may have a right to. The user's own comes first. */
  get prefixes(): readonly [string, ...string[]] {
    const user = this.user();
    return user === undefined
      ? [SHARED_PREFIX]
      : [`quorate/users/${encodeURIComponent(user)}/`, SHARED_PREFIX];
  }

  /** Makes the next markers begin with one of `prefixes`. */
  moveTo(prefix: string): void {
    this.#usesSharedPrefix = prefix === SHARED_PREFIX;
  }

  /**
   * Whether the user may read and write keys below `prefix`. Nothing is written, because no key has the
   * revision that is compared.
   */
  async mayUse(prefix: string, options: CallOptions): Promise<boolean> {
    const key = `${prefix}0/0`;
    const probe = this.client()
      .txn()
      .if(compare.modRevision(key, "=", Number.MAX_SAFE_INTEGER))
      .then(operation.put(key, ""))
      .commit(options);
    return probe.then(
      () => true,
      (error: unknown) => (isPermissionDenied(error) ? false : Promise.reject(error as Error)),
    );
  }

  /** @throws {QuorateError} The cluster grants no lease, or the signal was aborted. */
  async take(signal?: AbortSignal): Promise<Marker> {
    while (this.#usableMs < 0) await untilAborted(this.#grantOnce(), signal);
    const lease = this.#lease!;
    const prefix = this.#usesSharedPrefix === true ? SHARED_PREFIX : this.prefixes[0];
    const marker = lease.free.pop();
    if (marker?.prefix === prefix) return marker;
    lease.markerCount += 1;
    const name = BigInt.asUintN(64, lease.id).toString(16);
    return {
      key: `${prefix}${name}/${lease.markerCount}`,
      prefix,
      lease: lease.id,
      since: lease.revision,
      revision: 0,
    };
  }

  /** Takes back a marker whose revision is known. One that isn't given back is never used again. */
  giveBack(marker: Marker): void {
    if (this.#lease?.id !== marker.lease) return;
    this.#lease.free.push(marker);
    this.#lease.revision = Math.max(this.#lease.revision, marker.revision);
  }

  /** Called when somebody deleted a marker or revoked its lease. */
  deleted(marker: Marker): void {
    if (this.#lease?.id === marker.lease) this.#lease = undefined;
  }

  /** The milliseconds for which new transactions may still use the lease. */
  get #usableMs(): number {
    return (this.#lease?.endsAt ?? -Infinity) - this.clock.now() - LIFETIME_MS_MIN;
  }

  #scheduleRefresh(): void {
    if (this.#isClosed) return;
    const stop = (): void => void (this.#timer = undefined);
    this.#timer = this.clock.setTimer(Math.max(0, this.#usableMs - REFRESH_AHEAD_MS), () => {
      if (this.clock.now() > this.#readyUntil) return stop();
      // After a failure, the next transaction asks for a lease itself.
      this.inBackground(() => this.#refreshLease()).then(() => this.#scheduleRefresh(), stop);
    });
  }

  /**
   * Refreshes the lease that is kept ready. One without markers is renewed and not replaced, because a
   * renewal writes nothing to the Raft log.
   */
  async #refreshLease(): Promise<void> {
    const lease = this.#lease;
    const sentAt = this.clock.now();
    if (this.#usableMs > REFRESH_AHEAD_MS) return;
    if (lease?.markerCount === 0) {
      const onHeader = ({ revision }: { readonly revision: number }): void =>
        void (lease.revision = revision);
      const { ttlSeconds } = await this.client().keepAliveOnce(lease.id, { onHeader });
      lease.endsAt = sentAt + ttlSeconds * 1000;
      if (ttlSeconds > 0) return;
    }
    await this.#grantOnce();
  }

  #grantOnce(): Promise<void> {
    return (this.#granting ??= this.#grant().finally(() => (this.#granting = undefined)));
  }

  async #grant(): Promise<void> {
    const grant = async (attempts: number): Promise<void> => {
      const sentAt = this.clock.now();
      // It is safe to repeat: a lease whose response was lost has no keys and expires.
      let revision = 0;
      const { id, ttlSeconds } = await this.client().grantLease(TTL_SECONDS, {
        ...stepOptions(attempts),
        onHeader: (header) => (revision = header.revision),
      });
      // Test the permission for the user's own prefix now. If a transaction were the first to try and its
      // rejection were lost, nothing could tell its outcome.
      const [userPrefix] = this.prefixes;
      if (userPrefix !== SHARED_PREFIX)
        this.#usesSharedPrefix ??= !(await this.mayUse(userPrefix, stepOptions(attempts)));
      this.#lease = { id, endsAt: sentAt + ttlSeconds * 1000, free: [], markerCount: 0, revision };
    };
    await retryWithBackoff(grant, { clock: this.clock, retryForMs: GRANT_RETRY_MS });
  }
}

export function isPermissionDenied(error: unknown): error is AccessError {
  return error instanceof AccessError && error.reason === "permission-denied";
}
