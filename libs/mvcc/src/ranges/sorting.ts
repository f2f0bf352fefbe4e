import { assertNever, compareBytes } from "@quorate/base";
import { isFiltered } from "./range-rows";
import type { RangeRequest, StoredVersion } from "../model/types";

/** Compares two versions for sorting. If the order is by value, their values must have been read. */
export type Comparator = (a: StoredVersion, b: StoredVersion) => number;

/**
 * Returns the comparator for a request's sort order. Equal elements stay in key order.
 *
 * @returns `undefined` if the request wants key order, which versions have anyway.
 */
export function sortComparator(request: RangeRequest): Comparator | undefined {
  const ascending = ascendingBy(request);
  if (request.sortOrder === "descend") return (a, b) => ascending(b, a);
  return request.sortTarget === "key" || request.sortTarget === "unknown" ? undefined : ascending;
}

function ascendingBy(request: RangeRequest): Comparator {
  switch (request.sortTarget) {
    case "key":
    case "unknown": // validation refuses an unknown target, but if one gets here, all members must sort alike
      return (a, b) => compareBytes(a.key, b.key);
    case "version":
      return (a, b) => a.version - b.version;
    case "create":
      return (a, b) => a.createRevision - b.createRevision;
    case "mod":
      return (a, b) => a.modRevision - b.modRevision;
    case "value":
      return (a, b) => compareBytes(a.value as Uint8Array, b.value as Uint8Array);
    default:
      return assertNever(request.sortTarget);
  }
}

/**
 * True if the request's limit is applied in key order, before sorting.
 *
 * This follows etcd. If a request has a sort order or filters, etcd fetches all keys first, and applies the
 * limit last. If it has a sort target but no sort order, etcd applies the limit in key order and then sorts
 * the result. That is odd, but clients can observe it. For a request that has filters but needs no sorting,
 * both ways give the same result.
 */
export function limitsBeforeSorting(request: RangeRequest): boolean {
  return sortComparator(request) === undefined || (request.sortOrder === "none" && !isFiltered(request));
}
