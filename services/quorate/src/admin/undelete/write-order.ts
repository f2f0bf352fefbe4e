/**
 * Divides the writes of an undo into transactions, so that no controller of Kubernetes sees half an undo that it would act on.
 *
 * Two things can go wrong. The garbage collector deletes an object that is back before its owner. And a controller that is back before its
 * objects creates replacements, such as an empty claim. So an owner and its dependants form a family, which is written in one transaction.
 * If the namespace is missing, its key comes last, because the API server refuses to create anything in it until then.
 *
 * One transaction is not enough for a chain of three, such as a custom resource, its StatefulSet and a claim. The garbage collector has a watch
 * for each kind, and remembers the UIDs of deleted owners. If it sees the claim first, it looks the StatefulSet up, finds that one's owner among
 * the deleted, and deletes it. So where the namespace is missing, the lower links follow after a pause. Where it exists, no order helps.
 *
 * An encrypted object doesn't tell its owners. Its name finds the usual ones. For the others only revisions are left: an owner is mostly older
 * than what it owns, and was always created before its dependant was last changed.
 */
import { pushAll } from "@quorate/base";
import { isPassive, keysOfNamesakes, keysOfOwner, ownersOf } from "./kubernetes-objects";
import { metaOf } from "./kubernetes-values";
import { isWrite, type UndoStep } from "./undo-step";

/** Owners come first. So it may be split anywhere if the cluster allows less. */
type Transaction = readonly UndoStep[];

export interface WriteOrder {
  /** The controllers must have seen one stage before the next begins. */
  readonly stages: readonly (readonly Transaction[])[];
  /** For each object, the others without which it must not be written. */
  readonly owners: ReadonlyMap<UndoStep, readonly UndoStep[]>;
  /** Why a controller may still see half an undo; `undefined` if none can. */
  readonly risk: "encrypted" | "too-large" | undefined;
  /** The objects in an existing namespace that come back with a dependant, and that have or may have an owner which does too. */
  readonly middleLinks: readonly UndoStep[];
}

interface Limit {
  readonly keys: number;
  readonly bytes: number;
}

/** Nested transactions share the 128 operations that a cluster allows by default: see `undo-writes.ts`. */
export const NESTING = { parts: 56, keys: 64, conditions: 8 };
/** Within the default limits of a cluster. */
const PLAIN: Limit = { keys: 128, bytes: 1024 * 1024 };
const NESTED: Limit = { keys: NESTING.parts * NESTING.keys, bytes: 1.4 * 1024 * 1024 };
/** The bytes that a request needs for each condition beside its key. */
const OVERHEAD_BYTES = 32;

export function writeOrder(steps: readonly UndoStep[]): WriteOrder {
  const writes = steps.filter(isWrite).sort((a, b) => a.past.createRevision - b.past.createRevision);
  const plain = packed(
    writes.filter(({ object }) => object === undefined).map((step) => [step]),
    PLAIN,
  );
  const objects = writes.filter(({ object }) => object !== undefined);
  const unreadable = new Set(objects.filter(({ past }) => metaOf(past.value) === undefined));
  const { owners, relatives } = ownersAmong(objects);
  const families = familiesOf(objects, relatives).map((members) => {
    const roots = members.filter((step) => unreadable.has(step) && relatives.get(step)!.length === 0);
    return { members, place: roots.reduce((last, step) => Math.max(last, placeOf(step)), rankOf(members)) };
  });
  const ordered = families.sort((a, b) => a.place - b.place).map(({ members }) => members);
  const opening = ordered.filter((members) => members.some(opensNamespace));
  const inner = ordered.filter((members) => !opening.includes(members));
  const closed = new Set(objects.filter(opensNamespace).map(({ object }) => object!.name));
  const isClosed = ({ object }: UndoStep): boolean => closed.has(object!.namespace ?? "");
  const mayBeOwned = (step: UndoStep): boolean =>
    step.action === "create" &&
    (unreadable.has(step) || owners.get(step)!.some(({ action }) => action === "create"));
  const middleLinksOf = (step: UndoStep): UndoStep[] =>
    (unreadable.has(step) ? relatives : owners).get(step)!.filter(mayBeOwned);
  const waits = (step: UndoStep): boolean => isClosed(step) && middleLinksOf(step).length > 0;
  const stageOf = (has: (step: UndoStep) => boolean): UndoStep[][] =>
    packed(
      inner.map((members) => members.filter(has)).filter((members) => members.length > 0),
      NESTED,
    );
  const upper = stageOf((step) => !waits(step));
  const isSplit = (members: readonly UndoStep[]): boolean =>
    packed([members], NESTED).length > 1 && !members.every(isClosed);
  const isUnknown = upper.length > 1 && inner.flat().some((step) => unreadable.has(step));
  const stages = [[...plain, ...upper], stageOf(waits), packed(opening, NESTED)];
  return {
    stages: stages.filter((stage) => stage.length > 0),
    owners,
    risk: isUnknown ? "encrypted" : ordered.some(isSplit) ? "too-large" : undefined,
    middleLinks: [...new Set(objects.filter((step) => !isClosed(step)).flatMap(middleLinksOf))],
  };
}

/** True for the step after which controllers can create objects in a namespace again. */
function opensNamespace({ action, object }: UndoStep): boolean {
  return action === "create" && object?.resource === "namespaces" && object.group === undefined;
}

/** The order of families whose owners are known. What a controller may need comes before it. */
function rankOf(members: readonly UndoStep[]): number {
  const resources = members.map(({ object }) => object!.resource);
  // A namespace that is being deleted loses its mark first. And the token of a missing service account is deleted.
  if (resources.includes("namespaces") || resources.includes("serviceaccounts")) return -2;
  return members.every(({ object }) => isPassive(object!)) ? -1 : 0;
}

/**
 * The place of an encrypted object in the order of creation. One that may own others stays at its creation. A passive one waits for all that
 * were created before its last change, because any of them may have adopted it.
 */
function placeOf({ past, object }: UndoStep): number {
  return isPassive(object!) ? past.modRevision : past.createRevision;
}

/** For each object, the others that own it. `relatives` also has the controllers that would replace it. */
function ownersAmong(
  objects: readonly UndoStep[],
): Record<"owners" | "relatives", Map<UndoStep, UndoStep[]>> {
  const uidOf = ({ past }: UndoStep): string | undefined => metaOf(past.value)?.uid;
  const byUid = new Map(objects.flatMap((step) => (uidOf(step) ? [[uidOf(step), step]] : [])));
  const byKey = new Map(objects.map((step) => [step.past.keyText, step]));
  const withKeys = (keys: readonly string[]): UndoStep[] => keys.flatMap((key) => byKey.get(key) ?? []);
  const [owners, relatives] = [new Map<UndoStep, UndoStep[]>(), new Map<UndoStep, UndoStep[]>()];
  for (const step of objects) {
    const object = step.object!;
    const namesakes = withKeys(keysOfNamesakes(object));
    const named = ownersOf(object, step.past.value)?.flatMap(
      (owner) => byUid.get(owner.uid) ?? withKeys(keysOfOwner(object, owner).keys),
    );
    // A missing claim comes back in any case, because most claims have no owner.
    const isFreeClaim = object.resource === "persistentvolumeclaims" && step.action === "create";
    owners.set(step, named ?? (isFreeClaim ? [] : namesakes));
    relatives.set(step, [...(named ?? []), ...namesakes]);
  }
  return { owners, relatives };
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

/** An object may also have conditions on its owner and on that one's owner. */
function sizeOf({ past, object }: UndoStep): number {
  return (
    past.key.length + past.value.length + (object === undefined ? 1 : 3) * (past.key.length + OVERHEAD_BYTES)
  );
}
