import { binaryString, equalBytes } from "@quorate/base";
import { operation, type ResponseHeader } from "@quorate/client";
import { ContenderQueue, isQueued, proclaimPlan, type Contender } from "@quorate/client/internal";
import type { LeaseId } from "@quorate/lease";
import { signedId, type v3lockpb } from "@quorate/protocol";
import type { FailureCode } from "../../call/request-failure";
import type { DeletionWatcher } from "./deletion-watcher";
import { RecipeError, REPLACED_BY_RETRY, type Caller, type RecipeStore } from "./recipe-store";

export interface ContendRequest {
  /** The name of the lock or the election. */
  readonly name: Uint8Array;
  readonly lease: LeaseId;
  /** The value to store under the contender's key. */
  readonly value: Uint8Array;
  /** Whether `value` replaces the stored value if the lease already has a key in the queue of contenders. */
  readonly overwritesValue: boolean;
  /** The failure to report if the contender's key is deleted. */
  readonly keyLostFailure: FailureCode;
}

/** The result of winning a lock or an election: the contender that now holds the lock or is the leader. */
export interface ContendResult {
  readonly contender: Contender;
  /** The header of the response to the write that put the contender's key into the queue. */
  readonly joinHeader: ResponseHeader;
  /** The header of the response which showed that the contender's key is first in the queue. */
  readonly header: ResponseHeader;
}

export interface ContendDependencies {
  readonly store: RecipeStore;
  readonly deletions: DeletionWatcher;
  /**
   * Runs a cleanup in the background and retries it until the cluster responds, even after the caller has
   * disconnected.
   */
  readonly cleanUpInBackground: (attempt: () => Promise<unknown>) => void;
}

/**
 * Adds a key with the request's lease to the queue of a lock or an election, and waits until that key is
 * first. The queue logic is the client library's `ContenderQueue`. This function adds the gateway's caller
 * identity and failure codes.
 *
 * If the call fails or the caller disconnects, the key is deleted. As in etcd, this includes a key that an
 * earlier call created, unless that key was already first in the queue. If the client has retried the call,
 * the key is left for the retry.
 */
export async function contend(
  { name, lease, value, overwritesValue, keyLostFailure }: ContendRequest,
  { store, deletions, cleanUpInBackground }: ContendDependencies,
  caller: Caller,
): Promise<ContendResult> {
  const queue = new ContenderQueue(name, {
    write: (plan) => store.write(plan, caller),
    read: (plan) => store.read(plan, caller),
    untilDeleted: (keys, fromRevision) => deletions.untilAny(keys, fromRevision, caller.signal),
  });
  const queueEntry = await queue.join(lease, value);
  const { contender, header: joinHeader, existing, isFirst } = queueEntry;
  try {
    // A caller that left while its key was created must not hold the lock.
    if (existing === undefined) caller.signal.throwIfAborted();
    if (overwritesValue && existing !== undefined && !equalBytes(existing.value, value)) {
      const { succeeded } = await store.write(proclaimPlan(contender, value), caller);
      if (!succeeded) throw RecipeError.of(keyLostFailure);
    }
    const header = isFirst ? joinHeader : await queue.untilFirst(queueEntry);
    if (header === undefined) throw RecipeError.of(keyLostFailure);
    return { contender, joinHeader, header };
  } catch (error) {
    if (caller.signal.reason !== REPLACED_BY_RETRY)
      cleanUpInBackground(() => withdraw(contender, store, caller));
    throw error;
  }
}

/**
 * Returns the id of the entry that a request gets in the queue of a lock or an election. A retry of the
 * request has the same id, and is recognized by it. A request without a lease has no id, because every such
 * request gets a new queue entry.
 */
export function queueEntryId({
  name,
  lease,
}: Pick<v3lockpb.LockRequest, "name" | "lease">): string | undefined {
  const leaseId = signedId(lease);
  return leaseId === 0n ? undefined : `${leaseId} ${binaryString(name)}`;
}

/** Deletes the contender's key, unless the key has since been deleted and created again. Safe to repeat. */
export async function withdraw(
  contender: Contender,
  store: RecipeStore,
  caller: Caller,
): Promise<ResponseHeader> {
  const deletion = operation.delete(contender.key);
  const plan = { conditions: [isQueued(contender)], then: [deletion], otherwise: [] };
  const { header } = await store.write(plan, caller);
  return header;
}
