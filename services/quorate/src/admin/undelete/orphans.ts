/**
 * Leaves out the objects that Kubernetes would delete once they are written. It deletes an object when none of its owners exists with the UID
 * that it names. For a missing object that is only useless. But a live one, which a new owner has adopted since, would be lost.
 */
import type { KeyValue } from "@quorate/client";
import { isPassive, keysOfNamesakes, keysOfOwner, ownersOf, type ObjectKey } from "./kubernetes-objects";
import { metaOf, type OwnerReference } from "./kubernetes-values";
import { isWrite, type UndoStep } from "./undo-step";

/** Returns the keys outside `steps` that {@link withoutOrphans} must know. */
export function ownerKeysOf(steps: readonly UndoStep[]): string[] {
  const known = new Set(steps.map(({ past }) => past.keyText));
  const candidates = steps.filter(isWrite).flatMap(({ object, past }) => {
    if (object === undefined) return [];
    return (
      ownersOf(object, past.value)?.map((owner) => keysOfOwner(object, owner).keys) ?? [
        keysOfNamesakes(object),
      ]
    );
  });
  return [...new Set(candidates.filter((keys) => !keys.some((key) => known.has(key))).flat())];
}

/**
 * @param live The current values of {@link ownerKeysOf}, as far as they could be read.
 * @param restored The keys whose old objects an earlier undo has brought back. Their revisions look like those of new ones.
 */
export function withoutOrphans(
  steps: readonly UndoStep[],
  live: ReadonlyMap<string, KeyValue | undefined>,
  pastRevision: number,
  restored: ReadonlySet<string> = new Set(),
): UndoStep[] {
  const objects = steps.filter(({ object }) => object !== undefined);
  const uidOf = ({ past }: UndoStep): string | undefined => metaOf(past.value)?.uid;
  const byKey = new Map(objects.map((step) => [step.past.keyText, step]));
  const byUid = new Map(objects.flatMap((step) => (uidOf(step) ? [[uidOf(step), step]] : [])));
  const orphans = new Set<UndoStep>();
  // A step that is left alone stands for the old object only if that still exists.
  const isGone = (step: UndoStep): boolean =>
    (!isWrite(step) || orphans.has(step)) && (step.modRevision === 0 || step.isAnew === true);
  const isNew = (found: KeyValue | undefined): boolean =>
    found !== undefined && found.createRevision > pastRevision && !restored.has(found.keyText);

  /** `undefined` if it is unknown. */
  const exists = (object: ObjectKey, owner: OwnerReference): boolean | undefined => {
    const { keys, isCertain } = keysOfOwner(object, owner);
    const step = byUid.get(owner.uid) ?? keys.map((key) => byKey.get(key)).find(Boolean);
    if (step !== undefined) return !isGone(step) && (uidOf(step) ?? owner.uid) === owner.uid;
    const found = keys.map((key) => live.get(key)).find(Boolean);
    if (found === undefined) return isCertain && keys.every((key) => live.has(key)) ? false : undefined;
    const uid = metaOf(found.value)?.uid;
    if (uid !== undefined) return uid === owner.uid;
    return isNew(found) ? undefined : true;
  };

  // Any object may own an encrypted one, but pods and passive objects seldom do.
  const isOwnerReplaced = objects.some(
    (step) =>
      step.isAnew === true && isGone(step) && !isPassive(step.object!) && step.object!.resource !== "pods",
  );
  const mayLoseEncrypted = (step: UndoStep): boolean => {
    const keys = keysOfNamesakes(step.object!);
    const namesakes = keys.flatMap((key) => byKey.get(key) ?? []);
    const isNamesakeGone =
      (namesakes.length > 0 && namesakes.every(isGone)) || keys.some((key) => isNew(live.get(key)));
    // A missing claim comes back all the same, because most claims have no owner.
    if (step.action === "create") return isNamesakeGone && step.object!.resource !== "persistentvolumeclaims";
    const holdsData = step.object!.resource.startsWith("persistentvolume");
    return step.object!.resource !== "namespaces" && (holdsData || isNamesakeGone || isOwnerReplaced);
  };

  const isOrphan = (step: UndoStep): boolean => {
    const owners = ownersOf(step.object!, step.past.value);
    if (owners === undefined) return step.isChosen !== true && mayLoseEncrypted(step);
    if (owners.length === 0) return false;
    const found = owners.map((owner) => exists(step.object!, owner));
    if (step.action === "create") return found.every((one) => one === false);
    // A live object needs proof, unless it keeps an owner that it has now.
    return !found.includes(true) && !owners.some(({ uid }) => step.liveOwners?.includes(uid));
  };
  for (let count = -1; count < orphans.size;) {
    count = orphans.size;
    for (const step of objects) if (isWrite(step) && isOrphan(step)) orphans.add(step);
  }
  return steps.map((step) => (orphans.has(step) ? { ...step, action: "orphan" } : step));
}
