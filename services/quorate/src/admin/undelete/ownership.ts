/**
 * Decides which Kubernetes objects `quorate undelete` must skip because of their owners.
 *
 * Kubernetes deletes an object when none of the owners that it references by UID exists. If such an orphan is
 * missing now, restoring it is merely useless. But it may exist, and a new owner may have adopted it.
 * Restoring its old owner references would then get it deleted.
 *
 * A controller creates some objects on demand, and a restored copy would only compete with the controller's
 * replacement. Such objects are restored only together with their controller. Pods and EndpointSlices are
 * restored only if their namespace is missing too, because in an existing namespace the controller replaces
 * them first.
 */
import type { KeyValue } from "@quorate/client";
import { kubernetesObjectOf, type KubernetesObject, type ObjectOwner } from "./kubernetes-objects";
import { isWrite, type UndoAction, type UndoStep } from "./undo-step";

const SHORT_LIVED_RESOURCES = ["pods", "endpointslices"];
const RESOURCES_CREATED_ON_DEMAND = [...SHORT_LIVED_RESOURCES, "jobs", "replicasets", "controllerrevisions"];

/**
 * What is known about Kubernetes objects that own a restored object, but are not being restored themselves.
 */
export interface OtherOwners {
  /**
   * The current version of each key under which such an owner may be stored, or `undefined` if the key
   * doesn't exist. Keys that the user may not read are left out.
   */
  readonly live: ReadonlyMap<string, KeyValue | undefined>;
  /**
   * The keys that were deleted and have already been brought back with their old values, for example by an
   * earlier undo. Their revisions are new, but they hold the same objects.
   */
  readonly restored: ReadonlySet<string>;
  /** The revision to which the undo goes back. */
  readonly pastRevision: number;
}

/**
 * Returns a function that finds the undo step for the owner of a Kubernetes object, by UID or else by key.
 */
export function ownerFinder(steps: readonly UndoStep[]): (owner: ObjectOwner) => UndoStep | undefined {
  const objectSteps = steps.filter(({ object }) => object !== undefined);
  const stepByKey = new Map(objectSteps.map((step) => [step.past.keyText, step]));
  const stepByUid = new Map(
    objectSteps.filter(({ object }) => object!.uid).map((step) => [step.object!.uid, step]),
  );
  return ({ uid, keys }) => stepByUid.get(uid) ?? keys.map((key) => stepByKey.get(key)).find(Boolean);
}

/**
 * Finds the owners that the restored Kubernetes objects refer to, but that are not being restored themselves.
 * Returns all keys under which these owners may be stored.
 */
export function otherOwnerKeys(steps: readonly UndoStep[]): Set<string> {
  const findOwnerStep = ownerFinder(steps);
  const owners = steps.filter(isWrite).flatMap(({ object }) => object?.owners ?? []);
  return new Set(owners.filter((owner) => findOwnerStep(owner) === undefined).flatMap(({ keys }) => keys));
}

/**
 * Returns the names of the Kubernetes namespaces that the undo steps will create. The API server refuses to
 * create objects in a namespace until the namespace exists.
 */
export function missingNamespaces(steps: readonly UndoStep[]): Set<string | undefined> {
  const namespaceCreateSteps = steps.filter(
    ({ action, object }) => action === "create" && object?.path === "namespaces",
  );
  return new Set(namespaceCreateSteps.map(({ object }) => object!.name));
}

/**
 * Returns the undo steps, adjusted for Kubernetes ownership. An object that a controller recreates by itself
 * gets the action "managed". An object whose owner or namespace would be missing gets the action "orphan".
 * Both actions skip the object.
 */
export function withOwnership(steps: readonly UndoStep[], otherOwners: OtherOwners): UndoStep[] {
  const objectSteps = steps.filter(({ object }) => object !== undefined);
  const findOwnerStep = ownerFinder(objectSteps);
  const missingNamespaceNames = missingNamespaces(objectSteps);
  const skippedNamespaceNames = new Set<string | undefined>(
    objectSteps
      .filter(({ action, live, object }) => action === "harmful" && !live && object!.path === "namespaces")
      .map(({ object }) => object!.name),
  );
  const skipActions = new Map<UndoStep, UndoAction>();
  const willBeWritten = (step: UndoStep): boolean => isWrite(step) && !skipActions.has(step);
  const staysDeleted = (step: UndoStep): boolean =>
    !willBeWritten(step) && (step.live === undefined || step.isRecreated === true);

  /** Returns whether an owner exists after the undo, or `undefined` if that is unknown. */
  const ownerWillExist = (owner: ObjectOwner, { prefix }: KubernetesObject): boolean | undefined => {
    const step = findOwnerStep(owner);
    if (step !== undefined) return !staysDeleted(step) && (step.object!.uid ?? owner.uid) === owner.uid;
    const liveOwner = owner.keys.map((key) => otherOwners.live.get(key)).find(Boolean);
    if (liveOwner === undefined)
      return owner.isBuiltIn && owner.keys.every((key) => otherOwners.live.has(key)) ? false : undefined;
    const uid = kubernetesObjectOf(liveOwner, prefix)?.uid;
    if (uid !== undefined) return uid === owner.uid;
    return (
      liveOwner.createRevision <= otherOwners.pastRevision ||
      otherOwners.restored.has(liveOwner.keyText) ||
      undefined
    );
  };
  const isLeftToController = ({ live, object }: UndoStep): boolean => {
    const { path, owners, namespace, isUnfinished } = object!;
    const controller = owners.find(({ isController }) => isController);
    if (live !== undefined || controller === undefined || !RESOURCES_CREATED_ON_DEMAND.includes(path))
      return false;
    if (SHORT_LIVED_RESOURCES.includes(path) && (!missingNamespaceNames.has(namespace) || isUnfinished))
      return true;
    // If an earlier attempt at this undo was interrupted, it may have restored the controller already,
    // although the namespace is still missing.
    const controllerStep = findOwnerStep(controller);
    if (missingNamespaceNames.has(namespace)) return ownerWillExist(controller, object!) === false;
    return (
      controllerStep === undefined || controllerStep.live !== undefined || !willBeWritten(controllerStep)
    );
  };
  const isOrphan = ({ action, object, liveObject }: UndoStep): boolean => {
    if (action === "create" && skippedNamespaceNames.has(object!.namespace)) return true;
    const ownerExistence = object!.owners.map((owner) => ownerWillExist(owner, object!));
    if (action === "create")
      return ownerExistence.length > 0 && ownerExistence.every((doesExist) => doesExist === false);
    // An existing object is overwritten only if an owner in its old value is known to exist, or if the old
    // and the current value share an owner.
    const keepsOwner = object!.owners.some(({ uid }) =>
      liveObject!.owners.some((owner) => owner.uid === uid),
    );
    return ownerExistence.length > 0 && !ownerExistence.includes(true) && !keepsOwner;
  };
  // The owners of an encrypted object can't be read. So an encrypted value overwrites an existing object only
  // if the undo leaves no possible owner deleted.
  const mayBeOwner = (step: UndoStep): boolean =>
    ![...SHORT_LIVED_RESOURCES, "events"].includes(step.object!.path);
  for (let previousSkipCount = -1; previousSkipCount < skipActions.size;) {
    previousSkipCount = skipActions.size;
    const mayLackOwner = objectSteps.some((step) => staysDeleted(step) && mayBeOwner(step));
    for (const step of objectSteps) {
      if (skipActions.has(step) || !(isWrite(step) || step.action === "rerun" || step.action === "harmful"))
        continue;
      const mayOrphanLiveObject =
        mayLackOwner && step.object!.isEncrypted && step.live && step.isForced !== true;
      if (isLeftToController(step)) skipActions.set(step, "managed");
      else if (isWrite(step) && (mayOrphanLiveObject || isOrphan(step))) skipActions.set(step, "orphan");
    }
  }
  return steps.map((step) => (skipActions.has(step) ? { ...step, action: skipActions.get(step)! } : step));
}
