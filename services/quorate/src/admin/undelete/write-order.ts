/**
 * Divides the writes of an undo into transactions, so that no Kubernetes controller sees a partial undo and
 * acts on it.
 *
 * Two things can go wrong. The garbage collector deletes an object that is restored before its owner. And a
 * controller that is restored before its objects creates replacements, such as an empty volume claim. So an
 * owner and its dependants (a "family") are written in one transaction. If the namespace is missing, its key
 * comes last, because the API server refuses to create objects in a namespace that doesn't exist.
 *
 * One transaction is not enough for a chain of three objects, such as a custom resource, its StatefulSet and
 * a volume claim. The garbage collector has a watch for each kind, and remembers the UIDs of deleted owners.
 * If the collector sees the claim first, it looks up the StatefulSet, finds the StatefulSet's owner among the
 * deleted UIDs, and deletes the StatefulSet. So if the namespace is missing, each lower level of the chain is
 * written after a pause. If the namespace exists, no order is safe.
 *
 * The owners of an encrypted object can't be read, and this file doesn't guess them. Encrypted Secrets are
 * safe in the last transaction, after all their possible owners. For other encrypted objects no safe order is
 * known.
 */
import { maxOf, pushAll } from "@quorate/base";
import { missingNamespaces, ownerFinder } from "./ownership";
import { isWrite, type UndoStep } from "./undo-step";

/**
 * The undo steps that are written in one transaction. Owners precede their dependants, so the list can be
 * split at any point if the cluster's transaction limits are lower than expected.
 */
type Transaction = readonly UndoStep[];

export interface WriteOrder {
  /**
   * The transactions, grouped into stages. Kubernetes' controllers must have seen the writes of one stage
   * before the next stage begins.
   */
  readonly stages: readonly (readonly Transaction[])[];
  /**
   * Maps the step of each Kubernetes object to the steps of its owners. The object must not be written
   * without these owners.
   */
  readonly owners: ReadonlyMap<UndoStep, readonly UndoStep[]>;
  /**
   * The steps for which no write order is safe, grouped by the reason. Running Kubernetes controllers may
   * delete or replace their objects.
   */
  readonly unsafe: Readonly<Record<"encrypted" | "tooLarge" | "chained", readonly UndoStep[]>>;
}

interface TxnLimit {
  readonly keys: number;
  readonly bytes: number;
}

/**
 * The maximum size of each level of a nested transaction. The outer transaction has up to `parts`
 * sub-transactions. Each of these has up to `keys` sub-transactions, one for each key. Each of those has up
 * to `conditions` conditions. The three numbers add up to 128, the number of operations that a cluster allows
 * by default.
 */
export const NESTED_TXN_SHAPE = { parts: 56, keys: 64, conditions: 8 };
/**
 * The most keys and bytes that an undo puts into a plain (flat) transaction, and into a nested one. Both fit
 * the default limits of a cluster.
 */
const FLAT_TXN_LIMIT: TxnLimit = { keys: 128, bytes: 1024 * 1024 };
const NESTED_TXN_LIMIT: TxnLimit = {
  keys: NESTED_TXN_SHAPE.parts * NESTED_TXN_SHAPE.keys,
  bytes: 1.4 * 1024 * 1024,
};
/** The bytes that each condition adds to a transaction request, in addition to the bytes of its key. */
const CONDITION_OVERHEAD_BYTES = 32;

/** The Kubernetes resources whose objects don't make a controller create further objects. */
const PASSIVE_RESOURCES = [
  "configmaps",
  "secrets",
  "persistentvolumeclaims",
  "persistentvolumes",
  "services/endpoints",
];

export function planWriteOrder(steps: readonly UndoStep[]): WriteOrder {
  const writes = steps.filter(isWrite).sort((a, b) => a.past.createRevision - b.past.createRevision);
  const nonKubernetesGroups = writes.filter(({ object }) => object === undefined).map((step) => [step]);
  const objectSteps = writes.filter(({ object }) => object !== undefined);
  const findOwnerStep = ownerFinder(objectSteps);
  const ownerStepsByStep = new Map(
    objectSteps.map((step) => [step, step.object!.owners.flatMap((owner) => findOwnerStep(owner) ?? [])]),
  );
  const ownershipFamilies = groupByOwnership(objectSteps, ownerStepsByStep).sort(
    (a, b) => familySortRank(a) - familySortRank(b),
  );
  const missingNamespaceNames = missingNamespaces(objectSteps);
  const isInMissingNamespace = ({ object }: UndoStep): boolean =>
    missingNamespaceNames.has(object!.namespace);

  // The depth of an object is the number of levels of deleted owners above it, which the undo must create
  // first.
  const ownerChainDepths = new Map<UndoStep, number>();
  for (const step of ownershipFamilies.flat()) {
    const missingOwners = ownerStepsByStep.get(step)!.filter(({ action }) => action === "create");
    ownerChainDepths.set(
      step,
      maxOf([0, ...missingOwners.map((owner) => (ownerChainDepths.get(owner) ?? 0) + 1)]),
    );
  }
  const createsNamespace = ({ action, object }: UndoStep): boolean =>
    action === "create" && object!.path === "namespaces";
  const encryptedSteps = objectSteps.filter(({ object }) => object!.isEncrypted);
  const finalStageSteps = new Set([
    ...encryptedSteps.filter(isInMissingNamespace),
    ...ownershipFamilies.filter((family) => family.some(createsNamespace)).flat(),
  ]);
  const groupsByStage: (UndoStep[][] | undefined)[] = [];
  for (const family of ownershipFamilies) {
    const stepsBeforeFinalStage = family.filter((step) => !finalStageSteps.has(step));
    const stepsByStage = Map.groupBy(stepsBeforeFinalStage, (step) =>
      isInMissingNamespace(step) ? Math.max(ownerChainDepths.get(step)! - 1, 0) : 0,
    );
    for (const [stage, group] of stepsByStage) (groupsByStage[stage] ??= []).push(group);
  }
  const [firstStage = [], ...laterStages] = Array.from(groupsByStage, (groups = []) =>
    packTransactions(groups, NESTED_TXN_LIMIT),
  );
  const finalStage = packTransactions([[...finalStageSteps]], NESTED_TXN_LIMIT);

  const createSteps = objectSteps.filter(({ action }) => action === "create");
  const mayDependOnCreatedObject = (step: UndoStep): boolean => createSteps.some((other) => other !== step);
  const ownerSteps = new Set([...ownerStepsByStep.values()].flat());
  const isOneTxnWithoutMissingOwners =
    firstStage.length <= 1 && !ownerChainDepths.values().some((depth) => depth > 0);
  const isSafelyOrderedSecret = (step: UndoStep): boolean =>
    step.object!.path === "secrets" &&
    !ownerSteps.has(step) &&
    (isInMissingNamespace(step) ? finalStage.length === 1 : isOneTxnWithoutMissingOwners);
  return {
    stages: [
      [...packTransactions(nonKubernetesGroups, FLAT_TXN_LIMIT), ...firstStage],
      ...laterStages,
      finalStage,
    ].filter((stage) => stage.length > 0),
    owners: ownerStepsByStep,
    unsafe: {
      encrypted: encryptedSteps.filter(
        (step) => mayDependOnCreatedObject(step) && !isSafelyOrderedSecret(step),
      ),
      tooLarge: ownershipFamilies
        .filter(
          (family) =>
            !family.every(isInMissingNamespace) && packTransactions([family], NESTED_TXN_LIMIT).length > 1,
        )
        .flat(),
      chained: objectSteps.filter((step) => !isInMissingNamespace(step) && ownerChainDepths.get(step)! > 1),
    },
  };
}

/**
 * Returns the sort rank of a family (an owner with its dependants). Lower ranks are written first. Objects
 * that a controller may need precede the controller, especially volume claims, which the controller would
 * otherwise replace.
 */
function familySortRank(family: readonly UndoStep[]): number {
  const resourcePaths = family.map(({ object }) => object!.path);
  // Namespaces and service accounts are written first. A service account must precede its tokens, because
  // Kubernetes deletes a token whose service account is missing.
  if (resourcePaths.includes("namespaces") || resourcePaths.includes("serviceaccounts")) return 0;
  if (resourcePaths.every((path) => PASSIVE_RESOURCES.includes(path))) return 1;
  return resourcePaths.includes("persistentvolumeclaims") ? 2 : 3;
}

/**
 * Groups Kubernetes objects that are linked by ownership into families. Within a family, each object follows
 * its owners, and volume claims come as early as possible.
 */
function groupByOwnership(
  objectSteps: readonly UndoStep[],
  ownerStepsByStep: ReadonlyMap<UndoStep, UndoStep[]>,
): UndoStep[][] {
  const unionFindParents = new Map(objectSteps.map((step) => [step, step]));
  const findRoot = (step: UndoStep): UndoStep => {
    let root = step;
    while (unionFindParents.get(root) !== root) root = unionFindParents.get(root)!;
    unionFindParents.set(step, root);
    return root;
  };
  for (const step of objectSteps)
    for (const owner of ownerStepsByStep.get(step)!) unionFindParents.set(findRoot(step), findRoot(owner));
  const stepsOwnersFirst: UndoStep[] = [];
  const visited = new Set<UndoStep>();
  const appendAfterOwners = (step: UndoStep): void => {
    if (visited.has(step)) return;
    visited.add(step);
    for (const owner of ownerStepsByStep.get(step)!) appendAfterOwners(owner);
    stepsOwnersFirst.push(step);
  };
  for (const step of objectSteps) if (step.object!.path === "persistentvolumeclaims") appendAfterOwners(step);
  for (const step of objectSteps) appendAfterOwners(step);
  return [...Map.groupBy(stepsOwnersFirst, findRoot).values()];
}

/**
 * Packs groups of steps into transactions, in the given order. A group is split only if it doesn't fit into
 * one transaction.
 */
function packTransactions(groups: readonly (readonly UndoStep[])[], limit: TxnLimit): UndoStep[][] {
  const transactions: UndoStep[][] = [];
  let currentTxnBytes = Infinity;
  const appendSteps = (steps: readonly UndoStep[], stepsBytes: number): void => {
    if (
      currentTxnBytes + stepsBytes > limit.bytes ||
      transactions.at(-1)!.length + steps.length > limit.keys
    ) {
      transactions.push([]);
      currentTxnBytes = 0;
    }
    pushAll(transactions.at(-1)!, steps);
    currentTxnBytes += stepsBytes;
  };
  for (const group of groups.filter((steps) => steps.length > 0)) {
    const groupBytes = group.reduce((sum, step) => sum + estimateStepBytes(step), 0);
    if (groupBytes <= limit.bytes && group.length <= limit.keys) appendSteps(group, groupBytes);
    else {
      // Start a new transaction, so that the group's first part is as large as possible.
      currentTxnBytes = Infinity;
      for (const step of group) appendSteps([step], estimateStepBytes(step));
    }
  }
  return transactions;
}

/**
 * Estimates the bytes that an undo step adds to a transaction request. A Kubernetes object counts three
 * conditions: on itself, on its owner, and on its owner's owner.
 */
function estimateStepBytes({ past, object }: UndoStep): number {
  return (
    past.key.length +
    past.value.length +
    (object === undefined ? 1 : 3) * (past.key.length + CONDITION_OVERHEAD_BYTES)
  );
}
