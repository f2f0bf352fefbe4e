import { QuorateError } from "../errors";
import type { Failure } from "../failure";
import { QuotaError } from "./quota-error";

/** Returns whether the cluster has refused a call for this reason, and the call has had no effect. */
export function isRefusal(error: unknown, failure: Failure): boolean {
  return error instanceof QuorateError && error.failure === failure && error.outcome === "definite";
}

/** Returns whether a quota or a limit rejected a call. The call may succeed later. */
export function isExhausted(error: unknown): boolean {
  return error instanceof QuorateError && error.code === "RESOURCE_EXHAUSTED";
}

/**
 * Returns whether a call was rejected only temporarily: the store is full or overloaded, or a rate limit is
 * reached.
 */
export function isTemporarilyExhausted(error: unknown): boolean {
  return isBusy(error) || (isExhausted(error) && (error as QuorateError).failure === "no-space");
}

/** Returns whether a call was rejected by a rate limit or by backpressure. */
export function isBusy(error: unknown): boolean {
  if (error instanceof QuotaError) return error.retryMs !== undefined;
  if (!isExhausted(error)) return false;
  const { failure } = error as QuorateError;
  return failure === "too-many-requests" || failure === "too-much-history";
}

/** Returns whether a transaction was refused for its size, so that a smaller transaction may succeed. */
export function isOversized(error: unknown): boolean {
  return isRefusal(error, "too-many-operations") || isRefusal(error, "too-large");
}

/**
 * Returns whether a failed call certainly had no effect. An error with the code UNKNOWN doesn't prove that:
 * some released gateways give it the outcome "definite" although the write happened.
 */
export function hasHadNoEffect(error: unknown): boolean {
  return error instanceof QuorateError && error.outcome === "definite" && error.code !== "UNKNOWN";
}
