/**
 * Divides the writes of an undo into transactions, so that no controller of Kubernetes sees half an undo that it would act on.
 *
 * Two things can go wrong. The garbage collector deletes an object that is back before its owner. And a controller that is back before its
 * objects creates replacements, such as an empty claim. So an owner and its dependants form a family, which is written in one transaction.
 * If the namespace is missing, its key comes last, because the API server refuses to create anything in it until then.
 *
 * An encrypted object doesn't tell its owners. Its name finds the usual ones. For the others only revisions are left: an owner is mostly older
 * than what it owns, and was always created before its dependant was last changed.
 */
import { pushAll } from "@quorate/base";
import { keysOfNamesakes, keysOfOwner } from "./kubernetes-objects";
import { metaOf } from "./kubernetes-values";
import { isWrite, type UndoStep } from "./undo-step";

export interface WriteOrder {
  /** In a transaction, owners come first. So it may be split anywhere if the cluster allows less. */
  readonly transactions: readonly (readonly UndoStep[])[];
  /** Why a controller may still see half an undo; `undefined` if none can. */
  readonly risk: "encrypted" | "too-large" | undefined;
}

interface Limit {
  readonly keys: number;
  readonly bytes: number;
}

/** Within the default limits of a cluster. For more than 128 keys, transactions are nested: see `undo-writes.ts`. */
const PLAIN: Limit = { keys: 128, bytes: 1024 * 1024 };
const NESTED: Limit = { keys: 64 * 64, bytes: 1.4 * 1024 * 1024 };
/** The bytes that a request needs for each key beside the key and its value. */
const OVERHEAD_BYTES = 48;

/** Resources without a controller that would create objects for them. They seldom own anything. */
const PASSIVE: ReadonlySet<string> = new Set([
  ...["configmaps", "secrets", "persistentvolumeclaims", "controllerrevisions", "events", "leases"],
  ...["endpointslices", "services/endpoints", "roles", "rolebindings"],
]);

export function writeOrder(steps: readonly UndoStep[]): WriteOrder {
  const writes = steps.filter(isWrite).sort((a, b) => a.past.createRevision - b.past.createRevision);
  const plain = packed(
    writes.filter(({ object }) => object === undefined).map((step) => [step]),
    PLAIN,
  );
  const objects = writes.filter(({ object }) => object !== undefined);
  const unreadable = new Set(objects.filter(({ past }) => metaOf(past.value) === undefined));
  const owners = ownersAmong(objects);
  const families = familiesOf(objects, owners).map((members) => {
    const roots = members.filter((step) => unreadable.has(step) && owners.get(step)!.length === 0);
    return { members, place: roots.reduce((last, step) => Math.max(last, placeOf(step)), rankOf(members)) };
  });
  const ordered = families.sort((a, b) => a.place - b.place).map(({ members }) => members);
  const opening = ordered.filter((members) => members.some(opensNamespace));
  const inner = ordered.filter((members) => !opening.includes(members));
  const [first, last] = [packed(inner, NESTED), packed(opening, NESTED)];
  const closed = new Set(objects.filter(opensNamespace).map(({ object }) => object!.name));
  const isSplit = (members: readonly UndoStep[]): boolean =>
    packed([members], NESTED).length > 1 &&
    members.some(({ object }) => !closed.has(object!.namespace ?? ""));
  const isUnknown = first.length > 1 && inner.flat().some((step) => unreadable.has(step));
  const risk = isUnknown ? "encrypted" : ordered.some(isSplit) ? "too-large" : undefined;
  return { transactions: [...plain, ...first, ...last], risk };
}

/** True for the step after which controllers can create objects in a namespace again. */
export function opensNamespace({ action, object }: UndoStep): boolean {
  return action === "create" && object?.resource === "namespaces" && object.group === undefined;
}

/** The order of families whose owners are known. What a controller may need comes before it. */
function rankOf(members: readonly UndoStep[]): number {
  const resources = members.map(({ object }) => object!.resource);
  // A namespace that is being deleted loses its mark first. And the token of a missing service account is deleted.
  if (resources.includes("namespaces") || resources.includes("serviceaccounts")) return -2;
  return resources.every((resource) => PASSIVE.has(resource)) ? -1 : 0;
}

/** The revision after which no unknown owner of an unreadable object was created, as far as its own dependants can wait that long. */
function placeOf({ past, object }: UndoStep): number {
  return PASSIVE.has(object!.resource) ? past.modRevision : past.createRevision;
}

/** For each object, the others that own it or would replace it. */
function ownersAmong(objects: readonly UndoStep[]): Map<UndoStep, UndoStep[]> {
  const metas = objects.map(({ past }) => metaOf(past.value));
  const byUid = new Map(objects.flatMap((step, at) => (metas[at]?.uid ? [[metas[at].uid, step]] : [])));
  const byKey = new Map(objects.map((step) => [step.past.keyText, step]));
  const withKeys = (keys: readonly string[]): UndoStep[] => keys.flatMap((key) => byKey.get(key) ?? []);
  return new Map(
    objects.map((step, at) => {
      const named = (metas[at]?.owners ?? []).flatMap(
        (owner) => byUid.get(owner.uid) ?? withKeys(keysOfOwner(step.object!, owner).keys),
      );
      return [step, [...named, ...withKeys(keysOfNamesakes(step.object!))]];
    }),
  );
}

/** Groups the objects that are linked by ownership. In a family each object follows its owners, and a claim follows them at once. */
function familiesOf(objects: readonly UndoStep[], owners: ReadonlyMap<UndoStep, UndoStep[]>): UndoStep[][] {
  const heads = new Map(objects.map((step) => [step, step]));
  const headOf = (step: UndoStep): UndoStep => {
    let head = step;
    while (heads.get(head) !== head) head = heads.get(head)!;
    heads.set(step, head);
    return head;
  };
  for (const step of objects) for (const owner of owners.get(step)!) heads.set(headOf(step), headOf(owner));
  const [sorted, seen] = [new Array<UndoStep>(), new Set<UndoStep>()];
  const visit = (step: UndoStep): void => {
    if (seen.has(step)) return;
    seen.add(step);
    for (const owner of owners.get(step)!) visit(owner);
    sorted.push(step);
  };
  for (const step of objects) if (step.object!.resource === "persistentvolumeclaims") visit(step);
  for (const step of objects) visit(step);
  return [...Map.groupBy(sorted, headOf).values()];
}

/** Fills transactions in this order. A group is split only if it doesn't fit into one. */
function packed(groups: readonly (readonly UndoStep[])[], limit: Limit): UndoStep[][] {
  const transactions: UndoStep[][] = [];
  let bytes = Infinity;
  const add = (steps: readonly UndoStep[], size: number): void => {
    if (bytes + size > limit.bytes || transactions.at(-1)!.length + steps.length > limit.keys) {
      transactions.push([]);
      bytes = 0;
    }
    pushAll(transactions.at(-1)!, steps);
    bytes += size;
  };
  for (const group of groups) {
    const size = group.reduce((sum, step) => sum + sizeOf(step), 0);
    if (size <= limit.bytes && group.length <= limit.keys) add(group, size);
    else {
      bytes = Infinity; // its first transaction gets as much as possible
      for (const step of group) add([step], sizeOf(step));
    }
  }
  return transactions;
}

function sizeOf({ past }: UndoStep): number {
  return 2 * past.key.length + past.value.length + OVERHEAD_BYTES;
}
