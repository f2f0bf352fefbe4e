import { TestClusterError } from "./errors";

const RETRY_MS = 25;

/**
 * Calls `attempt` until it returns something.
 *
 * @param what Completes "Waited ... for ".
 * @throws {TestClusterError} It returned `undefined` or rejected for `withinMs`. The cause is the last
 *   failure.
 */
export async function until<T>(
  what: string,
  withinMs: number,
  attempt: () => Promise<T | undefined>,
): Promise<T> {
  const deadline = performance.now() + withinMs;
  let cause: unknown;
  do {
    try {
      const result = await attempt();
      if (result !== undefined) return result;
    } catch (error) {
      if (error instanceof TestClusterError) throw error;
      cause = error;
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  } while (performance.now() < deadline);
  const last = cause instanceof Error ? `. The last failure: ${cause.message}` : "";
  throw new TestClusterError("timeout", `Waited ${withinMs / 1000} s in vain for ${what}${last}`, { cause });
}
