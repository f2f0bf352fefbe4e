import { assertNever, compareBytes } from "@quorate/base";
import { openVersions } from "../ranges/open-versions";
import type { Compare, Revision, StoredVersion } from "../model/types";
import type { ReadView } from "../model/view";

/** True if the compare holds for every key of its range. A range without keys counts as one missing key. */
export function evaluateCompare(view: ReadView, compare: Compare, currentRevision: Revision): boolean {
  const comparesValues = compare.target.kind === "value";
  const versions = openVersions(view, compare, currentRevision, currentRevision, comparesValues);
  try {
    let version = versions.next();
    if (version === undefined) return evaluateOnMissingKey(compare);
    for (; version !== undefined; version = versions.next())
      if (!evaluateOnVersion(compare, version)) return false;
    return true;
  } finally {
    versions.close();
  }
}

/**
 * Evaluates a transaction's compare against one version of a key. If the compare targets the value, a large
 * value must already be loaded.
 */
export function evaluateOnVersion(compare: Compare, kv: StoredVersion): boolean {
  const { target } = compare;
  switch (target.kind) {
    case "version":
      return matchesOperator(compare, kv.version - target.operand);
    case "create":
      return matchesOperator(compare, kv.createRevision - target.operand);
    case "mod":
      return matchesOperator(compare, kv.modRevision - target.operand);
    case "lease":
      return matchesOperator(compare, compareLeaseIds(kv.lease, target.operand));
    case "value":
      return matchesOperator(compare, compareBytes(kv.value as Uint8Array, target.operand));
    default:
      return assertNever(target);
  }
}

/**
 * Evaluates a compare against a missing key. Its revisions, version and lease count as 0. It has no value, so
 * every compare of its value fails, even "not equal".
 */
export function evaluateOnMissingKey(compare: Compare): boolean {
  const { target } = compare;
  if (target.kind === "value") return false;
  if (target.kind === "lease") return matchesOperator(compare, compareLeaseIds(0n, target.operand));
  return matchesOperator(compare, 0 - target.operand);
}

function compareLeaseIds(storedLeaseId: bigint, operand: bigint): number {
  if (storedLeaseId < operand) return -1;
  return storedLeaseId > operand ? 1 : 0;
}

/**
 * True if the result of a comparison satisfies the compare's operator.
 *
 * @param comparison The stored value compared with the operand: negative, zero or positive.
 */
function matchesOperator(compare: Compare, comparison: number): boolean {
  switch (compare.result) {
    case "equal":
      return comparison === 0;
    case "greater":
      return comparison > 0;
    case "less":
      return comparison < 0;
    case "not-equal":
      return comparison !== 0;
    default:
      return assertNever(compare.result);
  }
}
