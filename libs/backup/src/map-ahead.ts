/**
 * Yields the result of `work` for each item, in order. The next items are processed while the consumer uses a
 * result. An error of `work` or of `items` is thrown only after all earlier results have been yielded.
 *
 * @param lookaheadMax The maximum number of items that are started beyond the item that the consumer waits
 *   for.
 */
export async function* mapAhead<Item, Result>(
  items: AsyncIterable<Item>,
  work: (item: Item) => Promise<Result>,
  lookaheadMax: number,
): AsyncGenerator<Result> {
  const inFlight: Promise<Result>[] = [];
  for await (const { result } of startWorkForEachItem(items, work)) {
    inFlight.push(result);
    if (inFlight.length > lookaheadMax) yield await inFlight.shift()!;
  }
  for (const result of inFlight) yield await result;
}

async function* startWorkForEachItem<Item, Result>(
  items: AsyncIterable<Item>,
  work: (item: Item) => Promise<Result>,
): AsyncGenerator<{ readonly result: Promise<Result> }> {
  try {
    for await (const item of items) yield wrapPromise(work(item));
  } catch (error) {
    yield wrapPromise(Promise.reject(error as Error));
  }
}

/** Wraps a promise in an object, so that an async generator can yield it without awaiting it. */
function wrapPromise<Result>(result: Promise<Result>): { readonly result: Promise<Result> } {
  // Prevent an unhandled rejection. The consumer still gets the error when it reaches this result.
  result.catch(() => undefined);
  return { result };
}
