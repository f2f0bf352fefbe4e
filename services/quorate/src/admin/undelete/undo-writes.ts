import { pushAll } from "@quorate/base";
import { compare, operation, QuorateError, type QuorateClient } from "@quorate/client";
import { withRetries } from "../../connection/retries";
import { isAsBefore, isWrite, withoutEndedLeases, type UndoStep } from "./undo-plan";

/** One transaction, within the default limits of a cluster. */
const BATCH = { keys: 128, bytes: 1024 * 1024 };

type Client = Pick<QuorateClient, "txn" | "get" | "timeToLive">;

/**
 * Writes the keys of a plan, each only if it hasn't changed since.
 *
 * They are written in the order in which they were once created, and many at one revision. So an object of Kubernetes comes back after its
 * namespace and its owner. Otherwise the garbage collector would delete it, or a controller would replace it by one with another UID.
 *
 * @param progress Called after each transaction but the last.
 * @returns The steps, each with what was really done.
 */
export async function carryOut(
  steps: readonly UndoStep[],
  client: Client,
  progress?: () => void,
): Promise<UndoStep[]> {
  const done = steps.filter((step) => !isWrite(step));
  let [batch, bytes]: [UndoStep[], number] = [[], 0];
  for (const step of steps.filter(isWrite).sort((a, b) => a.past.createRevision - b.past.createRevision)) {
    const size = 2 * step.past.key.length + step.past.value.length;
    if (batch.length === BATCH.keys || bytes + size > BATCH.bytes) {
      pushAll(done, await write(batch, client));
      progress?.();
      [batch, bytes] = [[], 0];
    }
    batch.push(step);
    bytes += size;
  }
  return [...done, ...(await write(batch, client))];
}

async function write(steps: readonly UndoStep[], client: Client): Promise<UndoStep[]> {
  if (steps.length === 0) return [];
  const transaction = client
    .txn()
    .if(...steps.map(({ past, modRevision }) => compare.modRevision(past.key, "=", modRevision)))
    .then(...steps.map(({ past }) => operation.put(past.key, past.value, { lease: past.lease })));
  try {
    // The conditions make a repetition harmless.
    const { succeeded } = await withRetries((options) => transaction.commit(options));
    return succeeded ? [...steps] : await writeUnchanged(steps, client);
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
  const now = await Promise.all(
    steps.map(({ past }) => withRetries((options) => client.get(past.key, options))),
  );
  const [left, settled]: [UndoStep[], UndoStep[]] = [[], []];
  for (const [at, step] of steps.entries()) {
    const current = now[at];
    if ((current?.modRevision ?? 0) === step.modRevision) left.push(step);
    // An attempt whose answer was lost may have written it.
    else
      settled.push(
        current !== undefined && isAsBefore(current, step.past) ? step : { ...step, action: "changed" },
      );
  }
  return [...settled, ...(await write(left, client))];
}
