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
 * Lets each claim (a lock or a leadership) of a session share the session's lease, and gives it a key of its
 * own: `NAME/LEASE-NUMBER`.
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
    const { lease, ended: over, dependencies } = this;
    this.#claimCount += 1;
    const keySuffix = `-${this.#claimCount}`;
    const key = new ContenderQueue(name, new RetryingStore(over, dependencies), keySuffix).keyOf(lease.id);
    const shared = new SessionLeaseShare(key, lease, over, dependencies);
    const store = (signal: AbortSignal): SessionStore => new SessionStore(signal, shared, dependencies);
    return Promise.resolve({ lease: shared, keySuffix, store });
  }
}

/**
 * One claim's share of a session's lease.
 *
 * The lease outlives the claim. So a write that arrives late would create the key again, and nobody would
 * release it. Therefore `revoke` first waits until the outcome of each write is known.
 */
class SessionLeaseShare implements ClaimLease {
  #pendingWrite: Promise<unknown> = Promise.resolve();
  #revoked: Promise<void> | undefined;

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

  /** Commits a transaction that is safe to run again after it took effect. */
  write(plan: TransactionPlan): Promise<TransactionResult> {
    const writing = this.#commitUntilResponse(plan);
    this.#pendingWrite = writing.catch(() => undefined);
    return writing;
  }

  /** Deletes the claim's key. The end of the session deletes it too. */
  revoke(): Promise<void> {
    this.#revoked ??= this.#revoke().catch((error: unknown) => {
      if (!this.lost.aborted) throw error;
    });
    return this.#revoked;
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
      // If the outcome stays unknown, the commit marker has expired, so the transaction can't take effect any
      // more.
      const decision = await retryWithBackoff(
        () => commitWithKnownOutcome(plan, options, this.dependencies),
        {
          clock,
          signal: this.lost,
        },
      );
      if (decision.kind === "answered") return decision.result;
    }
  }
}

/**
 * A store that writes with the session's lease. A contender that gives up doesn't wait for the outcome of its
 * write.
 */
class SessionStore extends RetryingStore {
  constructor(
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
