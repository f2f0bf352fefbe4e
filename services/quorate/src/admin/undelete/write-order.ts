/**
 * Divides the writes of an undo into transactions, so that no controller of Kubernetes sees half an undo that it would act on.
 *
 * Two things can go wrong. The garbage collector deletes an object that is back before its owner. And a controller that is back before its
 * objects creates replacements, such as an empty claim. So an owner and its dependants form a family, which is written in one transaction.
 * If the namespace is missing, its key comes last, because the API server refuses to create anything in it until then.
 *
 * One transaction is not enough for a chain of three, such as a custom resource, its StatefulSet and a claim. The garbage collector has a watch
 * for each kind, and remembers the UIDs of deleted owners. If it sees the claim first, it looks the StatefulSet up, finds that one's owner among
 * the deleted, and deletes it. So where the namespace is missing, each lower link follows after a pause. Where it exists, no order helps.
 *
 * An encrypted object doesn't tell its owners, and nothing here guesses them. Encrypted Secrets are safe in the last transaction, after all
 * that may own them. For other encrypted objects no order is known.
 */
import { maxOf, pushAll } from "@quorate/base";
import { missingNamespaces, ownerFinder } from "./ownership";
import { isWrite, type UndoStep } from "./undo-step";

/** Owners come first. So it may be split anywhere if the cluster allows less. */
type Transaction = readonly UndoStep[];

export interface WriteOrder {
  /** The controllers must have seen one stage before the next begins. */
  readonly stages: readonly (readonly Transaction[])[];
  /** For each object, the others without which it must not be written. */
  readonly owners: ReadonlyMap<UndoStep, readonly UndoStep[]>;
  /** The objects that running controllers may delete or replace, by the reason. */
  readonly unsafe: Readonly<Record<"encrypted" | "tooLarge" | "chained", readonly UndoStep[]>>;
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

/** Resources without a controller that would create objects for them. */
const PASSIVE = [
  "configmaps",
  "secrets",
  "persistentvolumeclaims",
  "persistentvolumes",
  "services/endpoints",
];

export function writeOrder(steps: readonly UndoStep[]): WriteOrder {
  const writes = steps.filter(isWrite).sort((a, b) => a.past.createRevision - b.past.createRevision);
  const plain = writes.filter(({ object }) => object === undefined).map((step) => [step]);
  const objects = writes.filter(({ object }) => object !== undefined);
  const stepOf = ownerFinder(objects);
  const owners = new Map(
    objects.map((step) => [step, step.object!.owners.flatMap((one) => stepOf(one) ?? [])]),
  );
  const families = familiesOf(objects, owners).sort((a, b) => rankOf(a) - rankOf(b));
  const missing = missingNamespaces(objects);
  const isClosed = ({ object }: UndoStep): boolean => missing.has(object!.namespace);

  // The depth of an object is the length of the chain of missing owners above it.
  const depths = new Map<UndoStep, number>();
  for (const step of families.flat()) {
    const above = owners.get(step)!.filter(({ action }) => action === "create");
    depths.set(step, maxOf([0, ...above.map((owner) => (depths.get(owner) ?? 0) + 1)]));
  }
  const opensNamespace = ({ action, object }: UndoStep): boolean =>
    action === "create" && object!.path === "namespaces";
  const encrypted = objects.filter(({ object }) => object!.isEncrypted);
  const last = new Set([
    ...encrypted.filter(isClosed),
    ...families.filter((members) => members.some(opensNamespace)).flat(),
  ]);
  const staged: (UndoStep[][] | undefined)[] = [];
  for (const members of families) {
    const others = members.filter((step) => !last.has(step));
    const byStage = Map.groupBy(others, (step) => (isClosed(step) ? Math.max(depths.get(step)! - 1, 0) : 0));
    for (const [stage, group] of byStage) (staged[stage] ??= []).push(group);
  }
  const [first = [], ...later] = Array.from(staged, (groups = []) => packed(groups, NESTED));
  const final = packed([[...last]], NESTED);

  const created = objects.filter(({ action }) => action === "create");
  const mayNeedOwner = (step: UndoStep): boolean => created.some((other) => other !== step);
  const owning = new Set([...owners.values()].flat());
  const isFlat = first.length <= 1 && !depths.values().some((depth) => depth > 0);
  const isSafeSecret = (step: UndoStep): boolean =>
    step.object!.path === "secrets" && !owning.has(step) && (isClosed(step) ? final.length === 1 : isFlat);
  return {
    stages: [[...packed(plain, PLAIN), ...first], ...later, final].filter((stage) => stage.length > 0),
    owners,
    unsafe: {
      encrypted: encrypted.filter((step) => mayNeedOwner(step) && !isSafeSecret(step)),
      tooLarge: families
        .filter((members) => !members.every(isClosed) && packed([members], NESTED).length > 1)
        .flat(),
      chained: objects.filter((step) => !isClosed(step) && depths.get(step)! > 1),
    },
  };
}

/** The order of the families. What a controller may need comes before it, and above all the claims that it would replace. */
function rankOf(members: readonly UndoStep[]): number {
  const paths = members.map(({ object }) => object!.path);
  // A namespace that is being deleted loses its mark first. And the token of a missing service account is deleted.
  if (paths.includes("namespaces") || paths.includes("serviceaccounts")) return 0;
  if (paths.every((path) => PASSIVE.includes(path))) return 1;
  return paths.includes("persistentvolumeclaims") ? 2 : 3;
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
  const sorted: UndoStep[] = [];
  const seen = new Set<UndoStep>();
  const visit = (step: UndoStep): void => {
    if (seen.has(step)) return;
    seen.add(step);
    for (const owner of owners.get(step)!) visit(owner);
    sorted.push(step);
  };
  for (const step of objects) if (step.object!.path === "persistentvolumeclaims") visit(step);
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
  for (const group of groups.filter((steps) => steps.length > 0)) {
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
