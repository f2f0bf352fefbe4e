import { definite, type FailureCode, type RequestFailure } from "../../call/request-failure";

/** A call of a lock or election failed. */
export class RecipeError extends Error {
  override readonly name = "RecipeError";

  constructor(readonly failure: RequestFailure) {
    super(`Cannot answer: ${failure.code}`);
  }

  static of(code: FailureCode): RecipeError {
    return new RecipeError(definite(code));
  }
}

/** Failures that a later attempt may not have. */
const TEMPORARY: ReadonlySet<FailureCode> = new Set<FailureCode>([
  "timeout",
  "timeout-leader-failed",
  "timeout-connection-lost",
  "no-leader",
  "too-many-requests",
]);

/** Returns whether a later attempt may succeed. */
export function isTemporary(error: unknown): boolean {
  return error instanceof RecipeError && TEMPORARY.has(error.failure.code);
}
