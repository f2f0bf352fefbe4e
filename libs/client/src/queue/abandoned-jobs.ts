// Finds the jobs of dead workers. The end of a lease deletes their keys in `taken`, and leaves nothing that leads to them.
//
// But members count the keys of a range without reading them all. So a range has abandoned jobs if it has more keys in `jobs` than in
// `ready` and `taken`, and halving such ranges finds them. An index of the jobs in progress would cost two more writes for each job, and
// every worker in another language would have to keep it.
import { concatBytes, EMPTY_BYTES, utf8 } from "@quorate/base";
import { operation, type TransactionPlan } from "../kv/transaction";
import { commit } from "../recipes/repeating-store";
import { between, type KeyRange } from "../values/key-range";
import type { OperationResult, TransactionResult } from "../values/results";
import { endTake } from "./end-take";
import type { Take } from "./ending";
import { readyBefore, traceIn } from "./job-trace";
import type { QueueContext } from "./queue-context";
import { AFTER_DIGITS, countOf, keysRead } from "./queue-keys";

/** A range of so many jobs is read instead of halved. */
const PAGE_JOBS = 256;
const PARTS = ["jobs", "ready", "taken"] as const;

/** Returns how many jobs are neither ready nor taken, given the counts of `jobs`, `ready` and `taken`. */
export function abandonedCount([jobs, ready, taken]: readonly OperationResult[]): number {
  return countOf(jobs) - countOf(ready) - countOf(taken);
}

/** Makes the jobs of dead workers ready again, or gives them up if that was their last attempt. @param hasNested See `QueueKeys.nested`. */
export async function returnAbandoned(
  hasNested: boolean,
  context: QueueContext,
  signal: AbortSignal,
): Promise<void> {
  const { client, keys } = context;
  const run = (plan: TransactionPlan): Promise<TransactionResult> => commit(client, plan, { signal });
  const idAt = utf8(keys.of("jobs")).length;

  /** @param to The end of the ids. Default: none. */
  async function search(from: Uint8Array, to?: Uint8Array): Promise<void> {
    const ranges = PARTS.map((part): KeyRange => {
      const keyOf = (id: Uint8Array): Uint8Array => concatBytes([utf8(keys.of(part)), id]);
      return between(keyOf(from), to === undefined ? keys.all(part).end! : keyOf(to));
    });
    const ends = (["ascending", "descending"] as const).map((order) =>
      operation.range(ranges[0]!, { keysOnly: true, limit: 1, sortBy: "key", order }),
    );
    const counts = ranges.map((range) => operation.range(range, { countOnly: true }));
    const { results } = await run({ conditions: [], then: [...counts, ...ends], otherwise: [] });
    if (abandonedCount(results) <= 0) return;
    if (countOf(results[0]) <= PAGE_JOBS) return returnAmong(ranges);
    const [first, last] = results.flatMap(keysRead).map(({ key }) => key.subarray(idAt));
    const middle = middleOf(first!, last!);
    await search(from, middle);
    await search(middle, to);
  }

  async function returnAmong(ranges: readonly KeyRange[]): Promise<void> {
    const then = ranges.map((range) => operation.range(range, { keysOnly: true }));
    const [jobs, ...states] = (await run({ conditions: [], then, otherwise: [] })).results.map(keysRead);
    const placed = new Set(states.flat().map((key) => keys.idOf("ready", key) ?? keys.idOf("taken", key)));
    const takes = jobs!.map((job) => ({ id: keys.idOf("jobs", job)!, revision: job.modRevision }));
    const abandoned = takes.filter(({ id }) => !placed.has(id));
    await Promise.all(abandoned.map(returnOne));
  }

  async function returnOne(take: Take): Promise<void> {
    const traceparent = traceIn((await readyBefore(take, keys, run))?.text);
    await endTake({ kind: "crashed" }, { ...take, traceparent }, { commit: run }, context);
  }

  await search(EMPTY_BYTES, hasNested ? utf8(AFTER_DIGITS) : undefined);
}

/** Returns an id that is above `first`, and not above `last`. */
function middleOf(first: Uint8Array, last: Uint8Array): Uint8Array {
  const at = last.findIndex((byte, place) => byte !== first[place]);
  return Uint8Array.of(...last.subarray(0, at), Math.ceil(((first[at] ?? -1) + last[at]!) / 2));
}
