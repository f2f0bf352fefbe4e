import type { Clock, Timer } from "@quorate/base";
import { AccessError } from "../calls/access-error";
import type { CallOptions } from "../calls/pending-call";
import { repeat } from "../calls/repeat";
import { compare, operation, type TransactionBuilder } from "../kv/transaction";
import { step } from "../policy/retries";
import type { LeaseGrant, LeaseRenewal, TransactionResult } from "../values/results";
import { untilAborted } from "../calls/abort";

/**
 * A key that a transaction changes together with the caller's keys. If the response is lost, it tells whether the transaction
 * took effect. One transaction at a time uses it.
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

/** The markers of clients without a user, and of users who have no right to a prefix of their own. */
export const SHARED_PREFIX = "quorate/transactions/";
/** Markers are deleted after this time. Their lease is never renewed. */
const TTL_SECONDS = 60;
/** For so long a marker must exist when a transaction gets it. The transaction is decided in less. */
const NEEDED_MS = 40_000;
/** The longest wait for a lease, so that a call fails if the cluster can't be reached at all. */
const GRANT_MS = 10_000;
/** For so long after `keepReady` an idle client has a lease for its next marker. Later it costs nothing again. */
const READY_MS = 600_000;
/** The lease is replaced so long before it would be too old. */
const AHEAD_MS = 2000;

interface MarkerLease {
  readonly id: bigint;
  /** On the client's clock, and never later than in the cluster. */
  endsAt: number;
  /** Markers that no transaction uses. */
  readonly free: Marker[];
  made: number;
  /** The newest revision that is known to have passed. */
  revision: number;
}

interface MarkerClient {
  grantLease(ttlSeconds: number, options?: CallOptions): Promise<LeaseGrant>;
  keepAliveOnce(id: bigint, options?: CallOptions): Promise<LeaseRenewal>;
  txn(): TransactionBuilder<CallOptions, TransactionResult>;
}

/** The markers of a client. There are as many as it has had transactions at once. */
export class Markers {
  #lease: MarkerLease | undefined;
  #granting: Promise<void> | undefined;
  /** `undefined`: the user's own prefix has not been tried yet. */
  #isSharing: boolean | undefined;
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

  /** A revision that the store had at most 20 s ago. `undefined` if the next transaction has to wait for a lease. */
  get recentRevision(): number | undefined {
    return this.#spareMs < 0 ? undefined : this.#lease!.revision;
  }

  /** Spares the next transaction the grant of a lease, also after a pause. */
  keepReady(): void {
    this.#readyUntil = this.clock.now() + READY_MS;
    if (this.#timer === undefined) this.#prepareLater();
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
    this.#isSharing = prefix === SHARED_PREFIX;
  }

  /** Whether the user may read and write keys below `prefix`. Nothing is written, because no key has the revision that is compared. */
  async mayUse(prefix: string, options: CallOptions): Promise<boolean> {
    const key = `${prefix}0/0`;
    const tried = this.client()
      .txn()
      .if(compare.modRevision(key, "=", Number.MAX_SAFE_INTEGER))
      .then(operation.put(key, ""))
      .commit(options);
    return tried.then(
      () => true,
      (error: unknown) => (isDenial(error) ? false : Promise.reject(error as Error)),
    );
  }

  /** @throws {QuorateError} The cluster grants no lease, or the signal was aborted. */
  async take(signal?: AbortSignal): Promise<Marker> {
    while (this.#spareMs < 0) await untilAborted(this.#grantOnce(), signal);
    const lease = this.#lease!;
    const prefix = this.#isSharing === true ? SHARED_PREFIX : this.prefixes[0];
    const marker = lease.free.pop();
    if (marker?.prefix === prefix) return marker;
    lease.made += 1;
    const name = BigInt.asUintN(64, lease.id).toString(16);
    return {
      key: `${prefix}${name}/${lease.made}`,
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
  get #spareMs(): number {
    return (this.#lease?.endsAt ?? -Infinity) - this.clock.now() - NEEDED_MS;
  }

  #prepareLater(): void {
    if (this.#isClosed) return;
    const stop = (): void => void (this.#timer = undefined);
    this.#timer = this.clock.setTimer(Math.max(0, this.#spareMs - AHEAD_MS), () => {
      if (this.clock.now() > this.#readyUntil) return stop();
      // After a failure, the next transaction asks for a lease itself.
      this.inBackground(() => this.#prepare()).then(() => this.#prepareLater(), stop);
    });
  }

  /** A lease without markers is renewed, because that writes nothing to the log. */
  async #prepare(): Promise<void> {
    const lease = this.#lease;
    const sentAt = this.clock.now();
    if (this.#spareMs > AHEAD_MS) return;
    if (lease?.made === 0) {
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
        ...step(attempts),
        onHeader: (header) => (revision = header.revision),
      });
      // A transaction must not be the first to try: if its refusal were lost, nothing could tell its outcome.
      const [own] = this.prefixes;
      if (own !== SHARED_PREFIX) this.#isSharing ??= !(await this.mayUse(own, step(attempts)));
      this.#lease = { id, endsAt: sentAt + ttlSeconds * 1000, free: [], made: 0, revision };
    };
    await repeat(grant, { clock: this.clock, forMs: GRANT_MS });
  }
}

export function isDenial(error: unknown): error is AccessError {
  return error instanceof AccessError && error.reason === "permission-denied";
}
