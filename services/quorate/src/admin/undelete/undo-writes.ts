import { pause, pushAll } from "@quorate/base";
import { compare, operation, QuorateError, type KeyValue, type QuorateClient } from "@quorate/client";
import { forEachConcurrently, withRetries } from "../../connection/retries";
import { firstValueOf, withoutEndedLeases } from "./undo-plan";
import { isAsBefore, isCreatedAnew, isWrite, type UndoStep } from "./undo-step";
import { opensNamespace, type WriteOrder } from "./write-order";

/** A cluster allows 128 operations by default. A nested transaction gets what its parent leaves of those, so 64 of them hold 64 each. */
const [OPERATIONS_MAX, NESTED_OPERATIONS] = [128, 64];
/** Time for the controllers' caches to get the objects, before their namespace lets them create any, in milliseconds. */
const CACHE_MS = 1000;

type Client = Pick<QuorateClient, "txn" | "get" | "timeToLive">;

/**
 * Writes the keys of a plan, each only if it hasn't changed since.
 *
 * @param progress Called after each transaction.
 * @returns The steps, each with what was really done.
 */
export async function carryOut(
  { transactions }: Pick<WriteOrder, "transactions">,
  client: Client,
  progress?: () => void,
): Promise<UndoStep[]> {
  const done: UndoStep[] = [];
  for (const steps of transactions) {
    if (done.length > 0 && steps.some(opensNamespace)) await pause(CACHE_MS);
    pushAll(done, await write(steps, client));
    progress?.();
  }
  return done;
}

/** @returns The revision, or `undefined` if a key has changed. Of nested transactions, the others have then written their keys. */
async function commit(steps: readonly UndoStep[], client: Client): Promise<number | undefined> {
  const planOf = (part: readonly UndoStep[]) => ({
    conditions: part.map(({ past, modRevision }) => compare.modRevision(past.key, "=", modRevision)),
    then: part.map(({ past }) => operation.put(past.key, past.value, { lease: past.lease })),
    otherwise: [],
  });
  const parts = Array.from({ length: Math.ceil(steps.length / NESTED_OPERATIONS) }, (_, at) =>
    steps.slice(at * NESTED_OPERATIONS, (at + 1) * NESTED_OPERATIONS),
  );
  const plan =
    steps.length <= OPERATIONS_MAX
      ? planOf(steps)
      : { conditions: [], then: parts.map((part) => operation.txn(planOf(part))) };
  const transaction = client
    .txn()
    .if(...plan.conditions)
    .then(...plan.then);
  // The conditions make a repetition harmless.
  const { succeeded, revision, results } = await withRetries((options) => transaction.commit(options));
  return succeeded && results.every((result) => result.kind !== "txn" || result.succeeded)
    ? revision
    : undefined;
}

async function write(steps: readonly UndoStep[], client: Client): Promise<UndoStep[]> {
  if (steps.length === 0) return [];
  try {
    const writtenAt = await commit(steps, client);
    return writtenAt === undefined
      ? await writeUnchanged(steps, client)
      : steps.map((step) => ({ ...step, writtenAt }));
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    if (error.code === "NOT_FOUND") {
      const checked = await withoutEndedLeases(steps, client);
      if (checked.every(isWrite)) throw error;
      return [...checked.filter((step) => !isWrite(step)), ...(await write(checked.filter(isWrite), client))];
    }
    // The cluster may allow less in one transaction.
    if (error.code !== "INVALID_ARGUMENT" || steps.length === 1) throw error;
    const half = Math.ceil(steps.length / 2);
    return [...(await write(steps.slice(0, half), client)), ...(await write(steps.slice(half), client))];
  }
}

/** Finds the keys for which a transaction has failed, and writes the others. */
async function writeUnchanged(steps: readonly UndoStep[], client: Client): Promise<UndoStep[]> {
  const now = new Map<UndoStep, KeyValue | undefined>();
  await forEachConcurrently(steps, async (step) => {
    now.set(step, await withRetries((options) => client.get(step.past.key, options)));
  });
  const [left, settled]: [UndoStep[], UndoStep[]] = [[], []];
  for (const step of steps) {
    const current = now.get(step);
    if ((current?.modRevision ?? 0) === step.modRevision) left.push(step);
    // A nested transaction, or an attempt whose answer was lost, may have written it.
    else if (current !== undefined && (await wasWritten(step, current, client)))
      settled.push({ ...step, writtenAt: current.modRevision });
    else settled.push({ ...step, action: "changed" });
  }
  return [...settled, ...(await write(left, client))];
}

/** A controller may change an object as soon as it is back. */
async function wasWritten(
  { past, object, action }: UndoStep,
  current: KeyValue,
  client: Client,
): Promise<boolean> {
  if (isAsBefore(current, past)) return true;
  if (object === undefined || action !== "create") return false;
  return !isCreatedAnew(past, current, await firstValueOf(current, client));
}
