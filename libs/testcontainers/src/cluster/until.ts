import { TestClusterError } from "./errors";

const RETRY_MS = 25;

/**
 * Calls `attempt` until it returns a value other than `undefined`.
 *
 * @param description What is being waited for, such as "a leader". The timeout message includes it.
 * @throws {TestClusterError} No attempt succeeded within `timeoutMs`. The error's cause is the last failure.
 */
export async function until<T>(
  description: string,
  timeoutMs: number,
  attempt: () => Promise<T | undefined>,
): Promise<T> {
  const deadline = performance.now() + timeoutMs;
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
  const lastFailureText = cause instanceof Error ? `. The last failure: ${cause.message}` : "";
  throw new TestClusterError(
    "timeout",
    `Waited ${timeoutMs / 1000} s in vain for ${description}${lastFailureText}`,
    { cause },
  );
}
