/**
 * Yields the result of `work` for each item, in order. The work on the next items goes on while the reader
 * uses a result. A failure, also of `items`, is thrown only after all results before it.
 *
 * @param aheadMax How many items are begun beyond the one that the reader waits for.
 */
export async function* mapAhead<Item, Result>(
  items: AsyncIterable<Item>,
  work: (item: Item) => Promise<Result>,
  aheadMax: number,
): AsyncGenerator<Result> {
  const inFlight: Promise<Result>[] = [];
  for await (const { result } of beginEach(items, work)) {
    inFlight.push(result);
    if (inFlight.length > aheadMax) yield await inFlight.shift()!;
  }
  for (const result of inFlight) yield await result;
}

async function* beginEach<Item, Result>(
  items: AsyncIterable<Item>,
  work: (item: Item) => Promise<Result>,
): AsyncGenerator<{ readonly result: Promise<Result> }> {
  try {
    for await (const item of items) yield wrapped(work(item));
  } catch (error) {
    yield wrapped(Promise.reject(error as Error));
  }
}

/** Wraps a promise in an object, so that an async generator can yield it without awaiting it. */
function wrapped<Result>(result: Promise<Result>): { readonly result: Promise<Result> } {
  // The reader gets the error when it reaches this result, unless it has stopped reading.
  result.catch(() => undefined);
  return { result };
}
