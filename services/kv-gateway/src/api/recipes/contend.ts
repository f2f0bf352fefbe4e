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
  readonly value: Uint8Array;
  /** If true and the lease already has a key in the queue of contenders, that key's value is replaced. */
  readonly overwritesValue: boolean;
  /** The failure to report if the contender's key is deleted. */
  readonly keyLostFailure: FailureCode;
}

/** The result of winning a lock or an election: the contender that now holds the lock or is the leader. */
export interface ContendResult {
  readonly contender: Contender;
  /** The header of the response that created the key. */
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
 * Queues a key for the lease, and waits until the lease holds the lock or wins the election. The queue logic
 * is the client library's `ContenderQueue`. This function adds the gateway's caller identity and failure
 * codes.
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
 * Returns an id for the lock or election queue entry that a request waits for, so that a retry of the request
 * can be recognized. A request without a lease has no id, because every such request gets a new queue entry.
 */
export function queueEntryId({
  name,
  lease,
}: Pick<v3lockpb.LockRequest, "name" | "lease">): string | undefined {
  const id = signedId(lease);
  return id === 0n ? undefined : `${id} ${binaryString(name)}`;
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
