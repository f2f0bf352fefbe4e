import { assertNever, compareBytes } from "@quorate/base";
import { openVersions } from "../ranges/open-versions";
import type { Compare, Revision, StoredVersion } from "../model/types";
import type { ReadView } from "../model/view";

/** True if the compare holds for every key of its range. A range without keys counts as one missing key. */
export function holds(view: ReadView, compare: Compare, current: Revision): boolean {
  const wantsValues = compare.target.kind === "value";
  const versions = openVersions(view, compare, current, current, wantsValues);
  try {
    let version = versions.next();
    if (version === undefined) return holdsForMissing(compare);
    for (; version !== undefined; version = versions.next()) if (!holdsFor(compare, version)) return false;
    return true;
  } finally {
    versions.close();
  }
}

/** The value must have been read if it is compared. */
export function holdsFor(compare: Compare, kv: StoredVersion): boolean {
  const { target } = compare;
  switch (target.kind) {
    case "version":
      return resultIs(compare, kv.version - target.operand);
    case "create":
      return resultIs(compare, kv.createRevision - target.operand);
    case "mod":
      return resultIs(compare, kv.modRevision - target.operand);
    case "lease":
      return resultIs(compare, kv.lease < target.operand ? -1 : kv.lease > target.operand ? 1 : 0);
    case "value":
      return resultIs(compare, compareBytes(kv.value as Uint8Array, target.operand));
    default:
      return assertNever(target);
  }
}

/** The numbers of a missing key are 0. It has no value, so every compare of its value fails, also "not equal". */
export function holdsForMissing(compare: Compare): boolean {
  const { target } = compare;
  if (target.kind === "value") return false;
  if (target.kind === "lease")
    return resultIs(compare, target.operand > 0n ? -1 : target.operand < 0n ? 1 : 0);
  return resultIs(compare, 0 - target.operand);
}

/** @param order Compares the stored with the given operand: negative, zero or positive. */
function resultIs(compare: Compare, order: number): boolean {
  switch (compare.result) {
    case "equal":
      return order === 0;
    case "greater":
      return order > 0;
    case "less":
      return order < 0;
    case "not-equal":
      return order !== 0;
    default:
      return assertNever(compare.result);
  }
}
