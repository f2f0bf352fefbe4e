/**
 * The planner of every undo. It is pure: `read-plan.ts` reads from the cluster, and `undo-writes.ts` writes.
 *
 * `stepFor` has decided on each key by itself, while the past was streamed. This file checks the steps
 * together: their leases and owners, the order of the writes, and the hazards that only the user can rule
 * out.
 */
import { mayRepeatRun } from "./cron-jobs";
import type { KubernetesObject } from "./kubernetes-objects";
import { withOwnership, type OtherOwners } from "./ownership";
import { isWrite, listKeyNames, withEndedLeases, type UndoRequest, type UndoStep } from "./undo-step";
import { writeOrder, type WriteOrder } from "./write-order";

/** The values of `--confirm`. */
export const CONFIRMATIONS = ["controllers-stopped", "address-conflict", "encryption-key"] as const;
export type Confirmation = (typeof CONFIRMATIONS)[number];

/** A risk that the user must accept with `--confirm`, because `--yes` is not enough. */
export interface Hazard {
  readonly confirmation: Confirmation;
  readonly text: string;
}

export interface LiveObject {
  readonly keyText: string;
  readonly modRevision: number;
  readonly object: KubernetesObject;
}

/** The state of the cluster, apart from the undo's own keys, that the planner needs. */
export interface UndoContext extends OtherOwners {
  readonly endedLeases: ReadonlySet<bigint>;
  /**
   * The uncertain steps whose keys still had their old values at the last revision that may be from before
   * the given time.
   */
  readonly proven: ReadonlySet<UndoStep>;
  /** The last values of the deleted CronJobs that may repeat a run, as far as the history has them. */
  readonly deletedCronJobs: ReadonlyMap<string, Uint8Array>;
  /**
   * The live Services of all namespaces, if a step writes a Service. `undefined` if the user may not read
   * them.
   */
  readonly services: readonly LiveObject[] | undefined;
  /** The encryption keys that live objects use, as {@link encryptionKeyUsageId} names them. */
  readonly usedEncryptionKeys: ReadonlySet<string>;
}

export interface UndoPlan {
  /** One step for each key that differs. */
  readonly steps: readonly UndoStep[];
  readonly order: WriteOrder;
  readonly hazards: readonly Hazard[];
}

const UNSAFE_TEXTS: Readonly<Record<keyof WriteOrder["unsafe"], string>> = {
  encrypted: "encrypted objects hide their owners",
  tooLarge: "an owner and its dependants don't fit into one transaction",
  chained: "the garbage collector remembers the owner of their owner as deleted",
};

export function planUndo(
  differing: readonly UndoStep[],
  context: UndoContext,
  request: UndoRequest,
): UndoPlan {
  const certain = differing.map((step): UndoStep => {
    const isUncertain = step.isUncertain === true && !context.proven.has(step);
    const deleted = step.action === "rerun" ? context.deletedCronJobs.get(step.past.keyText) : undefined;
    const continuesSchedule = deleted !== undefined && !mayRepeatRun(step.past.value, request.time, deleted);
    const certainAction = continuesSchedule ? "create" : step.action;
    const action = isUncertain && request.isUnreviewed ? "uncertain" : certainAction;
    return withEndedLeases({ ...step, action, isUncertain }, context.endedLeases);
  });
  const steps = withOwnership(certain, context);
  const order = writeOrder(steps);
  const writes = steps.filter((step) => isWrite(step) && step.object !== undefined);
  return {
    steps,
    order,
    hazards: [
      ...orderHazards(order),
      ...addressHazards(writes, context),
      ...encryptionKeyHazards(writes, context),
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
 * Returns true for a key that the user requested but that isn't restored. Objects that controllers recreate
 * and expired events don't count.
 */
export function isNotRestored(step: UndoStep): boolean {
  return !isWrite(step) && step.action !== "managed" && step.object?.path !== "events";
}

/**
 * Returns an id for the pair of an object's resource and encryption key. The API server has a separate list
 * of encryption keys for each resource.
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
      `There is no safe order for these writes, because ${UNSAFE_TEXTS[reason]}: ${listKeyNames(unsafe[reason])}. ` +
      "Stop kube-controller-manager and your operators until the undo is done",
  }));
}

function addressHazards(
  writes: readonly UndoStep[],
  { services, pastRevision, restored }: UndoContext,
): Hazard[] {
  const serviceWrites = writes.filter(({ object }) => object!.path === "services/specs");
  const written = new Set(serviceWrites.map(({ past }) => past.keyText));
  const others = services?.filter(({ keyText }) => !written.has(keyText)) ?? [];
  const holders = new Map(
    others.flatMap(({ keyText, object }) => object.addresses.map((address) => [address, keyText])),
  );
  const texts = serviceWrites.flatMap(({ past, object }) =>
    object!.addresses
      .filter((address) => holders.has(address))
      .map(
        (address) =>
          `${past.keyText} comes back with the ${address}, which ${holders.get(address)} has now. ` +
          "Delete that one first and create it again afterwards, or both get the traffic",
      ),
  );
  // Only a Service that was written since can have taken an address.
  const changedServices = others.filter(
    ({ keyText, modRevision }) => modRevision > pastRevision && !restored.has(keyText),
  );
  const isHidden = services === undefined || changedServices.some(({ object }) => object.isEncrypted);
  const unknown = serviceWrites.filter(
    ({ object }) => isHidden || (object!.isEncrypted && changedServices.length > 0),
  );
  if (unknown.length > 0)
    texts.push(
      `Another Service may have taken an address of ${listKeyNames(unknown)}, but this command can't read them all. Check that with kubectl`,
    );
  return texts.map((text) => ({ confirmation: "address-conflict", text }));
}

function encryptionKeyHazards(
  writes: readonly UndoStep[],
  { usedEncryptionKeys: usedKeys }: UndoContext,
): Hazard[] {
  const unused = writes.filter(
    ({ object }) => object!.encryptionKey && !usedKeys.has(encryptionKeyUsageId(object)!),
  );
  return [...Map.groupBy(unused, ({ object }) => encryptionKeyUsageId(object)).values()].map((steps) => {
    const { path, encryptionKey } = steps[0]!.object!;
    return {
      confirmation: "encryption-key",
      text:
        `Found no live object in ${path} with the encryption key ${encryptionKey}, which these need: ${listKeyNames(steps)}. ` +
        `Make sure that the API servers still have that key. Otherwise every list of ${path} fails`,
    };
  });
}
