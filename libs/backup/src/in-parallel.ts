/** Requests that are under way at the same time, because a remote store needs time for each. */
export const REQUESTS_AT_ONCE = 16;

/** Does `work` for several items at once. After a failure it starts no further one, and throws when the others have ended. */
export async function inParallel<T, R>(items: readonly T[], work: (item: T) => Promise<R>): Promise<R[]> {
  const [results, failures]: [R[], unknown[]] = [[], []];
  const waiting = items.entries();
  const workSome = async (): Promise<void> => {
    for (const [at, item] of waiting) {
      if (failures.length > 0) return;
      try {
        results[at] = await work(item);
      } catch (error) {
        failures.push(error);
      }
    }
  };
  await Promise.all(Array.from({ length: REQUESTS_AT_ONCE }, workSome));
  if (failures.length > 0) throw failures[0];
  return results;
}
