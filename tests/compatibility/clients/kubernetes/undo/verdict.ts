/** Compares what an undo has promised with what Kubernetes has made of it. */
import { ownersOf, type ApiObject, type Objects } from "./objects";
import type { Encryption } from "./scenario";

export interface Loss {
  readonly key: string;
  readonly problem: string;
}

/**
 * The objects of `expected` that are not in `now` with their UID, and the claims that have lost their volume.
 */
export function lossesOf(expected: Objects, now: Objects): Loss[] {
  return [...expected].flatMap(([key, object]) => {
    const problem = destructionOf(object, now.get(key)) ?? volumeProblemOf(object, now.get(key)!, now);
    return problem === undefined ? [] : [{ key, problem }];
  });
}

/** True if an object of `expected` is lost in a way that no controller repairs. */
export function hasDestroyed(expected: Objects, now: Objects): boolean {
  return [...expected].some(([key, object]) => destructionOf(object, now.get(key)) !== undefined);
}

function destructionOf(expected: ApiObject, found: ApiObject | undefined): string | undefined {
  if (found === undefined) return "is gone";
  if (found.metadata.uid !== expected.metadata.uid) return "has another UID";
  return found.metadata.deletionTimestamp === undefined ? undefined : "is being deleted";
}

function volumeProblemOf(expected: ApiObject, found: ApiObject, now: Objects): string | undefined {
  if (found.kind !== "PersistentVolumeClaim") return undefined;
  const volume = now.get(`/registry/persistentvolumes/${expected.spec?.volumeName}`);
  const isBound =
    found.spec?.volumeName === expected.spec?.volumeName &&
    found.status?.phase === "Bound" &&
    volume?.spec?.claimRef?.uid === found.metadata.uid;
  return isBound ? undefined : "has lost its volume";
}

/**
 * The keys that a plan must promise, so that an undo can't pass by doing nothing: the object is missing, and
 * each of its owners is live or can come back too. Events are left out, because they come back only while
 * their lease lasts. So is what the manual leaves to controllers.
 */
export function restorableKeys(past: Objects, live: Objects, encryption: Encryption): string[] {
  const canExist = existenceTest(past, live);
  const hasNamespace = live.values().some(({ kind }) => kind === "Namespace");
  const liveUids = new Set(live.values().map(({ metadata }) => metadata.uid));
  const isLeftOut = (object: ApiObject): boolean => {
    const { kind } = object;
    if (kind === "Pod") return hasNamespace || encryption === "everything";
    if (kind === "EndpointSlice") return hasNamespace;
    if (kind === "ReplicaSet" || kind === "ControllerRevision")
      return ownersOf(object).some(({ uid }) => liveUids.has(uid));
    return kind === "Event";
  };
  return [...past]
    .filter(([key, object]) => !live.has(key) && canExist(key) && !isLeftOut(object))
    .map(([key]) => key);
}

/** Tells for the key of a past object whether that object can exist after an undo which replaces nothing. */
export function existenceTest(past: Objects, live: Objects): (key: string) => boolean {
  const keysByUid = new Map([...past].map(([key, { metadata }]) => [metadata.uid, key]));
  return function canExist(key): boolean {
    const object = past.get(key)!;
    if (live.has(key)) return live.get(key)!.metadata.uid === object.metadata.uid;
    return ownersOf(object).every(({ uid }) => canExist(keysByUid.get(uid)!));
  };
}
