/**
 * Writes the transactions of an undo, each key only if it hasn't changed since the plan.
 *
 * A cluster allows 128 conditions in a transaction, which is too few for an owner with all its dependants. So a larger one is nested: each key
 * gets a transaction of its own, with conditions on itself and on its owners. All of them run at one revision.
 */
import { equalBytes, pause, pushAll } from "@quorate/base";
import { compare, operation, QuorateError, type KeyValue, type QuorateClient } from "@quorate/client";
import { forEachConcurrently, withRetries } from "../../connection/retries";
import { endedLeases, firstVersionOf } from "./read-plan";
import {
  isAsBefore,
  isCreatedAnew,
  isWrite,
  restoredVersion,
  withEndedLeases,
  type UndoStep,
} from "./undo-step";
import { NESTING, type WriteOrder } from "./write-order";

const FLAT_KEYS_MAX = 128;
/** Time for the controllers' caches to get the objects of a stage, in milliseconds. */
const CACHE_MS = 1000;

type Client = Pick<QuorateClient, "txn" | "get" | "timeToLive">;

/**
 * @param progress Called after each transaction, with its number of keys.
 * @returns The steps, each with what was really done.
 */
export async function carryOut(
  order: WriteOrder,
  client: Client,
  progress?: (keys: number) => void,
): Promise<UndoStep[]> {
  const writer = new UndoWriter(order, client);
  for (const stage of order.stages) {
    if (writer.done.length > 0) await pause(CACHE_MS);
    for (const steps of stage) {
      await writer.write(steps);
      progress?.(steps.length);
    }
  }
  return writer.done;
}

class UndoWriter {
  readonly done: UndoStep[] = [];
  /** The objects that don't come back after all, because somebody has deleted or replaced them meanwhile. */
  readonly #lost = new Set<UndoStep>();
  /** The steps whose objects have got a newer status meanwhile. */
  readonly #renewed = new Map<UndoStep, UndoStep>();

  constructor(
    private readonly order: WriteOrder,
    private readonly client: Client,
  ) {}

  async write(wanted: readonly UndoStep[]): Promise<void> {
    const steps = wanted.filter((step) => !this.#leavesOrphan(step));
    if (steps.length === 0) return;
    try {
      const { revision: writtenAt, written } = await this.#commit(steps);
      pushAll(
        this.done,
        steps.filter((_, at) => written[at]).map((step) => ({ ...step, writtenAt })),
      );
      await this.write(await this.#stillUnchanged(steps.filter((_, at) => !written[at])));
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
      // The cluster may allow less in one transaction.
      if (error.code !== "INVALID_ARGUMENT" || steps.length === 1) throw error;
      const half = Math.ceil(steps.length / 2);
      await this.write(steps.slice(0, half));
      await this.write(steps.slice(half));
    }
  }

  #leavesOrphan(step: UndoStep): boolean {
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
      const { past, leaseNeed } = this.#renewed.get(step) ?? step;
      return operation.put(past.key, past.value, { lease: leaseNeed === "ended" ? 0n : past.lease });
    };
    // The conditions make a repetition harmless.
    const commit = (transaction: ReturnType<Client["txn"]>) =>
      withRetries((options) => transaction.commit(options));
    if (steps.length <= FLAT_KEYS_MAX) {
      const flat = this.client.txn().if(...steps.map(isUnchanged));
      const { revision, succeeded } = await commit(flat.then(...steps.map(put)));
      return { revision, written: steps.map(() => succeeded) };
    }
    const together = new Set(steps);
    const singles = steps.map((step) => {
      const needed = new Set([step]);
      for (const one of needed)
        for (const owner of this.order.owners.get(one) ?? []) if (together.has(owner)) needed.add(owner);
      const conditions = [...needed].slice(0, NESTING.conditions).map(isUnchanged);
      return operation.txn({ conditions, then: [put(step)], otherwise: [] });
    });
    const parts = Array.from({ length: Math.ceil(singles.length / NESTING.keys) }, (_, at) =>
      operation.txn({
        conditions: [],
        then: singles.slice(at * NESTING.keys, (at + 1) * NESTING.keys),
        otherwise: [],
      }),
    );
    const { revision, results } = await commit(this.client.txn().then(...parts));
    const outcomes = results.flatMap((part) => (part.kind === "txn" ? part.results : []));
    return { revision, written: outcomes.map((one) => one.kind === "txn" && one.succeeded) };
  }

  /** Settles the keys whose conditions have failed, and returns the others. */
  async #stillUnchanged(steps: readonly UndoStep[]): Promise<UndoStep[]> {
    const unchanged = new Set<UndoStep>();
    await forEachConcurrently(steps, async (step) => {
      const current = await withRetries((options) => this.client.get(step.past.key, options));
      const isUnchanged = (current?.modRevision ?? 0) === this.#expectedRevision(step);
      if (isUnchanged || (current !== undefined && this.#renews(step, current)))
        return void unchanged.add(step);
      const isSame = current !== undefined && (await this.#isSameObject(step, current));
      if (!isSame) this.#lost.add(step);
      // An attempt whose response was lost may have written it, and a controller may have changed it since.
      const hasOldValue = current !== undefined && equalBytes(current.value, step.past.value);
      const isWritten =
        current !== undefined &&
        (isAsBefore(current, step.past, step.object) ||
          (step.leaseNeed === "ended" && hasOldValue) ||
          (isSame && step.action === "create"));
      this.done.push(
        isWritten ? { ...step, writtenAt: current.modRevision } : { ...step, action: "changed" },
      );
    });
    return steps.filter((step) => unchanged.has(step));
  }

  #expectedRevision(step: UndoStep): number {
    return (this.#renewed.get(step) ?? step).live?.modRevision ?? 0;
  }

  /** The status of a failing workload changes all the time. That must not keep its undo from being written. */
  #renews(step: UndoStep, current: KeyValue): boolean {
    if (step.object === undefined || step.live === undefined || !isAsBefore(current, step.live, step.object))
      return false;
    const past = restoredVersion({ ...step, live: current });
    if (past !== undefined) this.#renewed.set(step, { ...step, past, live: current });
    return past !== undefined;
  }

  async #isSameObject({ past, object }: UndoStep, current: KeyValue): Promise<boolean> {
    return (
      object !== undefined &&
      !isCreatedAnew(object, past, current, await firstVersionOf(current, this.client))
    );
  }
}
