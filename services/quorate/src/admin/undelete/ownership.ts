/**
 * Applies the undo rules that depend on an object's owners.
 *
 * Kubernetes deletes an object when none of its owners exists with the UID that the object names. Restoring
 * such an object is merely useless if it is missing. But overwriting a live one, which a new owner has
 * adopted since, would get it deleted.
 *
 * Some objects are created by their controller on demand, and an old one would only compete with its
 * successor. They are restored only together with that controller. Pods and EndpointSlices also need a
 * missing namespace: in an existing one, the controller replaces them first.
 */
import type { KeyValue } from "@quorate/client";
import { kubernetesObjectOf, type KubernetesObject, type ObjectOwner } from "./kubernetes-objects";
import { isWrite, type UndoAction, type UndoStep } from "./undo-step";

const SHORT_LIVED = ["pods", "endpointslices"];
const CREATED_ON_DEMAND = [...SHORT_LIVED, "jobs", "replicasets", "controllerrevisions"];

/** What is known about the owners that the undo has no step for. */
export interface OtherOwners {
  /** The live values of {@link otherOwnerKeys}, as far as the user may read them. */
  readonly live: ReadonlyMap<string, KeyValue | undefined>;
  /** The keys that still have their old values, even if an earlier undo has given them new revisions. */
  readonly restored: ReadonlySet<string>;
  readonly pastRevision: number;
}

/** Returns a function that finds the step of an owner. */
export function ownerFinder(steps: readonly UndoStep[]): (owner: ObjectOwner) => UndoStep | undefined {
  const objects = steps.filter(({ object }) => object !== undefined);
  const byKey = new Map(objects.map((step) => [step.past.keyText, step]));
  const byUid = new Map(objects.filter(({ object }) => object!.uid).map((step) => [step.object!.uid, step]));
  return ({ uid, keys }) => byUid.get(uid) ?? keys.map((key) => byKey.get(key)).find(Boolean);
}

export function otherOwnerKeys(steps: readonly UndoStep[]): Set<string> {
  const stepOf = ownerFinder(steps);
  const owners = steps.filter(isWrite).flatMap(({ object }) => object?.owners ?? []);
  return new Set(owners.filter((owner) => stepOf(owner) === undefined).flatMap(({ keys }) => keys));
}

/**
 * Returns the namespaces that the steps create. Until then, the API server refuses to create anything in
 * them.
 */
export function missingNamespaces(steps: readonly UndoStep[]): Set<string | undefined> {
  const created = steps.filter(({ action, object }) => action === "create" && object?.path === "namespaces");
  return new Set(created.map(({ object }) => object!.name));
}

/** Returns the steps, with those skipped that a controller manages or that would become orphans. */
export function withOwnership(steps: readonly UndoStep[], others: OtherOwners): UndoStep[] {
  const objects = steps.filter(({ object }) => object !== undefined);
  const stepOf = ownerFinder(objects);
  const missingNames = missingNamespaces(objects);
  const skipped = new Map<UndoStep, UndoAction>();
  const isWritten = (step: UndoStep): boolean => isWrite(step) && !skipped.has(step);
  const staysDeleted = (step: UndoStep): boolean =>
    !isWritten(step) && (step.live === undefined || step.isRecreated === true);

  /** Returns whether an owner exists after the undo, or `undefined` if that is unknown. */
  const exists = (owner: ObjectOwner, { prefix }: KubernetesObject): boolean | undefined => {
    const step = stepOf(owner);
    if (step !== undefined) return !staysDeleted(step) && (step.object!.uid ?? owner.uid) === owner.uid;
    const liveOwner = owner.keys.map((key) => others.live.get(key)).find(Boolean);
    if (liveOwner === undefined)
      return owner.isBuiltIn && owner.keys.every((key) => others.live.has(key)) ? false : undefined;
    const uid = kubernetesObjectOf(liveOwner, prefix)?.uid;
    if (uid !== undefined) return uid === owner.uid;
    return (
      liveOwner.createRevision <= others.pastRevision || others.restored.has(liveOwner.keyText) || undefined
    );
  };
  const isManaged = ({ live, object }: UndoStep): boolean => {
    const { path, owners, namespace, isUnfinished } = object!;
    const controller = owners.find(({ isController }) => isController);
    if (live !== undefined || controller === undefined || !CREATED_ON_DEMAND.includes(path)) return false;
    if (SHORT_LIVED.includes(path) && (!missingNames.has(namespace) || isUnfinished)) return true;
    // After an interruption, the controller in a missing namespace may be back already.
    const step = stepOf(controller);
    if (missingNames.has(namespace)) return exists(controller, object!) === false;
    return step === undefined || step.live !== undefined || !isWritten(step);
  };
  const isOrphan = ({ action, object, liveObject }: UndoStep): boolean => {
    const ownerExists = object!.owners.map((owner) => exists(owner, object!));
    if (action === "create")
      return ownerExists.length > 0 && ownerExists.every((doesExist) => doesExist === false);
    // A live object is overwritten only if one of its old owners is known to exist, or if it keeps an owner
    // that it has now.
    const keepsOwner = object!.owners.some(({ uid }) =>
      liveObject!.owners.some((owner) => owner.uid === uid),
    );
    return ownerExists.length > 0 && !ownerExists.includes(true) && !keepsOwner;
  };
  // An encrypted value hides its owners, so it overwrites a live object only if no possible owner stays
  // deleted.
  const mayOwn = (step: UndoStep): boolean => ![...SHORT_LIVED, "events"].includes(step.object!.path);
  for (let count = -1; count < skipped.size;) {
    count = skipped.size;
    const mayLackOwner = objects.some((step) => staysDeleted(step) && mayOwn(step));
    for (const step of objects) {
      if (skipped.has(step) || !(isWrite(step) || step.action === "rerun")) continue;
      const risksLiveObject = mayLackOwner && step.object!.isEncrypted && step.live && step.isForced !== true;
      if (isManaged(step)) skipped.set(step, "managed");
      else if (isWrite(step) && (risksLiveObject || isOrphan(step))) skipped.set(step, "orphan");
    }
  }
  return steps.map((step) => (skipped.has(step) ? { ...step, action: skipped.get(step)! } : step));
}
