import type { Revision } from "./types";

/**
 * Why a read or a command failed. These errors are values and not exceptions, because a failed command is a
 * regular result that all members compute alike.
 */
export type MvccError =
  | { readonly code: "compacted"; readonly requested: Revision; readonly compacted: Revision }
  | { readonly code: "future-revision"; readonly requested: Revision; readonly current: Revision }
  /** `ignore_value` or `ignore_lease` on a key that does not exist. */
  | { readonly code: "key-not-found" }
  | { readonly code: "lease-not-found" };

/**
 * The response to a range that is not in key order would need too much memory. Only reads get this error, so
 * it isn't replicated.
 */
export interface RangeTooLargeError {
  readonly code: "range-too-large";
  readonly bytesMax: number;
}
