import { QuorateError } from "../errors";
import type { Failure } from "../failure";
import { QuotaError } from "./quota-error";

/** Returns whether the cluster has refused a call for this reason, and the call has had no effect. */
export function isRefusal(error: unknown, failure: Failure): boolean {
  return error instanceof QuorateError && error.failure === failure && error.outcome === "definite";
}

/** Whether a quota or a limit has refused a call. It may let the call pass later. */
export function isExhausted(error: unknown): boolean {
  return error instanceof QuorateError && error.code === "RESOURCE_EXHAUSTED";
}

/** Whether a call was refused only for now: the store is full or busy, or a rate is used up. */
export function isExhaustedForNow(error: unknown): boolean {
  return isBusy(error) || (isExhausted(error) && (error as QuorateError).failure === "no-space");
}

export function isBusy(error: unknown): boolean {
  if (error instanceof QuotaError) return error.retryMs !== undefined;
  if (!isExhausted(error)) return false;
  const { failure } = error as QuorateError;
  return failure === "too-many-requests" || failure === "too-much-history";
}

/** Whether a transaction was refused for its size, so that a smaller one may pass. */
export function isOversized(error: unknown): boolean {
  return isRefusal(error, "too-many-operations") || isRefusal(error, "too-large");
}

/** False also for a failure without a name: released gateways call some of those definite although the write has happened. */
export function hasHadNoEffect(error: unknown): boolean {
  return error instanceof QuorateError && error.outcome === "definite" && error.code !== "UNKNOWN";
}
