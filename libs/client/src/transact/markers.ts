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
 * the marker shows whether the transaction took effect. Only one transaction uses a marker at a time.
 */
export interface Marker {
  readonly key: string;
  /**
   * The prefix of the marker's key. Reservations (keys that make competing transactions wait) are stored
   * under the same prefix.
   */
  readonly prefix: string;
  readonly lease: bigint;
  /** A revision at which the marker didn't exist yet. */
  readonly since: number;
  /** The revision of the marker's last change, or 0 if the marker doesn't exist yet. */
  revision: number;
}

/**
 * The fallback key prefix of commit markers. It is used if the client has no user, or if the user may not
 * write under its own prefix.
 */
export const SHARED_PREFIX = "quorate/transactions/";
/**
 * The TTL of the lease of commit markers. A lease with markers is never renewed, so the markers are deleted
 * after this time.
 */
const MARKER_TTL_SECONDS = 60;
/**
 * The minimum lifetime that a commit marker must have left when a transaction gets it. Finding the outcome of
 * a transaction takes less than this time.
 */
const REMAINING_LIFETIME_MS_MIN = 40_000;
/**
 * How long a lease grant is retried. The time is limited, so that a call fails if the cluster can't be
 * reached at all.
 */
const GRANT_RETRY_MS = 10_000;
/**
 * How long after `keepReady` an idle client keeps a lease ready for its next commit marker. After that time,
 * the idle client sends no more requests.
 */
const KEEP_READY_MS = 600_000;
/** A lease that is kept ready is refreshed this long before it would be too old to use. */
const REFRESH_AHEAD_MS = 2000;

interface MarkerLease {
  readonly id: bigint;
  /**
   * When the lease expires, on the client's clock. This time is never later than the expiry in the cluster.
   */
  endsAt: number;
  /** The commit markers of this lease that no transaction is using. */
  readonly free: Marker[];
  /** The number of markers created with this lease. It also numbers their keys. */
  markerCount: number;
  /** The newest revision that the store is known to have reached. */
  revision: number;
}

interface MarkerClient {
  grantLease(ttlSeconds: number, options?: CallOptions): Promise<LeaseGrant>;
  keepAliveOnce(id: bigint, options?: CallOptions): Promise<LeaseRenewal>;
  txn(): TransactionBuilder<CallOptions, TransactionResult>;
}

/**
 * The pool of a client's commit markers: the keys that show whether a transaction took effect if its response
 * is lost. The pool grows to the peak number of concurrent transactions.
 */
export class Markers {
  #lease: MarkerLease | undefined;
  #pendingGrant: Promise<void> | undefined;
  /** Whether markers use `SHARED_PREFIX`. `undefined` until the user's own prefix has been tried. */
  #usesSharedPrefix: boolean | undefined;
  #keepReadyUntil = 0;
  /** Set while the lease is kept ready. */
  #refreshTimer: Timer | undefined;
  #isClosed = false;

  constructor(
    private readonly client: () => MarkerClient,
    private readonly clock: Clock,
    /** Returns the name of the logged-in user, or `undefined` if there is none. */
    private readonly user: () => string | undefined,
    /** Runs a task outside the trace of the call that caused the task. */
    private readonly inBackground: (task: () => Promise<void>) => Promise<void> = (task) => task(),
  ) {}

  /**
   * A revision that the store had at most 20 s ago. It is recorded with the markers' lease, which is used
   * only for the first 20 s of its TTL. `undefined` if there is no usable lease.
   */
  get recentRevision(): number | undefined {
    return this.#leaseUsableForMs < 0 ? undefined : this.#lease!.revision;
  }

  /**
   * Keeps a lease ready, so that the next transaction need not wait for a grant, even after an idle period.
   */
  keepReady(): void {
    this.#keepReadyUntil = this.clock.now() + KEEP_READY_MS;
    if (this.#refreshTimer === undefined) this.#scheduleRefresh();
  }

  close(): void {
    this.#isClosed = true;
    this.#refreshTimer?.cancel();
  }

  /**
   * The key prefixes under which the user may be allowed to write commit markers. The user's own prefix comes
   * first.
   */
  get prefixes(): readonly [string, ...string[]] {
    const user = this.user();
    return user === undefined
      ? [SHARED_PREFIX]
      : [`quorate/users/${encodeURIComponent(user)}/`, SHARED_PREFIX];
  }

  /** Selects the key prefix of future commit markers. `prefix` must be one of `prefixes`. */
  moveTo(prefix: string): void {
    this.#usesSharedPrefix = prefix === SHARED_PREFIX;
  }

  /**
   * Returns whether the user may read and write keys under `prefix`. The check sends a transaction with a
   * put. That put never runs, because the transaction's condition is always false.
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

  /**
   * Takes a commit marker from the pool, or creates a new marker.
   *
   * @throws {QuorateError} The cluster grants no lease, or the signal was aborted.
   */
  async take(signal?: AbortSignal): Promise<Marker> {
    while (this.#leaseUsableForMs < 0) await untilAborted(this.#startOrJoinGrant(), signal);
    const lease = this.#lease!;
    const prefix = this.#usesSharedPrefix === true ? SHARED_PREFIX : this.prefixes[0];
    const marker = lease.free.pop();
    if (marker?.prefix === prefix) return marker;
    lease.markerCount += 1;
    const leaseIdHex = BigInt.asUintN(64, lease.id).toString(16);
    return {
      key: `${prefix}${leaseIdHex}/${lease.markerCount}`,
      prefix,
      lease: lease.id,
      since: lease.revision,
      revision: 0,
    };
  }

  /**
   * Returns a commit marker to the pool. The marker's revision must be known. A marker that isn't returned is
   * never used again.
   */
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
  get #leaseUsableForMs(): number {
    return (this.#lease?.endsAt ?? -Infinity) - this.clock.now() - REMAINING_LIFETIME_MS_MIN;
  }

  #scheduleRefresh(): void {
    if (this.#isClosed) return;
    const stopRefreshing = (): void => void (this.#refreshTimer = undefined);
    this.#refreshTimer = this.clock.setTimer(Math.max(0, this.#leaseUsableForMs - REFRESH_AHEAD_MS), () => {
      if (this.clock.now() > this.#keepReadyUntil) return stopRefreshing();
      // After a failure, the next transaction asks for a lease itself.
      this.inBackground(() => this.#refreshLease()).then(() => this.#scheduleRefresh(), stopRefreshing);
    });
  }

  /**
   * Refreshes the lease that is kept ready. A lease without markers is renewed instead of replaced, because a
   * renewal writes nothing to the Raft log.
   */
  async #refreshLease(): Promise<void> {
    const lease = this.#lease;
    const sentAt = this.clock.now();
    if (this.#leaseUsableForMs > REFRESH_AHEAD_MS) return;
    if (lease?.markerCount === 0) {
      const onHeader = ({ revision }: { readonly revision: number }): void =>
        void (lease.revision = revision);
      const { ttlSeconds } = await this.client().keepAliveOnce(lease.id, { onHeader });
      lease.endsAt = sentAt + ttlSeconds * 1000;
      if (ttlSeconds > 0) return;
    }
    await this.#startOrJoinGrant();
  }

  #startOrJoinGrant(): Promise<void> {
    return (this.#pendingGrant ??= this.#grant().finally(() => (this.#pendingGrant = undefined)));
  }

  async #grant(): Promise<void> {
    const grant = async (attemptNumber: number): Promise<void> => {
      const sentAt = this.clock.now();
      // The grant is safe to repeat: a lease whose response was lost has no keys and expires.
      let revision = 0;
      const { id, ttlSeconds } = await this.client().grantLease(MARKER_TTL_SECONDS, {
        ...stepOptions(attemptNumber),
        onHeader: (header) => (revision = header.revision),
      });
      // Test the permission for the user's own prefix now. Otherwise a transaction would be the first to use
      // the prefix. If the cluster denied that transaction and the response were lost, its outcome couldn't
      // be found.
      const [userPrefix] = this.prefixes;
      if (userPrefix !== SHARED_PREFIX)
        this.#usesSharedPrefix ??= !(await this.mayUse(userPrefix, stepOptions(attemptNumber)));
      this.#lease = { id, endsAt: sentAt + ttlSeconds * 1000, free: [], markerCount: 0, revision };
    };
    await retryWithBackoff(grant, { clock: this.clock, retryForMs: GRANT_RETRY_MS });
  }
}

export function isPermissionDenied(error: unknown): error is AccessError {
  return error instanceof AccessError && error.reason === "permission-denied";
}
