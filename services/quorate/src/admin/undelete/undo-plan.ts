/**
 * The planner of every undo. It is pure: `read-plan.ts` asks the cluster, and `undo-writes.ts` acts.
 *
 * `stepFor` has judged each key by itself, while the past was streamed. This file judges the steps together: their leases and owners, the
 * order of the writes, and what only the user can rule out.
 */
import { mayRepeatRun } from "./cron-jobs";
import type { KubernetesObject } from "./kubernetes-objects";
import { withOwnership, type OtherOwners } from "./ownership";
import { isWrite, namesOf, withEndedLeases, type UndoRequest, type UndoStep } from "./undo-step";
import { writeOrder, type WriteOrder } from "./write-order";

/** The values of `--confirm`. */
export const CONFIRMATIONS = ["controllers-stopped", "address-conflict", "encryption-key"] as const;
export type Confirmation = (typeof CONFIRMATIONS)[number];

/** A danger for which `--yes` is not enough. */
export interface Hazard {
  readonly confirmation: Confirmation;
  readonly text: string;
}

export interface LiveObject {
  readonly keyText: string;
  readonly modRevision: number;
  readonly object: KubernetesObject;
}

/** What the cluster has beside the keys of the steps. */
export interface Surroundings extends OtherOwners {
  readonly endedLeases: ReadonlySet<bigint>;
  /** The uncertain steps whose keys still had their old values at the last revision that may be from before the given time. */
  readonly proven: ReadonlySet<UndoStep>;
  /** The last values of the deleted CronJobs that may repeat a run, as far as the history has them. */
  readonly deletedCronJobs: ReadonlyMap<string, Uint8Array>;
  /** Of all namespaces, if a step writes a Service. `undefined` if the user may not read them. */
  readonly services: readonly LiveObject[] | undefined;
  /** The encryption keys that live objects use, as {@link keyUseOf} names them. */
  readonly usedKeys: ReadonlySet<string>;
}

export interface UndoPlan {
  /** For the keys that differ. */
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
  around: Surroundings,
  request: UndoRequest,
): UndoPlan {
  const certain = differing.map((step): UndoStep => {
    const isUncertain = step.isUncertain === true && !around.proven.has(step);
    const deleted = step.action === "rerun" ? around.deletedCronJobs.get(step.past.keyText) : undefined;
    const goesOn = deleted !== undefined && !mayRepeatRun(step.past.value, request.time, deleted);
    const action = isUncertain && request.isUnseen ? "uncertain" : goesOn ? "create" : step.action;
    return withEndedLeases({ ...step, action, isUncertain }, around.endedLeases);
  });
  const steps = withOwnership(certain, around);
  const order = writeOrder(steps);
  const writes = steps.filter((step) => isWrite(step) && step.object !== undefined);
  return {
    steps,
    order,
    hazards: [...unsafeOrder(order), ...takenAddresses(writes, around), ...lostKeys(writes, around)],
  };
}

/** Returns the values of `--confirm` that lift the hazards. */
export function confirmationsOf(hazards: readonly Hazard[]): Confirmation[] {
  return [...new Set(hazards.map(({ confirmation }) => confirmation))];
}

/** Returns the hazards that forbid the writes. */
export function unconfirmed({ hazards }: UndoPlan, confirmed: readonly string[] = []): Hazard[] {
  return hazards.filter(({ confirmation }) => !confirmed.includes(confirmation));
}

/** True for a key that was asked for and isn't back. Nobody misses what controllers make again, or an event that has expired. */
export function isMissed(step: UndoStep): boolean {
  return !isWrite(step) && step.action !== "managed" && step.object?.path !== "events";
}

/** The API server has a list of encryption keys for each resource. */
export function keyUseOf(object: KubernetesObject | undefined): string | undefined {
  return object?.encryptionKey && `${object.path} ${object.encryptionKey}`;
}

function unsafeOrder({ unsafe }: WriteOrder): Hazard[] {
  const reasons = (Object.keys(unsafe) as (keyof typeof unsafe)[]).filter(
    (reason) => unsafe[reason].length > 0,
  );
  return reasons.map((reason) => ({
    confirmation: "controllers-stopped",
    text:
      `There is no safe order for these writes, because ${UNSAFE_TEXTS[reason]}: ${namesOf(unsafe[reason])}. ` +
      "Stop kube-controller-manager and your operators until the undo is done",
  }));
}

function takenAddresses(
  writes: readonly UndoStep[],
  { services, pastRevision, restored }: Surroundings,
): Hazard[] {
  const wanted = writes.filter(({ object }) => object!.path === "services/specs");
  const written = new Set(wanted.map(({ past }) => past.keyText));
  const others = services?.filter(({ keyText }) => !written.has(keyText)) ?? [];
  const holders = new Map(
    others.flatMap(({ keyText, object }) => object.addresses.map((one) => [one, keyText])),
  );
  const texts = wanted.flatMap(({ past, object }) =>
    object!.addresses
      .filter((address) => holders.has(address))
      .map(
        (address) =>
          `${past.keyText} comes back with the ${address}, which ${holders.get(address)} has now. ` +
          "Delete that one first and create it again afterwards, or both get the traffic",
      ),
  );
  // Only a Service that was written since can have taken an address.
  const rivals = others.filter(
    ({ keyText, modRevision }) => modRevision > pastRevision && !restored.has(keyText),
  );
  const isHidden = services === undefined || rivals.some(({ object }) => object.isEncrypted);
  const unknown = wanted.filter(({ object }) => isHidden || (object!.isEncrypted && rivals.length > 0));
  if (unknown.length > 0)
    texts.push(
      `Another Service may have taken an address of ${namesOf(unknown)}, but this command can't read them all. Check that with kubectl`,
    );
  return texts.map((text) => ({ confirmation: "address-conflict", text }));
}

function lostKeys(writes: readonly UndoStep[], { usedKeys }: Surroundings): Hazard[] {
  const unused = writes.filter(({ object }) => object!.encryptionKey && !usedKeys.has(keyUseOf(object)!));
  return [...Map.groupBy(unused, ({ object }) => keyUseOf(object)).values()].map((steps) => {
    const { path, encryptionKey } = steps[0]!.object!;
    return {
      confirmation: "encryption-key",
      text:
        `Found no live object in ${path} with the encryption key ${encryptionKey}, which these need: ${namesOf(steps)}. ` +
        `Make sure that the API servers still have that key. Otherwise every list of ${path} fails`,
    };
  });
}
