import type { Lease } from "../kv/lease";
import type { ClaimLease, ClaimOptions, ClaimSource, ClaimStart } from "../recipes/claim-source";
import { ContenderQueue } from "../recipes/contender-queue";
import type { RecipeDependencies } from "../recipes/recipe-dependencies";
import { RetryingStore } from "../recipes/retrying-store";
import { retryWithBackoff } from "../calls/retry-with-backoff";
import type { TransactionResult } from "../values/results";
import { operation, type TransactionPlan } from "../kv/transaction";
import {
  commitWithKnownOutcome,
  type CommitDependencies,
  type CommitOptions,
} from "../transact/commit-with-known-outcome";
import { untilAborted } from "../calls/abort";

export type SessionDependencies = RecipeDependencies & CommitDependencies;

/**
 * Provides the session's lease to each claim (a lock or a leadership) of the session. Each claim gets its own
 * key: `NAME/LEASE-NUMBER`.
 */
export class SessionClaims implements ClaimSource {
  #claimCount = 0;

  constructor(
    private readonly lease: Lease,
    /** Aborted when the session is lost or closed. */
    private readonly ended: AbortSignal,
    private readonly dependencies: SessionDependencies,
  ) {}

  start({ name }: ClaimOptions): Promise<ClaimStart> {
    const { lease, ended: sessionEndSignal, dependencies } = this;
    this.#claimCount += 1;
    const keySuffix = `-${this.#claimCount}`;
    const key = new ContenderQueue(name, new RetryingStore(sessionEndSignal, dependencies), keySuffix).keyOf(
      lease.id,
    );
    const leaseShare = new SessionLeaseShare(key, lease, sessionEndSignal, dependencies);
    const createStore = (signal: AbortSignal): SessionStore =>
      new SessionStore(signal, leaseShare, dependencies);
    return Promise.resolve({ lease: leaseShare, keySuffix, store: createStore });
  }
}

/**
 * A handle on a session's lease, for one claim (a lock or a leadership).
 *
 * The session's lease outlives the claim. So a write that arrives late would create the claim's key again,
 * and nobody would delete it. Therefore `revoke` first waits until the outcome of each write is known.
 */
class SessionLeaseShare implements ClaimLease {
  #pendingWrite: Promise<unknown> = Promise.resolve();
  #revocation: Promise<void> | undefined;

  constructor(
    private readonly key: Uint8Array,
    private readonly lease: Lease,
    readonly lost: AbortSignal,
    private readonly dependencies: SessionDependencies,
  ) {}

  get id(): bigint {
    return this.lease.id;
  }

  get remainingMs(): number {
    return this.lost.aborted ? 0 : this.lease.remainingMs;
  }

  /**
   * Commits a transaction, and repeats it until a response arrives. The transaction must be safe to repeat
   * even if it has already taken effect.
   */
  write(plan: TransactionPlan): Promise<TransactionResult> {
    const pendingWrite = this.#commitUntilResponse(plan);
    this.#pendingWrite = pendingWrite.catch(() => undefined);
    return pendingWrite;
  }

  /** Deletes the key of the lock or leadership. The key is also deleted when the session ends. */
  revoke(): Promise<void> {
    this.#revocation ??= this.#revoke().catch((error: unknown) => {
      if (!this.lost.aborted) throw error;
    });
    return this.#revocation;
  }

  async #revoke(): Promise<void> {
    const { client, clock } = this.dependencies;
    await this.#pendingWrite;
    const deletion = client.txn().then(operation.delete(this.key));
    await retryWithBackoff(() => deletion.commit({ signal: this.lost }), { clock, signal: this.lost });
  }

  async #commitUntilResponse(plan: TransactionPlan): Promise<TransactionResult> {
    const { clock } = this.dependencies;
    const options: CommitOptions = { signal: this.lost, resolveTimeoutMs: Infinity };
    for (;;) {
      // Repeat until a response arrives. A repeat is safe even if the earlier outcome stayed unknown. The
      // earlier transaction also writes a commit marker (a key with its own lease). That lease has expired by
      // then, so the earlier transaction can't take effect any more.
      const outcome = await retryWithBackoff(() => commitWithKnownOutcome(plan, options, this.dependencies), {
        clock,
        signal: this.lost,
      });
      if (outcome.kind === "answered") return outcome.result;
    }
  }
}

/**
 * Sends a contender's writes through its handle on the session's lease. If the contender gives up, it doesn't
 * wait for the outcome of its write.
 */
class SessionStore extends RetryingStore {
  constructor(
    /** Aborted when the contender stops waiting for the lock or leadership. */
    private readonly giveUp: AbortSignal,
    private readonly lease: SessionLeaseShare,
    dependencies: RecipeDependencies,
  ) {
    super(giveUp, dependencies);
  }

  override write(plan: TransactionPlan): Promise<TransactionResult> {
    return untilAborted(this.lease.write(plan), this.giveUp);
  }

  override read(plan: TransactionPlan): Promise<TransactionResult> {
    return super.write(plan);
  }
}
