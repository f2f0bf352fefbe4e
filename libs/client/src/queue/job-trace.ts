// This module keeps the trace context of an `add` with its job.
//
// The context has no key of its own. Workers in other languages would leave such a key behind, and it would
// count against quotas and the size of transactions. Instead, the context is the value of the job's key in
// `ready` or `delayed`. A worker that requeues the job writes that value again.
//
// There are two exceptions. If that value is needed to mark the job as a crash suspect, the context goes into
// the job's key in `excused`. If the job is dead, it goes into its key in `causes`.
import { TRACEPARENT } from "../calls/traces";
import { operation, type TransactionPlan } from "../kv/transaction";
import type { KeyValue } from "../values/key-value";
import type { TransactionResult } from "../values/results";
import type { Take } from "./take-outcome";
import { keysRead, type QueueKeys } from "./queue-keys";

/** Returns a stored value if it is a trace context. */
export function asTraceparent(value: unknown): string | undefined {
  return typeof value === "string" && TRACEPARENT.test(value) ? value : undefined;
}

/**
 * Reads the job's key in `ready` as it was before a worker took the job and deleted that key. Returns
 * `undefined` on any failure, such as a compaction, because the job must go on even without its trace
 * context.
 */
export function readReadyKeyBeforeTake(
  { id, revision }: Take,
  keys: QueueKeys,
  read: (plan: TransactionPlan) => Promise<TransactionResult>,
): Promise<KeyValue | undefined> {
  const then = [operation.get(keys.of("ready", id), { revision: revision - 1 })];
  return read({ conditions: [], then, otherwise: [] }).then(
    ({ results }) => keysRead(results[0])[0],
    () => undefined,
  );
}
