/**
 * Yields the result of `work` for each item, in order. The work on the next items goes on while the reader uses a result. A failure, also
 * of `items`, is thrown only after all results before it.
 *
 * @param aheadMax How many items are begun beyond the one that the reader waits for.
 */
export async function* overlapped<Item, Result>(
  items: AsyncIterable<Item>,
  work: (item: Item) => Promise<Result>,
  aheadMax: number,
): AsyncGenerator<Result> {
  const begun: Promise<Result>[] = [];
  for await (const { result } of beginEach(items, work)) {
    result.catch(() => undefined); // the reader gets the error in its turn, unless it has left
    if (begun.push(result) > aheadMax) yield await begun.shift()!;
  }
  for (const result of begun) yield await result;
}

/** The promises are wrapped, because a generator would wait for them. */
async function* beginEach<Item, Result>(
  items: AsyncIterable<Item>,
  work: (item: Item) => Promise<Result>,
): AsyncGenerator<{ readonly result: Promise<Result> }> {
  try {
    for await (const item of items) yield { result: work(item) };
  } catch (error) {
    yield { result: Promise.reject(error as Error) };
  }
}
