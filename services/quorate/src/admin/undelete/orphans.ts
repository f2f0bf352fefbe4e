/**
 * Leaves out the objects whose owners don't come back. Kubernetes deletes an object when none of its owners exists with the UID that it names.
 * For a missing object that is useless. But to overwrite a live one, which a new owner has adopted since, would get it deleted.
 */
import type { KeyValue } from "@quorate/client";
import { keysOfNamesakes, keysOfOwner, type ObjectKey } from "./kubernetes-objects";
import { metaOf, type OwnerReference } from "./kubernetes-values";
import { isWrite, type UndoStep } from "./undo-step";

/** Returns the keys outside `steps` that {@link withoutOrphans} must know. */
export function ownerKeysOf(steps: readonly UndoStep[]): string[] {
  const known = new Set(steps.map(({ past }) => past.keyText));
  const keys = steps.flatMap((step) => {
    const { object, past } = step;
    const owners = object !== undefined && isWrite(step) ? (metaOf(past.value)?.owners ?? []) : [];
    return owners
      .map((owner) => keysOfOwner(object!, owner).keys)
      .filter((all) => !all.some((key) => known.has(key)));
  });
  return [...new Set(keys.flat())];
}

/** @param live The current values of {@link ownerKeysOf}, as far as they could be read. */
export function withoutOrphans(
  steps: readonly UndoStep[],
  live: ReadonlyMap<string, KeyValue | undefined>,
): UndoStep[] {
  const objects = steps.filter(({ object }) => object !== undefined);
  const metas = new Map(objects.map((step) => [step, metaOf(step.past.value)]));
  const byKey = new Map(objects.map((step) => [step.past.keyText, step]));
  const byUid = new Map(
    objects.flatMap((step) => (metas.get(step)?.uid ? [[metas.get(step)!.uid, step]] : [])),
  );
  const orphans = new Set<UndoStep>();
  // A step that is left alone stands for the old object only if that still exists.
  const isGone = (step: UndoStep): boolean =>
    (!isWrite(step) || orphans.has(step)) && (step.modRevision === 0 || step.isAnew === true);
  const isOwnerGone = (object: ObjectKey, owner: OwnerReference): boolean => {
    const { keys, isCertain } = keysOfOwner(object, owner);
    const step = byUid.get(owner.uid) ?? keys.map((key) => byKey.get(key)).find(Boolean);
    if (step !== undefined) return isGone(step) || (metas.get(step)?.uid ?? owner.uid) !== owner.uid;
    const found = keys.map((key) => live.get(key)).find(Boolean);
    if (found === undefined) return isCertain && keys.every((key) => live.has(key));
    return (metaOf(found.value)?.uid ?? owner.uid) !== owner.uid;
  };
  const isOrphan = (step: UndoStep, mayHaveLostOwner: boolean): boolean => {
    const [object, meta] = [step.object!, metas.get(step)];
    if (meta !== undefined)
      return meta.owners.length > 0 && meta.owners.every((one) => isOwnerGone(object, one));
    // Any object may own an encrypted one. A missing claim comes back all the same, because most claims have no owner.
    if (step.action === "overwrite") return mayHaveLostOwner && object.resource !== "namespaces";
    const namesakes = keysOfNamesakes(object).flatMap((key) => byKey.get(key) ?? []);
    return object.resource !== "persistentvolumeclaims" && namesakes.length > 0 && namesakes.every(isGone);
  };
  const mayHaveLostOwner = objects.some((step) => step.isAnew === true && isGone(step));
  for (let count = -1; count < orphans.size;) {
    count = orphans.size;
    for (const step of objects) if (isWrite(step) && isOrphan(step, mayHaveLostOwner)) orphans.add(step);
  }
  return steps.map((step) => (orphans.has(step) ? { ...step, action: "orphan" } : step));
}
