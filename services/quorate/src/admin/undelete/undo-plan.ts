/**
 * The planner of `quorate undelete`. The planner does no I/O: `read-plan.ts` reads from the cluster, and
 * `undo-writes.ts` writes.
 *
 * `planUndoStep` has already decided on each key separately, while the old keys were streamed. This file
 * checks the resulting steps together: their leases and owners, the order of the writes, and the hazards that
 * only the user can rule out.
 */
import { mayRepeatRun } from "./cron-jobs";
import type { KubernetesObject } from "./kubernetes-objects";
import { withOwnership, type OtherOwners } from "./ownership";
import { isWrite, listKeyNames, withEndedLeases, type UndoRequest, type UndoStep } from "./undo-step";
import { planWriteOrder, type WriteOrder } from "./write-order";

/**
 * The values that `quorate undelete --confirm` accepts. Each value lets the undo go ahead despite one kind of
 * hazard.
 */
export const CONFIRMATIONS = ["controllers-stopped", "address-conflict", "encryption-key"] as const;
export type Confirmation = (typeof CONFIRMATIONS)[number];

/** A risk that the user must accept with `--confirm`, because `--yes` is not enough. */
export interface Hazard {
  /** The value of `--confirm` that accepts this risk. */
  readonly confirmation: Confirmation;
  readonly text: string;
}

/** A Kubernetes object that exists in the cluster now. */
export interface LiveObject {
  readonly keyText: string;
  readonly modRevision: number;
  readonly object: KubernetesObject;
}

/** What the undo planner needs to know about the cluster, in addition to the keys that are being restored. */
export interface UndoContext extends OtherOwners {
  /** The ids of the restored keys' leases that have expired or were revoked. */
  readonly endedLeases: ReadonlySet<bigint>;
  /**
   * The steps whose old value was in doubt, but has been verified. The doubt arises if the time given with
   * `--as-of` matches several revisions. The keys of these steps had the same value at all of those
   * revisions.
   */
  readonly provenSteps: ReadonlySet<UndoStep>;
  /**
   * The values that Kubernetes CronJobs had when they were deleted, by key. It covers only CronJobs that
   * might repeat a run when they are restored, and only values that the history still has.
   */
  readonly deletedCronJobs: ReadonlyMap<string, Uint8Array>;
  /**
   * The existing Kubernetes Services of all namespaces. They are read only if the undo writes a Service.
   * `undefined` if the user may not read them.
   */
  readonly services: readonly LiveObject[] | undefined;
  /** The encryption keys that existing Kubernetes objects use, as ids from {@link encryptionKeyUsageId}. */
  readonly usedEncryptionKeys: ReadonlySet<string>;
}

export interface UndoPlan {
  /** One step for each key whose current version differs from the version to restore. */
  readonly steps: readonly UndoStep[];
  readonly order: WriteOrder;
  readonly hazards: readonly Hazard[];
}

/** For each reason why no order of writes is safe, the explanation that the user sees. */
const UNSAFE_ORDER_REASONS: Readonly<Record<keyof WriteOrder["unsafe"], string>> = {
  encrypted: "encrypted objects hide their owners",
  tooLarge: "an owner and its dependants don't fit into one transaction",
  chained: "the garbage collector remembers the owner of their owner as deleted",
};

export function planUndo(
  initialSteps: readonly UndoStep[],
  context: UndoContext,
  request: UndoRequest,
): UndoPlan {
  const adjustedSteps = initialSteps.map((step): UndoStep => {
    const isUncertain = step.isUncertain === true && !context.provenSteps.has(step);
    const cronJobAtDeletion =
      step.action === "rerun" ? context.deletedCronJobs.get(step.past.keyText) : undefined;
    const repeatsNoCronRun =
      cronJobAtDeletion !== undefined && !mayRepeatRun(step.past.value, request.time, cronJobAtDeletion);
    const actionIfCertain = repeatsNoCronRun ? "create" : step.action;
    const action = isUncertain && request.isUnreviewed ? "uncertain" : actionIfCertain;
    return withEndedLeases({ ...step, action, isUncertain }, context.endedLeases);
  });
  const steps = withOwnership(adjustedSteps, context);
  const order = planWriteOrder(steps);
  const objectWrites = steps.filter((step) => isWrite(step) && step.object !== undefined);
  return {
    steps,
    order,
    hazards: [
      ...orderHazards(order),
      ...addressHazards(objectWrites, context),
      ...encryptionKeyHazards(objectWrites, context),
    ],
  };
}

/** Returns the values of `--confirm` that accept these hazards. */
export function confirmationsOf(hazards: readonly Hazard[]): Confirmation[] {
  return [...new Set(hazards.map(({ confirmation }) => confirmation))];
}

/** Returns the hazards that the user hasn't confirmed, and that therefore block the writes. */
export function unconfirmedHazards({ hazards }: UndoPlan, confirmed: readonly string[] = []): Hazard[] {
  return hazards.filter(({ confirmation }) => !confirmed.includes(confirmation));
}

/**
 * Returns true for a key that the user asked for but that the undo skips. Objects that Kubernetes controllers
 * recreate don't count, and neither do Kubernetes events, which expire.
 */
export function isNotRestored(step: UndoStep): boolean {
  return !isWrite(step) && step.action !== "managed" && step.object?.path !== "events";
}

/**
 * Returns a string that identifies an object's resource type together with its encryption key. The two belong
 * together, because the API server has a separate list of encryption keys for each resource type.
 */
export function encryptionKeyUsageId(object: KubernetesObject | undefined): string | undefined {
  return object?.encryptionKey && `${object.path} ${object.encryptionKey}`;
}

function orderHazards({ unsafe }: WriteOrder): Hazard[] {
  const reasons = (Object.keys(unsafe) as (keyof typeof unsafe)[]).filter(
    (reason) => unsafe[reason].length > 0,
  );
  return reasons.map((reason) => ({
    confirmation: "controllers-stopped",
    text:
      `There is no safe order for these writes, because ${UNSAFE_ORDER_REASONS[reason]}: ${listKeyNames(unsafe[reason])}. ` +
      "Stop kube-controller-manager and your operators until the undo is done",
  }));
}

/**
 * Returns a hazard for each restored Kubernetes Service whose cluster IP or node port another Service has
 * taken, or may have taken.
 */
function addressHazards(
  writes: readonly UndoStep[],
  { services, pastRevision, restored }: UndoContext,
): Hazard[] {
  const serviceWrites = writes.filter(({ object }) => object!.path === "services/specs");
  const writtenKeys = new Set(serviceWrites.map(({ past }) => past.keyText));
  const otherServices = services?.filter(({ keyText }) => !writtenKeys.has(keyText)) ?? [];
  const serviceKeyByAddress = new Map(
    otherServices.flatMap(({ keyText, object }) => object.addresses.map((address) => [address, keyText])),
  );
  const hazardTexts = serviceWrites.flatMap(({ past, object }) =>
    object!.addresses
      .filter((address) => serviceKeyByAddress.has(address))
      .map(
        (address) =>
          `${past.keyText} comes back with the ${address}, which ${serviceKeyByAddress.get(address)} has now. ` +
          "Delete that one first and create it again afterwards, or both get the traffic",
      ),
  );
  // Only a Service that was written after `pastRevision` can have taken the address of a restored Service.
  const changedServices = otherServices.filter(
    ({ keyText, modRevision }) => modRevision > pastRevision && !restored.has(keyText),
  );
  const areOtherAddressesUnreadable =
    services === undefined || changedServices.some(({ object }) => object.isEncrypted);
  const uncheckableWrites = serviceWrites.filter(
    ({ object }) => areOtherAddressesUnreadable || (object!.isEncrypted && changedServices.length > 0),
  );
  if (uncheckableWrites.length > 0)
    hazardTexts.push(
      `Another Service may have taken an address of ${listKeyNames(uncheckableWrites)}, but this command can't read them all. Check that with kubectl`,
    );
  return hazardTexts.map((text) => ({ confirmation: "address-conflict", text }));
}

/**
 * Returns a hazard for each encryption key that restored objects need, but that no existing object of their
 * resource type uses. The API servers may no longer have such a key.
 */
function encryptionKeyHazards(writes: readonly UndoStep[], { usedEncryptionKeys }: UndoContext): Hazard[] {
  const writesWithUnusedEncryptionKey = writes.filter(
    ({ object }) => object!.encryptionKey && !usedEncryptionKeys.has(encryptionKeyUsageId(object)!),
  );
  return [
    ...Map.groupBy(writesWithUnusedEncryptionKey, ({ object }) => encryptionKeyUsageId(object)).values(),
  ].map((steps) => {
    const { path, encryptionKey } = steps[0]!.object!;
    return {
      confirmation: "encryption-key",
      text:
        `Found no live object in ${path} with the encryption key ${encryptionKey}, which these need: ${listKeyNames(steps)}. ` +
        `Make sure that the API servers still have that key. Otherwise every list of ${path} fails`,
    };
  });
}
