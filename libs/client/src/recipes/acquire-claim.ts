import { cancelledError } from "../errors";
import { toBytes, copyIfBytes, type Bytes } from "../values/bytes";
import { CombinedSignal, withDeadline } from "../calls/abort";
import { retryWithBackoff } from "../calls/retry-with-backoff";
import type { Lease } from "../kv/lease";
import { ClaimLostError, type ClaimFields } from "./claim";
import type { ClaimLease, ClaimOptions, ClaimSource, ClaimStart } from "./claim-source";
import { ContenderQueue } from "./contender-queue";
import type { RecipeDependencies, RecipeOptions } from "./recipe-dependencies";
import { WAIT_OPTIONS, type WaitOptions } from "../calls/wait-options";
import { RetryingStore } from "./retrying-store";
import { CallDeclaration } from "../calls/options";

const DEFAULT_TTL_SECONDS = 10;
/** Validates the options of a call that waits for a lock or a leadership. */
const ACQUIRE_CALL = new CallDeclaration("the wait for a lock or a leadership", WAIT_OPTIONS, {
  ttlSeconds: "Give it to mutex, election or session.",
});
/**
 * The maximum wait for the revocation of the lease when a contender gives up. If the revocation fails, the
 * lease expires, because nothing renews it.
 */
const REVOKE_TIMEOUT_MS = 1000;

/** The name of a lock or election, and the value that the contender's key gets. */
interface ClaimRequest extends RecipeOptions {
  readonly name: Bytes;
  readonly value: Bytes;
}

/**
 * Waits until the caller holds the lock or leads.
 *
 * @param mayWait If false, returns `undefined` instead of waiting for others.
 * @throws {ClaimLostError} The lease was lost while waiting, or somebody deleted the key.
 * @throws {QuorateError} CANCELLED: the signal was aborted.
 */
export async function acquireClaim(
  { name, value, ...recipeOptions }: ClaimRequest,
  options: WaitOptions,
  dependencies: RecipeDependencies,
  { mayWait } = { mayWait: true },
): Promise<ClaimFields | undefined> {
  ACQUIRE_CALL.check(options);
  const request = { ...recipeOptions, name: toBytes(name, "name"), value: toBytes(copyIfBytes(value)) };
  return withDeadline(options, dependencies, (signal) =>
    joinQueueAndWait({ ...request, ...(signal && { signal }) }, mayWait, dependencies),
  );
}

async function joinQueueAndWait(
  { name, value, ttlSeconds = DEFAULT_TTL_SECONDS, signal }: ClaimRequest & WaitOptions,
  mayWait: boolean,
  dependencies: RecipeDependencies,
): Promise<ClaimFields | undefined> {
  const claimSource = dependencies.claims ?? new LeasePerClaim(dependencies);
  const { lease, keySuffix, store: createStore } = await claimSource.start({ name, ttlSeconds, signal });
  using cancellation = new CombinedSignal(signal === undefined ? [lease.lost] : [lease.lost, signal]);
  const queue = new ContenderQueue(name, createStore(cancellation.signal), keySuffix);
  try {
    const joinResult = await queue.join(lease.id, value);
    const { contender, header, isFirst } = joinResult;
    if (!isFirst && !mayWait) {
      await revokeWithTimeout(lease, dependencies);
      return undefined;
    }
    const { key, createRevision } = contender;
    const acquiredHeader = isFirst ? header : await queue.untilFirst(joinResult);
    if (acquiredHeader === undefined) throw new ClaimLostError(key, "its key was deleted before it was had");
    // The response may be old if this process was suspended. So check by the local clock that the lease is
    // still valid.
    if (lease.remainingMs === 0) throw new ClaimLostError(key, "its lease ended before it was had");
    return { key, createRevision, revision: acquiredHeader.revision, lease };
  } catch (error) {
    await revokeWithTimeout(lease, dependencies);
    if (lease.lost.aborted) {
      throw new ClaimLostError(queue.keyOf(lease.id), "its lease ended before it was had", {
        cause: lease.lost.reason,
      });
    }
    throw signal?.aborted === true ? cancelledError(signal) : error;
  }
}

async function revokeWithTimeout(lease: ClaimLease, { clock }: RecipeDependencies): Promise<void> {
  await new Promise<void>((resolve) => {
    const timer = clock.setTimer(REVOKE_TIMEOUT_MS, resolve);
    const stopWaiting = (): void => {
      timer.cancel();
      resolve();
    };
    lease.revoke().then(stopWaiting, stopWaiting);
  });
}

/**
 * How long a lease grant is retried. The time is limited, so that a call fails if the cluster can't be
 * reached at all.
 */
const GRANT_RETRY_MS = 5000;

/**
 * Gives each claim (a lock or a leadership) its own lease. So a call whose response was lost can be retried:
 * the second attempt finds the key that the first attempt wrote. If the first attempt arrives only after the
 * claim has ended, it fails, because its lease was revoked.
 */
class LeasePerClaim implements ClaimSource {
  constructor(private readonly dependencies: RecipeDependencies) {}

  async start({ ttlSeconds, signal }: ClaimOptions): Promise<ClaimStart> {
    const { client, clock } = this.dependencies;
    // The grant is safe to repeat: a lease whose response was lost has no keys and expires.
    const grant = (): Promise<Lease> => client.lease(ttlSeconds, { signal });
    const lease = await retryWithBackoff(grant, { clock, signal, retryForMs: GRANT_RETRY_MS });
    return {
      lease,
      keySuffix: "",
      store: (cancelSignal) => new RetryingStore(cancelSignal, this.dependencies),
    };
  }
}
