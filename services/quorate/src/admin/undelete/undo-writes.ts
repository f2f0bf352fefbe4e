/**
 * Writes the transactions of an undo, each key only if it hasn't changed since the plan.
 *
 * A cluster allows 128 conditions in a transaction, which is too few for an owner with all its dependants. So
 * a larger one is nested: each key gets a transaction of its own, with conditions on itself and on its
 * owners. All of them run at one revision.
 */
import { equalBytes, pause, pushAll } from "@quorate/base";
import { compare, operation, QuorateError, type KeyValue, type QuorateClient } from "@quorate/client";
import { forEachConcurrently, withRetries } from "../../connection/retries";
import { endedLeases, firstVersionOf } from "./read-plan";
import {
  hasSameContent,
  isRecreatedObject,
  isWrite,
  restoredVersion,
  withEndedLeases,
  type UndoStep,
} from "./undo-step";
import { NESTING, type WriteOrder } from "./write-order";

const FLAT_KEYS_MAX = 128;
/** The pause between stages, in which the controllers' caches receive the objects of the previous stage. */
const CACHE_SYNC_MS = 1000;

type Client = Pick<QuorateClient, "txn" | "get" | "timeToLive">;

/**
 * Writes the stages of an undo in order.
 *
 * @param progress Called after each transaction, with its number of keys.
 * @returns The steps, each with what was really done.
 */
export async function writeUndo(
  order: WriteOrder,
  client: Client,
  progress?: (keys: number) => void,
): Promise<UndoStep[]> {
  const writer = new UndoWriter(order, client);
  for (const stage of order.stages) {
    if (writer.done.length > 0) await pause(CACHE_SYNC_MS);
    for (const steps of stage) {
      await writer.write(steps);
      progress?.(steps.length);
    }
  }
  return writer.done;
}

class UndoWriter {
  readonly done: UndoStep[] = [];
  /**
   * The objects that aren't restored after all, because somebody has deleted or replaced them since the plan.
   */
  readonly #lost = new Set<UndoStep>();
  /** For each step whose live object has got a newer status since the plan, the updated step. */
  readonly #refreshed = new Map<UndoStep, UndoStep>();

  constructor(
    private readonly order: WriteOrder,
    private readonly client: Client,
  ) {}

  async write(planned: readonly UndoStep[]): Promise<void> {
    const steps = planned.filter((step) => !this.#skipIfOrphaned(step));
    if (steps.length === 0) return;
    try {
      const { revision: writtenAt, written } = await this.#commit(steps);
      pushAll(
        this.done,
        steps.filter((_, index) => written[index]).map((step) => ({ ...step, writtenAt })),
      );
      await this.write(await this.#stillUnchanged(steps.filter((_, index) => !written[index])));
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      if (error.code === "NOT_FOUND") {
        const ended = await endedLeases(
          steps.filter(({ leaseNeed }) => leaseNeed !== "ended"),
          this.client,
        );
        if (ended.size === 0) throw error;
        const checked = steps.map((step) => withEndedLeases(step, ended));
        pushAll(
          this.done,
          checked.filter((step) => !isWrite(step)),
        );
        return await this.write(checked.filter(isWrite));
      }
      // The cluster's transaction limits may be lower than the defaults, so try again in two halves.
      if (error.code !== "INVALID_ARGUMENT" || steps.length === 1) throw error;
      const half = Math.ceil(steps.length / 2);
      await this.write(steps.slice(0, half));
      await this.write(steps.slice(half));
    }
  }

  /** Skips a step if one of its owners was lost, and returns true if it did. */
  #skipIfOrphaned(step: UndoStep): boolean {
    if (this.order.owners.get(step)?.some((owner) => this.#lost.has(owner)) !== true) return false;
    if (step.action === "create") this.#lost.add(step);
    this.done.push({ ...step, action: "orphan" });
    return true;
  }

  async #commit(
    steps: readonly UndoStep[],
  ): Promise<{ readonly revision: number; readonly written: boolean[] }> {
    const isUnchanged = (step: UndoStep) =>
      compare.modRevision(step.past.key, "=", this.#expectedRevision(step));
    const put = (step: UndoStep) => {
      const { past, leaseNeed } = this.#refreshed.get(step) ?? step;
      return operation.put(past.key, past.value, { lease: leaseNeed === "ended" ? 0n : past.lease });
    };
    // The conditions make a retry harmless.
    const commit = (transaction: ReturnType<Client["txn"]>) =>
      withRetries((options) => transaction.commit(options));
    if (steps.length <= FLAT_KEYS_MAX) {
      const flat = this.client.txn().if(...steps.map(isUnchanged));
      const { revision, succeeded } = await commit(flat.then(...steps.map(put)));
      return { revision, written: steps.map(() => succeeded) };
    }
    const inTransaction = new Set(steps);
    const perKeyTxns = steps.map((step) => {
      const needed = new Set([step]);
      for (const dependant of needed)
        for (const owner of this.order.owners.get(dependant) ?? [])
          if (inTransaction.has(owner)) needed.add(owner);
      const conditions = [...needed].slice(0, NESTING.conditions).map(isUnchanged);
      return operation.txn({ conditions, then: [put(step)], otherwise: [] });
    });
    const parts = Array.from({ length: Math.ceil(perKeyTxns.length / NESTING.keys) }, (_, index) =>
      operation.txn({
        conditions: [],
        then: perKeyTxns.slice(index * NESTING.keys, (index + 1) * NESTING.keys),
        otherwise: [],
      }),
    );
    const { revision, results } = await commit(this.client.txn().then(...parts));
    const outcomes = results.flatMap((part) => (part.kind === "txn" ? part.results : []));
    return { revision, written: outcomes.map((outcome) => outcome.kind === "txn" && outcome.succeeded) };
  }

  /**
   * Reads the keys of a failed transaction again. Records the outcome for those that have changed, and
   * returns the others for a retry.
   */
  async #stillUnchanged(steps: readonly UndoStep[]): Promise<UndoStep[]> {
    const unchanged = new Set<UndoStep>();
    await forEachConcurrently(steps, async (step) => {
      const current = await withRetries((options) => this.client.get(step.past.key, options));
      const isUnchanged = (current?.modRevision ?? 0) === this.#expectedRevision(step);
      if (isUnchanged || (current !== undefined && this.#tryRefreshStatus(step, current)))
        return void unchanged.add(step);
      const isSame = current !== undefined && (await this.#isSameObject(step, current));
      if (!isSame) this.#lost.add(step);
      // An attempt whose response was lost may have written it, and a controller may have changed it since.
      const hasOldValue = current !== undefined && equalBytes(current.value, step.past.value);
      const isWritten =
        current !== undefined &&
        (hasSameContent(current, step.past, step.object) ||
          (step.leaseNeed === "ended" && hasOldValue) ||
          (isSame && step.action === "create"));
      this.done.push(
        isWritten ? { ...step, writtenAt: current.modRevision } : { ...step, action: "changed" },
      );
    });
    return steps.filter((step) => unchanged.has(step));
  }

  #expectedRevision(step: UndoStep): number {
    return (this.#refreshed.get(step) ?? step).live?.modRevision ?? 0;
  }

  /**
   * Updates a step if only the live object's status has changed, and returns true if it did. The status of a
   * failing workload changes all the time, and that must not block its undo.
   */
  #tryRefreshStatus(step: UndoStep, current: KeyValue): boolean {
    if (
      step.object === undefined ||
      step.live === undefined ||
      !hasSameContent(current, step.live, step.object)
    )
      return false;
    const past = restoredVersion({ ...step, live: current });
    if (past !== undefined) this.#refreshed.set(step, { ...step, past, live: current });
    return past !== undefined;
  }

  async #isSameObject({ past, object }: UndoStep, current: KeyValue): Promise<boolean> {
    return (
      object !== undefined &&
      !isRecreatedObject(object, past, current, await firstVersionOf(current, this.client))
    );
  }
}
