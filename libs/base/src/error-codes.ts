/**
 * True if the error or one of its causes has one of these codes. Doesn't check classes, because errors from other
 * threads are copies.
 */
export function hasErrorCode(error: unknown, codes: readonly unknown[]): boolean {
  if (typeof error !== "object" || error === null) return false;
  const { code, cause } = error as { readonly code?: unknown; readonly cause?: unknown };
  return codes.includes(code) || hasErrorCode(cause, codes);
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
