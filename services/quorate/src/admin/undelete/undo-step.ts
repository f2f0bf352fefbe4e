/** The decision for one key of an undo. */
import { equalBytes } from "@quorate/base";
import type { KeyValue } from "@quorate/client";
import type { ObjectKey } from "./kubernetes-objects";
import { claimOfVolume, isBeingDeleted, metaOf } from "./kubernetes-values";
import { needsLease } from "./undelete-writes";

/**
 * Only the first two write. The key is left alone if
 * - "changed": it has changed after the plan;
 * - "leased": its lease has ended, or it is a place in a lock;
 * - "anew": it is another object of Kubernetes now;
 * - "orphan": its owner doesn't come back;
 * - "harmful": the old value would get a live object deleted, or take a volume from its claim;
 * - "uncertain": it may have had another value at the given time, and nobody has seen the plan.
 */
export type UndoAction =
  "create" | "overwrite" | "changed" | "leased" | "anew" | "orphan" | "harmful" | "uncertain";

export interface UndoStep {
  readonly action: UndoAction;
  readonly past: KeyValue;
  /** The revision of the key's last change, which it must still have when it is written; 0: it doesn't exist. */
  readonly modRevision: number;
  /** Set for an object of Kubernetes. */
  readonly object?: ObjectKey | undefined;
  /** The key was deleted and created again. */
  readonly isAnew?: boolean;
  /** The user has named it with `--replace`. */
  readonly isChosen?: boolean;
  /** The UIDs of the owners that the live object has. */
  readonly liveOwners?: readonly string[] | undefined;
  /** `past` may have been replaced before the given time. */
  readonly isUncertain?: boolean;
  /** The revision at which the undo has written it. */
  readonly writtenAt?: number;
}

export interface KeyFacts {
  /** No key that has changed after this revision is written. */
  readonly plannedAt: number;
  /** True if the key was deleted after the plan, also if it was missing at the plan and written in between. */
  readonly wasDeletedLater: boolean;
  /** True for an object that was created anew, unless the user has chosen to replace it. */
  readonly isProtected?: boolean;
}

/** Decides what happens to one key; `undefined` if it is as it was. */
export function actionFor(
  past: KeyValue,
  current: KeyValue | undefined,
  { plannedAt, wasDeletedLater, isProtected = false }: KeyFacts,
): UndoAction | undefined {
  if (current !== undefined && isAsBefore(current, past)) return undefined;
  // The plan has promised nothing for it, so its later changes are no failure.
  if (isProtected && current!.createRevision <= plannedAt) return "anew";
  if (current === undefined ? wasDeletedLater : current.modRevision > plannedAt) return "changed";
  // Its owner has given the place up. If it came back, it would block the others.
  if (past.lease !== 0n && needsLease(past)) return "leased";
  return current === undefined ? "create" : "overwrite";
}

export function isAsBefore(current: KeyValue, past: KeyValue): boolean {
  return current.lease === past.lease && equalBytes(current.value, past.value);
}

export function isWrite({ action }: UndoStep): boolean {
  return action === "create" || action === "overwrite";
}

/**
 * Whether a key was deleted and created again since `past`. An earlier undo does that too, but brings the same object back.
 *
 * @param first The first value of `current`; `undefined` if it is unknown.
 */
export function isCreatedAnew(past: KeyValue, current: KeyValue, first: KeyValue | undefined): boolean {
  if (current.createRevision === past.createRevision) return false;
  const uid = metaOf(past.value)?.uid;
  return uid
    ? uid !== metaOf(current.value)?.uid
    : first === undefined || !equalBytes(first.value, past.value);
}

/** Whether to overwrite a live object would mark it for deletion, or release the volume of a claim. */
export function isHarmful({ resource }: ObjectKey, past: KeyValue, current: KeyValue): boolean {
  if (isBeingDeleted(past.value) && !isBeingDeleted(current.value)) return true;
  const claim = resource === "persistentvolumes" ? claimOfVolume(current.value) : undefined;
  return claim !== undefined && claim.uid !== claimOfVolume(past.value)?.uid;
}

/** True if the key's only change since `past` came after this revision. */
export function isUnchangedUntil(revision: number, past: KeyValue, current: KeyValue): boolean {
  return (
    current.modRevision > revision &&
    current.createRevision === past.createRevision &&
    current.version === past.version + 1
  );
}
