import { refusalOf, type Refusal } from "@quorate/protocol";
import { QuorateError } from "../errors";
import { QuotaError } from "./quota-error";

/** Beside the errors, so that the names become no part of the library's API. */
const NAMES = new WeakMap<QuorateError, string>();

/** Notes what the gateway has called this failure. */
export function named(error: QuorateError, name: string | undefined): QuorateError {
  if (name !== undefined) NAMES.set(error, name);
  return error;
}

/** A quota's error may quote any text, and is none of these refusals. */
function refusalIn(error: unknown): Refusal | undefined {
  if (!(error instanceof QuorateError) || error instanceof QuotaError) return undefined;
  return refusalOf(NAMES.get(error), error.message);
}

/** Returns whether the cluster has refused a call for this reason, and the call has had no effect. */
export function isRefusal(error: unknown, refusal: Refusal): boolean {
  return refusalIn(error) === refusal && (error as QuorateError).outcome === "definite";
}

/** Whether a quota or a limit has refused a call. It may let the call pass later. */
export function isExhausted(error: unknown): boolean {
  return error instanceof QuorateError && error.code === "RESOURCE_EXHAUSTED";
}

/** Whether a call was refused only for now: the store is full or busy, or a rate is used up. */
export function isExhaustedForNow(error: unknown): boolean {
  return isBusy(error) || (isExhausted(error) && refusalIn(error) === "no-space");
}

export function isBusy(error: unknown): boolean {
  if (error instanceof QuotaError) return error.retryMs !== undefined;
  const refusal = refusalIn(error);
  return isExhausted(error) && (refusal === "too-many-requests" || refusal === "too-much-history");
}

/** Whether a transaction was refused for its size, so that a smaller one may pass. */
export function isOversized(error: unknown): boolean {
  return isRefusal(error, "too-many-operations") || isRefusal(error, "too-large");
}

/** False also for a failure without a name: released gateways call some of those definite although the write has happened. */
export function hasHadNoEffect(error: unknown): boolean {
  return error instanceof QuorateError && error.outcome === "definite" && error.code !== "UNKNOWN";
}
