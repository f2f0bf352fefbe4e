import { RecipeBench } from "../../testing/recipe-bench";
import type { Transaction } from "./transaction-scope";

async function increment(tx: Transaction): Promise<void> {
  tx.put("n", `${Number((await tx.get("n"))?.text ?? 0) + 1}`);
}

it.each([0, 3])("a function that throws %d ms after it began a read holds up no later call", async (ms) => {
  const bench = new RecipeBench(50);
  bench.network.faults.setEverywhere({ delayMs: { min: 5, max: 5 } });
  const client = bench.client("client");
  await bench.settled(client.transact(increment));
  const fail = () => new Promise((_, reject) => bench.time.setTimer(ms, () => reject(new Error("no"))));
  const throwing = () => client.transact((tx) => Promise.all([tx.get("n"), fail()]));
  // The first ones read before the key is busy, and the others wait in its line.
  const calls: Promise<unknown>[] = [client.transact(increment), ...Array.from({ length: 40 }, throwing)];
  for (const call of calls) call.catch(() => undefined);
  await bench.pass(12);
  await bench.settled(Promise.allSettled([...calls, ...Array.from({ length: 40 }, throwing)]));
  const from = bench.time.now();
  await bench.settled(client.transact(increment));
  expect(bench.time.now() - from).toBeLessThan(100);
});
