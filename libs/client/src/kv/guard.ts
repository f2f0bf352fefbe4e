/** Makes a write depend on a lock, a leadership or a job: its option `guard`. */
import { textOf } from "@quorate/base";
import type { CallOptions } from "../calls/pending-call";
import { QuorateError } from "../errors";
import type { TransactionResult } from "../values/results";
import type { KeySpace } from "./key-space";
import { operation, type Condition, type TransactionBuilder, type TransactionPlan } from "./transaction";
import { option, type Option, type OptionsOf } from "../calls/options";

const GUARD: Option<Condition> = {
  ...option(
    "a condition, such as lock.guard",
    (value) => (value as Partial<Condition> | null)?.message?.key != null,
  ),
  ifUndefined:
    "the write would happen without its lock. Check the result of tryLock, or leave the option out",
};

export const GUARD_OPTIONS = {
  /** The call writes only if this condition holds, such as `lock.guard` or `job.guard`. Otherwise it rejects with a {@link GuardError}. `undefined` is refused. */
  guard: GUARD,
};
export type GuardOptions = OptionsOf<typeof GUARD_OPTIONS>;

/** The `guard` of a call doesn't hold, so nothing was written. The code is FAILED_PRECONDITION. */
export class GuardError extends QuorateError {
  /** @internal */
  constructor({ message }: Condition) {
    const key = JSON.stringify(textOf(message.key!));
    super("FAILED_PRECONDITION", `The guard on ${key} doesn't hold, so nothing was written`, "definite");
  }
}

/** A lock or a job may be of another namespace than the write that it guards. */
const HOMES = new WeakMap<Condition, KeySpace>();

/** Notes the namespace to which the key of a guard belongs. */
export function guardIn(keys: KeySpace | undefined, guard: Condition): Condition {
  if (keys !== undefined) HOMES.set(guard, keys);
  return guard;
}

/** Returns a guard with the cluster's name for its key. @param keys The namespace of a condition that the application has made. */
export function absoluteGuard(guard: Condition | undefined, keys: KeySpace): Condition | undefined {
  if (guard === undefined) return undefined;
  if (guard.isOutsideNamespace === true) return guard;
  return { message: (HOMES.get(guard) ?? keys).request(guard.message), isOutsideNamespace: true };
}

/** Lets the guards of locks and jobs keep their own namespaces among the conditions of a transaction. */
export function withAbsoluteGuards(plan: TransactionPlan): TransactionPlan {
  if (!plan.conditions.some((one) => HOMES.has(one))) return plan;
  const conditions = plan.conditions.map((one) =>
    HOMES.has(one) ? absoluteGuard(one, HOMES.get(one)!)! : one,
  );
  return { ...plan, conditions };
}

/** @param guard From {@link absoluteGuard}. @throws {GuardError} */
export async function checkGuard(
  guard: Condition,
  options: CallOptions,
  client: { txn(): TransactionBuilder<CallOptions, TransactionResult> },
): Promise<void> {
  // The read makes the transaction linearizable.
  const read = { ...operation.get(guard.message.key!, { countOnly: true }), isOutsideNamespace: true };
  if (!(await client.txn().if(guard).then(read).commit(options)).succeeded) throw new GuardError(guard);
}
