/** The option `guard`, which makes a write conditional on holding a lock, a leadership or a job. */
import { decodeUtf8 } from "@quorate/base";
import type { CallOptions } from "../calls/pending-call";
import { QuorateError } from "../errors";
import type { TransactionResult } from "../values/results";
import type { KeySpace } from "./key-space";
import type { Condition, TransactionBuilder, TransactionPlan } from "./transaction";
import { option, type Option, type OptionsOf } from "../calls/options";

const GUARD_OPTION: Option<Condition> = {
  ...option(
    "a condition, such as lock.guard",
    (value) => (value as Partial<Condition> | null)?.message?.key != null,
  ),
  ifUndefined:
    "the write would happen without its lock. Check the result of tryLock, or leave the option out",
};

export const GUARD_OPTIONS = {
  /**
   * The call writes only if this condition holds, such as `lock.guard` or `job.guard`. Otherwise it rejects
   * with a {@link GuardError}. `undefined` is refused.
   */
  guard: GUARD_OPTION,
};
export type GuardOptions = OptionsOf<typeof GUARD_OPTIONS>;

/** The `guard` of a call doesn't hold, so nothing was written. The code is FAILED_PRECONDITION. */
export class GuardError extends QuorateError {
  /** @internal */
  constructor({ message }: Condition) {
    const key = JSON.stringify(decodeUtf8(message.key!));
    super("FAILED_PRECONDITION", `The guard on ${key} doesn't hold, so nothing was written`, "definite");
  }
}

/**
 * Maps each guard condition to the namespace of its key. A lock or a job may belong to another namespace than
 * the write that it guards.
 */
const GUARD_NAMESPACES = new WeakMap<Condition, KeySpace>();

/** Records the namespace to which the key of a guard belongs, and returns the guard. */
export function bindGuardToNamespace(keySpace: KeySpace | undefined, guard: Condition): Condition {
  if (keySpace !== undefined) GUARD_NAMESPACES.set(guard, keySpace);
  return guard;
}

/**
 * Returns the guard with its full key, including the namespace prefix.
 *
 * @param keySpace The namespace to use if the guard isn't bound to one, because the application built the
 *   condition itself.
 */
export function absoluteGuard(guard: Condition | undefined, keySpace: KeySpace): Condition | undefined {
  if (guard === undefined) return undefined;
  if (guard.isOutsideNamespace === true) return guard;
  return {
    message: (GUARD_NAMESPACES.get(guard) ?? keySpace).request(guard.message),
    isOutsideNamespace: true,
  };
}

/**
 * Adds namespace prefixes to those conditions of a transaction that are guards of a lock or job. Each guard
 * gets the prefix of its own namespace.
 */
export function withAbsoluteGuards(plan: TransactionPlan): TransactionPlan {
  if (!plan.conditions.some((condition) => GUARD_NAMESPACES.has(condition))) return plan;
  const conditions = plan.conditions.map((condition) =>
    GUARD_NAMESPACES.has(condition) ? absoluteGuard(condition, GUARD_NAMESPACES.get(condition)!)! : condition,
  );
  return { ...plan, conditions };
}

/**
 * Checks a guard with a transaction of its own.
 *
 * @param guard From {@link absoluteGuard}.
 * @throws {GuardError}
 */
export async function checkGuard(
  guard: Condition,
  options: CallOptions,
  client: { txn(): TransactionBuilder<CallOptions, TransactionResult> },
): Promise<void> {
  if (!(await client.txn().if(guard).commit(options)).succeeded) throw new GuardError(guard);
}
