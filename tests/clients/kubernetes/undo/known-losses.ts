/** The promises that no order of writes can keep. The undo may lose these objects, but must then name them and exit with 1. */
import { ownersOf, type ApiObject, type Objects } from "./objects";
import type { Encryption } from "./scenario";
import { existenceTest } from "./verdict";

/**
 * The missing objects that are encrypted, and whose owner was created anew. The garbage collector deletes them whenever they come back. The
 * undo can't know that, because it can't read their owners.
 */
export function hiddenOrphanKeys(past: Objects, live: Objects, encryption: Encryption): string[] {
  const canExist = existenceTest(past, live);
  const isEncrypted = ({ kind }: ApiObject): boolean =>
    encryption === "everything" || (encryption === "secrets" && kind === "Secret");
  return missingKeys(past, live, (object, key) => isEncrypted(object) && !canExist(key));
}

/**
 * The missing objects that running controllers may destroy in a namespace that exists. A controller has a watch for each kind, so it sees even
 * one transaction in parts, and in any order.
 */
export function racedKeys(past: Objects, live: Objects, isWarnedOfChains: boolean): string[] {
  if (![...live.values()].some(({ kind }) => kind === "Namespace")) return [];
  const [pastByUid, liveByUid] = [byUid(past), byUid(live)];
  const missingOwnersOf = (object: ApiObject): ApiObject[] =>
    ownersOf(object).flatMap(({ uid }) => (liveByUid.has(uid) ? [] : pastByUid.get(uid)!));
  const ownerUids = new Set([...past.values()].flatMap(ownersOf).map(({ uid }) => uid));
  // The garbage collector sees a dependant first, and looks its owner up. It remembers that one's owner as deleted, and so deletes both.
  const isMiddleLink = (object: ApiObject): boolean =>
    ownerUids.has(object.metadata.uid) && missingOwnersOf(object).length > 0;
  const isInChain = (object: ApiObject): boolean =>
    isMiddleLink(object) || missingOwnersOf(object).some(isMiddleLink);
  // The controller sees the pod before the old number of replicas, and deletes it as surplus.
  const isOfScaledOwner = (object: ApiObject): boolean =>
    object.kind === "Pod" &&
    ownersOf(object).some(
      ({ uid }) => (liveByUid.get(uid)?.spec?.replicas ?? Infinity) < pastByUid.get(uid)!.spec!.replicas!,
    );
  // The controller sees the Service first, and creates a slice. When it sees both slices, it deletes either one.
  const isOfMissingService = (object: ApiObject): boolean =>
    object.kind === "EndpointSlice" && missingOwnersOf(object).length > 0;
  return missingKeys(
    past,
    live,
    (object) =>
      (isWarnedOfChains && isInChain(object)) || isOfScaledOwner(object) || isOfMissingService(object),
  );
}

function missingKeys(
  past: Objects,
  live: Objects,
  isChosen: (object: ApiObject, key: string) => boolean,
): string[] {
  return [...past].filter(([key, object]) => !live.has(key) && isChosen(object, key)).map(([key]) => key);
}

function byUid(objects: Objects): ReadonlyMap<string, ApiObject> {
  return new Map([...objects.values()].map((object) => [object.metadata.uid, object]));
}
