/**
 * Writes the transactions of an undo. Each key is written only if it hasn't changed since the plan was made.
 *
 * A cluster allows 128 conditions in a transaction, which is too few for a Kubernetes owner with all its
 * dependants. So a larger transaction is nested: each key gets a sub-transaction, with conditions on the key
 * and on its owners. All sub-transactions run at one revision.
 */
import { equalBytes, pause, pushAll } from "@quorate/base";
import { compare, operation, QuorateError, type KeyValue, type QuorateClient } from "@quorate/client";
import { forEachConcurrently, withRetries } from "../../connection/retries";
import { findEndedLeases, firstVersionOf } from "./read-plan";
import {
  hasSameContent,
  isRecreatedObject,
  isWrite,
  restoredVersion,
  withEndedLeases,
  type UndoStep,
} from "./undo-step";
import { NESTED_TXN_SHAPE, type WriteOrder } from "./write-order";

const FLAT_TXN_KEYS_MAX = 128;
/**
 * The pause between two stages of an undo (a stage is a group of transactions). During the pause, the caches
 * of Kubernetes' controllers receive the objects that the previous stage wrote.
 */
const CONTROLLER_CACHE_SYNC_MS = 1000;

type Client = Pick<QuorateClient, "txn" | "get" | "timeToLive">;

/**
 * Writes the stages of an undo in order.
 *
 * @param onProgress Called after each transaction, with the number of keys in the transaction.
 * @returns The steps, each with the action that was actually taken.
 */
export async function writeUndo(
  writeOrder: WriteOrder,
  client: Client,
  onProgress?: (keyCount: number) => void,
): Promise<UndoStep[]> {
  const writer = new UndoWriter(writeOrder, client);
  for (const stage of writeOrder.stages) {
    if (writer.finishedSteps.length > 0) await pause(CONTROLLER_CACHE_SYNC_MS);
    for (const steps of stage) {
      await writer.write(steps);
      onProgress?.(steps.length);
    }
  }
  return writer.finishedSteps;
}

class UndoWriter {
  /** The steps that have been written or skipped, each with the action that was actually taken. */
  readonly finishedSteps: UndoStep[] = [];
  /**
   * The steps whose Kubernetes objects can't be restored, because somebody deleted or replaced them after the
   * plan was made. The objects that they own are skipped too.
   */
  readonly #unrestorableSteps = new Set<UndoStep>();
  /**
   * Maps a planned step to an updated copy, if the status of its Kubernetes object has changed since the plan
   * was made.
   */
  readonly #refreshedSteps = new Map<UndoStep, UndoStep>();

  constructor(
    private readonly order: WriteOrder,
    private readonly client: Client,
  ) {}

  async write(plannedSteps: readonly UndoStep[]): Promise<void> {
    const steps = plannedSteps.filter((step) => !this.#skipIfOrphaned(step));
    if (steps.length === 0) return;
    try {
      const { revision: writtenAtRevision, written: wasWrittenByIndex } = await this.#commit(steps);
      pushAll(
        this.finishedSteps,
        steps.filter((_, index) => wasWrittenByIndex[index]).map((step) => ({ ...step, writtenAtRevision })),
      );
      await this.write(await this.#selectStepsToRetry(steps.filter((_, index) => !wasWrittenByIndex[index])));
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      if (error.code === "NOT_FOUND") {
        const endedLeaseIds = await findEndedLeases(
          steps.filter(({ leaseHandling }) => leaseHandling !== "ended"),
          this.client,
        );
        if (endedLeaseIds.size === 0) throw error;
        const leaseCheckedSteps = steps.map((step) => withEndedLeases(step, endedLeaseIds));
        pushAll(
          this.finishedSteps,
          leaseCheckedSteps.filter((step) => !isWrite(step)),
        );
        return await this.write(leaseCheckedSteps.filter(isWrite));
      }
      // The cluster's transaction limits may be lower than the defaults, so try again in two halves.
      if (error.code !== "INVALID_ARGUMENT" || steps.length === 1) throw error;
      const halfLength = Math.ceil(steps.length / 2);
      await this.write(steps.slice(0, halfLength));
      await this.write(steps.slice(halfLength));
    }
  }

  /**
   * Skips a step if an owner of its Kubernetes object couldn't be restored. Returns true if the step was
   * skipped.
   */
  #skipIfOrphaned(step: UndoStep): boolean {
    if (this.order.owners.get(step)?.some((owner) => this.#unrestorableSteps.has(owner)) !== true)
      return false;
    if (step.action === "create") this.#unrestorableSteps.add(step);
    this.finishedSteps.push({ ...step, action: "orphan" });
    return true;
  }

  async #commit(
    steps: readonly UndoStep[],
  ): Promise<{ readonly revision: number; readonly written: boolean[] }> {
    const unchangedCondition = (step: UndoStep) =>
      compare.modRevision(step.past.key, "=", this.#expectedModRevision(step));
    const putOperation = (step: UndoStep) => {
      const { past, leaseHandling } = this.#refreshedSteps.get(step) ?? step;
      return operation.put(past.key, past.value, { lease: leaseHandling === "ended" ? 0n : past.lease });
    };
    // Retrying is safe, because the conditions on mod revisions keep a key from being written twice.
    const commitWithRetries = (transaction: ReturnType<Client["txn"]>) =>
      withRetries((options) => transaction.commit(options));
    if (steps.length <= FLAT_TXN_KEYS_MAX) {
      const flatTxn = this.client.txn().if(...steps.map(unchangedCondition));
      const { revision, succeeded } = await commitWithRetries(flatTxn.then(...steps.map(putOperation)));
      return { revision, written: steps.map(() => succeeded) };
    }
    const stepsInTransaction = new Set(steps);
    const perKeyTxns = steps.map((step) => {
      const stepAndOwners = new Set([step]);
      for (const dependant of stepAndOwners)
        for (const owner of this.order.owners.get(dependant) ?? [])
          if (stepsInTransaction.has(owner)) stepAndOwners.add(owner);
      const conditions = [...stepAndOwners].slice(0, NESTED_TXN_SHAPE.conditions).map(unchangedCondition);
      return operation.txn({ conditions, then: [putOperation(step)], otherwise: [] });
    });
    const groupTxns = Array.from(
      { length: Math.ceil(perKeyTxns.length / NESTED_TXN_SHAPE.keys) },
      (_, index) =>
        operation.txn({
          conditions: [],
          then: perKeyTxns.slice(index * NESTED_TXN_SHAPE.keys, (index + 1) * NESTED_TXN_SHAPE.keys),
          otherwise: [],
        }),
    );
    const { revision, results } = await commitWithRetries(this.client.txn().then(...groupTxns));
    const perKeyResults = results.flatMap((part) => (part.kind === "txn" ? part.results : []));
    return { revision, written: perKeyResults.map((outcome) => outcome.kind === "txn" && outcome.succeeded) };
  }

  /**
   * Reads the keys of a failed transaction again. Records the outcome for the keys that have changed, and
   * returns the steps of the unchanged keys for a retry.
   */
  async #selectStepsToRetry(steps: readonly UndoStep[]): Promise<UndoStep[]> {
    const unchangedSteps = new Set<UndoStep>();
    await forEachConcurrently(steps, async (step) => {
      const currentKeyValue = await withRetries((options) => this.client.get(step.past.key, options));
      const isUnchanged = (currentKeyValue?.modRevision ?? 0) === this.#expectedModRevision(step);
      if (isUnchanged || (currentKeyValue !== undefined && this.#tryRefreshStatus(step, currentKeyValue)))
        return void unchangedSteps.add(step);
      const isSameObject = currentKeyValue !== undefined && (await this.#isSameObject(step, currentKeyValue));
      if (!isSameObject) this.#unrestorableSteps.add(step);
      // An earlier attempt whose response was lost may have written the key, and a Kubernetes controller may
      // have changed the object since.
      const hasOldValue = currentKeyValue !== undefined && equalBytes(currentKeyValue.value, step.past.value);
      const isAlreadyWritten =
        currentKeyValue !== undefined &&
        (hasSameContent(currentKeyValue, step.past, step.object) ||
          (step.leaseHandling === "ended" && hasOldValue) ||
          (isSameObject && step.action === "create"));
      this.finishedSteps.push(
        isAlreadyWritten
          ? { ...step, writtenAtRevision: currentKeyValue.modRevision }
          : { ...step, action: "changed" },
      );
    });
    return steps.filter((step) => unchangedSteps.has(step));
  }

  #expectedModRevision(step: UndoStep): number {
    return (this.#refreshedSteps.get(step) ?? step).live?.modRevision ?? 0;
  }

  /**
   * Updates a step if only the `status` of its Kubernetes object has changed since the plan, and returns true
   * in that case. The status of a failing workload changes all the time, and such changes must not block the
   * undo.
   */
  #tryRefreshStatus(step: UndoStep, current: KeyValue): boolean {
    if (
      step.object === undefined ||
      step.live === undefined ||
      !hasSameContent(current, step.live, step.object)
    )
      return false;
    const versionToWrite = restoredVersion({ ...step, live: current });
    if (versionToWrite !== undefined)
      this.#refreshedSteps.set(step, { ...step, past: versionToWrite, live: current });
    return versionToWrite !== undefined;
  }

  async #isSameObject({ past, object }: UndoStep, current: KeyValue): Promise<boolean> {
    return (
      object !== undefined &&
      !isRecreatedObject(object, past, current, await firstVersionOf(current, this.client))
    );
  }
}
