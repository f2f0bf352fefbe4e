/**
 * An error that only a bug can cause. Never catch this error to continue: a replica with wrong data is worse
 * than a crashed replica.
 */
export class InvariantError extends Error {
  override readonly name = "InvariantError";
  readonly code = "invariant";

  constructor(
    readonly rule: string,
    /** Values that help to understand the failure. */
    readonly facts: Readonly<Record<string, unknown>> = {},
  ) {
    super(`Invariant broken: ${rule}${formatDetails(facts)}`);
  }
}

/**
 * Throws an {@link InvariantError} unless `condition` is true.
 *
 * @param rule The rule, stated positively: "the commit index never moves back".
 * @param details Values that help to understand the failure. Printed together with the rule.
 */
export function invariant(
  condition: boolean,
  rule: string,
  details?: Readonly<Record<string, unknown>>,
): asserts condition {
  if (!condition) throw new InvariantError(rule, details);
}

/** Ends a `switch` over a union. A missing case is a type error, and an invariant error at run time. */
export function assertNever(value: never): never {
  throw new InvariantError("every case of a union is handled", { value });
}

function formatDetails(details: Readonly<Record<string, unknown>>): string {
  const keyValueTexts = Object.entries(details).map(([key, value]) => `${key}=${formatValue(value)}`);
  return keyValueTexts.length === 0 ? "" : ` (${keyValueTexts.join(", ")})`;
}

function formatValue(value: unknown): string {
  if (typeof value === "bigint") return value.toString(16);
  if (typeof value === "object" && value !== null) {
    return JSON.stringify(value, (_key, inner: unknown) =>
      typeof inner === "bigint" ? inner.toString(16) : inner,
    );
  }
  return String(value);
}
