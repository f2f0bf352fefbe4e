/**
 * The maximum number of concurrent requests. They run in parallel because a remote store has a high latency.
 */
export const CONCURRENT_REQUESTS_MAX = 16;

/**
 * Runs `work` for all items with limited concurrency. After a failure no further item is started, and the
 * first error is thrown when the running items have ended.
 */
export async function inParallel<T, R>(items: readonly T[], work: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  const failures: unknown[] = [];
  const remainingItems = items.entries();
  const runWorker = async (): Promise<void> => {
    for (const [index, item] of remainingItems) {
      if (failures.length > 0) return;
      try {
        results[index] = await work(item);
      } catch (error) {
        failures.push(error);
      }
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_REQUESTS_MAX }, runWorker));
  if (failures.length > 0) throw failures[0];
  return results;
}
