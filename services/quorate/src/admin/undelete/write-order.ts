/**
 * Divides the writes of an undo into transactions, so that no Kubernetes controller sees a partial undo and
 * acts on it.
 *
 * Two things can go wrong. The garbage collector deletes an object that is restored before its owner. And a
 * controller that is restored before its objects creates replacements, such as an empty volume claim. So an
 * owner and its dependants form a family, which is written in one transaction. If the namespace is missing,
 * its key comes last, because the API server refuses to create anything in it until then.
 *
 * One transaction is not enough for a chain of three, such as a custom resource, its StatefulSet and a claim.
 * The garbage collector has a watch for each kind, and remembers the UIDs of deleted owners. If it sees the
 * claim first, it looks up the StatefulSet, finds its owner among the deleted ones, and deletes it. So if the
 * namespace is missing, each lower level of the chain follows after a pause. If the namespace exists, no
 * order is safe.
 *
 * An encrypted object hides its owners, and nothing here guesses them. Encrypted Secrets are safe in the last
 * transaction, after all their possible owners. For other encrypted objects no safe order is known.
 */
import { maxOf, pushAll } from "@quorate/base";
import { missingNamespaces, ownerFinder } from "./ownership";
import { isWrite, type UndoStep } from "./undo-step";

/**
 * The steps of one transaction. Owners come first, so it can be split anywhere if the cluster's limits are
 * lower.
 */
type Transaction = readonly UndoStep[];

export interface WriteOrder {
  /** The controllers must have seen one stage before the next begins. */
  readonly stages: readonly (readonly Transaction[])[];
  /** For each object, the owners without which it must not be written. */
  readonly owners: ReadonlyMap<UndoStep, readonly UndoStep[]>;
  /** The objects that running controllers may delete or replace, grouped by the reason. */
  readonly unsafe: Readonly<Record<"encrypted" | "tooLarge" | "chained", readonly UndoStep[]>>;
}

interface TxnLimit {
  readonly keys: number;
  readonly bytes: number;
}

/**
 * The shape of a nested transaction. Its levels share the 128 operations that a cluster allows by default:
 * see `undo-writes.ts`.
 */
export const NESTING = { parts: 56, keys: 64, conditions: 8 };
/** The sizes of flat and of nested transactions, within the default limits of a cluster. */
const FLAT_LIMIT: TxnLimit = { keys: 128, bytes: 1024 * 1024 };
const NESTED_LIMIT: TxnLimit = { keys: NESTING.parts * NESTING.keys, bytes: 1.4 * 1024 * 1024 };
/** The bytes that a request needs for each condition beside its key. */
const OVERHEAD_BYTES = 32;

/** Resources without a controller that would create objects for them. */
const PASSIVE_RESOURCES = [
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
    objects.map((step) => [step, step.object!.owners.flatMap((owner) => stepOf(owner) ?? [])]),
  );
  const families = familiesOf(objects, owners).sort((a, b) => rankOf(a) - rankOf(b));
  const missingNames = missingNamespaces(objects);
  const isInMissingNamespace = ({ object }: UndoStep): boolean => missingNames.has(object!.namespace);

  // The depth of an object is the length of the chain of missing owners above it.
  const depths = new Map<UndoStep, number>();
  for (const step of families.flat()) {
    const missingOwners = owners.get(step)!.filter(({ action }) => action === "create");
    depths.set(step, maxOf([0, ...missingOwners.map((owner) => (depths.get(owner) ?? 0) + 1)]));
  }
  const createsNamespace = ({ action, object }: UndoStep): boolean =>
    action === "create" && object!.path === "namespaces";
  const encrypted = objects.filter(({ object }) => object!.isEncrypted);
  const lastSteps = new Set([
    ...encrypted.filter(isInMissingNamespace),
    ...families.filter((members) => members.some(createsNamespace)).flat(),
  ]);
  const staged: (UndoStep[][] | undefined)[] = [];
  for (const members of families) {
    const others = members.filter((step) => !lastSteps.has(step));
    const byStage = Map.groupBy(others, (step) =>
      isInMissingNamespace(step) ? Math.max(depths.get(step)! - 1, 0) : 0,
    );
    for (const [stage, group] of byStage) (staged[stage] ??= []).push(group);
  }
  const [first = [], ...later] = Array.from(staged, (groups = []) => packTransactions(groups, NESTED_LIMIT));
  const final = packTransactions([[...lastSteps]], NESTED_LIMIT);

  const created = objects.filter(({ action }) => action === "create");
  const mayNeedOwner = (step: UndoStep): boolean => created.some((other) => other !== step);
  const owning = new Set([...owners.values()].flat());
  const isFlat = first.length <= 1 && !depths.values().some((depth) => depth > 0);
  const isSafeSecret = (step: UndoStep): boolean =>
    step.object!.path === "secrets" &&
    !owning.has(step) &&
    (isInMissingNamespace(step) ? final.length === 1 : isFlat);
  return {
    stages: [[...packTransactions(plain, FLAT_LIMIT), ...first], ...later, final].filter(
      (stage) => stage.length > 0,
    ),
    owners,
    unsafe: {
      encrypted: encrypted.filter((step) => mayNeedOwner(step) && !isSafeSecret(step)),
      tooLarge: families
        .filter(
          (members) =>
            !members.every(isInMissingNamespace) && packTransactions([members], NESTED_LIMIT).length > 1,
        )
        .flat(),
      chained: objects.filter((step) => !isInMissingNamespace(step) && depths.get(step)! > 1),
    },
  };
}

/**
 * Returns the sort rank of a family. Objects that a controller may need come before it, especially the volume
 * claims that it would replace.
 */
function rankOf(members: readonly UndoStep[]): number {
  const paths = members.map(({ object }) => object!.path);
  // These come first: a namespace that is being deleted must lose its `deletionTimestamp`, and Kubernetes
  // deletes the token of a missing service account.
  if (paths.includes("namespaces") || paths.includes("serviceaccounts")) return 0;
  if (paths.every((path) => PASSIVE_RESOURCES.includes(path))) return 1;
  return paths.includes("persistentvolumeclaims") ? 2 : 3;
}

/**
 * Groups the objects that are linked by ownership. In a family each object follows its owners, and a volume
 * claim follows them directly.
 */
function familiesOf(objects: readonly UndoStep[], owners: ReadonlyMap<UndoStep, UndoStep[]>): UndoStep[][] {
  const parents = new Map(objects.map((step) => [step, step]));
  const findRoot = (step: UndoStep): UndoStep => {
    let root = step;
    while (parents.get(root) !== root) root = parents.get(root)!;
    parents.set(step, root);
    return root;
  };
  for (const step of objects)
    for (const owner of owners.get(step)!) parents.set(findRoot(step), findRoot(owner));
  const sorted: UndoStep[] = [];
  const visited = new Set<UndoStep>();
  const visit = (step: UndoStep): void => {
    if (visited.has(step)) return;
    visited.add(step);
    for (const owner of owners.get(step)!) visit(owner);
    sorted.push(step);
  };
  for (const step of objects) if (step.object!.path === "persistentvolumeclaims") visit(step);
  for (const step of objects) visit(step);
  return [...Map.groupBy(sorted, findRoot).values()];
}

/**
 * Packs groups of steps into transactions, in the given order. A group is split only if it doesn't fit into
 * one transaction.
 */
function packTransactions(groups: readonly (readonly UndoStep[])[], limit: TxnLimit): UndoStep[][] {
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
      bytes = Infinity; // start a new transaction, so that the group's first part is as large as possible
      for (const step of group) add([step], sizeOf(step));
    }
  }
  return transactions;
}

/**
 * Returns the bytes that a step needs in a request. A Kubernetes object may also have conditions on its owner
 * and on its owner's owner.
 */
function sizeOf({ past, object }: UndoStep): number {
  return (
    past.key.length + past.value.length + (object === undefined ? 1 : 3) * (past.key.length + OVERHEAD_BYTES)
  );
}
