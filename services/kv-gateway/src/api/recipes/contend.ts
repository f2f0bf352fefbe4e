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
  /** If the lease already has a key in the queue, replaces the key's value. */
  readonly overwrites: boolean;
  /** The failure to report if the contender's key is deleted. */
  readonly lostFailure: FailureCode;
}

/** The contender that holds the lock or leads now. */
export interface ContendResult {
  readonly contender: Contender;
  /** The header of the response that created the key. */
  readonly joinHeader: ResponseHeader;
  /** The header of the response that showed the key to be the first one. */
  readonly header: ResponseHeader;
}

export interface ContendDependencies {
  readonly store: RecipeStore;
  readonly deletions: DeletionWatcher;
  /** Retries an attempt until the cluster responds, even after the caller has disconnected. */
  readonly cleanUpInBackground: (attempt: () => Promise<unknown>) => void;
}

/**
 * Waits until the lease holds the lock or leads. The client library has the rules of the queue, and the
 * gateway adds its own callers and failures.
 *
 * If the call fails or the caller disconnects, the key is deleted. As in etcd, that includes a key that an
 * earlier call created, unless that key was already the first one in the queue. A call that was replaced by
 * its own retry leaves the key to that retry.
 */
export async function contend(
  { name, lease, value, overwrites, lostFailure }: ContendRequest,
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
    if (overwrites && existing !== undefined && !equalBytes(existing.value, value)) {
      const { succeeded } = await store.write(proclaimPlan(contender, value), caller);
      if (!succeeded) throw RecipeError.of(lostFailure);
    }
    const header = isFirst ? joinHeader : await queue.untilFirst(queueEntry);
    if (header === undefined) throw RecipeError.of(lostFailure);
    return { contender, joinHeader, header };
  } catch (error) {
    if (caller.signal.reason !== REPLACED_BY_RETRY)
      cleanUpInBackground(() => withdraw(contender, store, caller));
    throw error;
  }
}

/**
 * Identifies the queue entry that a request waits for, so that retries can be recognized. A request without a
 * lease has no such id, because each gets an entry of its own.
 */
export function queueEntryId({
  name,
  lease,
}: Pick<v3lockpb.LockRequest, "name" | "lease">): string | undefined {
  const id = signedId(lease);
  return id === 0n ? undefined : `${id} ${binaryString(name)}`;
}

/** Deletes the contender's key, unless it was replaced by a later one. Safe to repeat. */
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
