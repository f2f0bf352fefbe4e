import type { QuorateClient } from "../../../../libs/client/src/index";
import { RecipeBench } from "../../../../libs/client/testing/recipe-bench";

/** The cluster in memory of the running test. */
export let bench: RecipeBench;
/** A client of that cluster. Its name on the network is "client". */
export let client: QuorateClient;

beforeEach(() => {
  bench = new RecipeBench();
  client = bench.client("client");
});

/** Lets virtual time pass until the promise has settled. */
export const done = <T>(promise: Promise<T>): Promise<T> => bench.settled(promise);

/** Resolves after so much virtual time. It stands for the work of a handler. */
export const after = (ms: number): Promise<void> =>
  new Promise((resolve) => bench.time.setTimer(ms, resolve));

export const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at));

/** Lets minutes pass quickly. Promises run every 100 ms, which is often enough for renewals and retries. */
export async function passSeconds(seconds: number): Promise<void> {
  for (let passed = 0; passed < seconds * 10; passed += 1) {
    await bench.pass(5);
    bench.time.advance(95);
  }
}

/** Reads until the source ends, or until it has given `count` items. */
export function itemsOf<T>(source: AsyncIterable<T>, count = Infinity): Promise<T[]> {
  const read = async (): Promise<T[]> => {
    const items: T[] = [];
    for await (const item of source) if (items.push(item) === count) break;
    return items;
  };
  return done(read());
}
