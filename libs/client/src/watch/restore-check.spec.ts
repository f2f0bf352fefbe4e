import { InformerBench } from "../../testing/informer-bench";
import { prefix } from "../values/key-range";

/** The store has /a=1 at revision 2, and then /a=2 and /b=1, which a restore will undo. */
async function start() {
  const bench = new InformerBench();
  bench.store.fanout(1).lineage = { clusterId: 1n, lineageMark: 7 };
  bench.store.put("/a", "1");
  bench.store.put("/a", "2");
  bench.store.put("/b", "1");
  const informer = bench.informer();
  const watch = bench.client.watch(prefix("/"));
  await bench.settled(Promise.all([informer.synced, watch.started]));
  const events = informer.events();
  await bench.nextEvents(events, 2);
  await bench.pass(50);
  bench.network.crash("fanout1");
  return { bench, informer, events, watch };
}

const RESTORED = { name: "WatchCompactedError", isRestored: true };

it("notices a lower revision, although the store has the same id and mark", async () => {
  const { bench, informer, events, watch } = await start();
  bench.store.restore(2);
  bench.store.fanout(2).lineage = { clusterId: 1n, lineageMark: 7 };

  await expect(bench.settled(watch.next())).rejects.toMatchObject({ ...RESTORED, compactRevision: 3 });
  expect(await bench.nextEvents(events, 2)).toEqual(["-/b=1@2", "~/a=2>1@2"]);
  expect(informer.revision).toBe(2);
  bench.store.put("/c", "1");
  expect(await bench.next(events)).toBe("+/c=1@3");
});

it.each([
  ["id", { clusterId: 2n }],
  ["mark", { clusterId: 1n, lineageMark: 8 }],
])("notices another %s, although the store has passed the old revision", async (_, lineage) => {
  const { bench, events, watch } = await start();
  bench.store.restore(2);
  bench.store.put("/a", "other"); // at the same revision as the value in the cache
  bench.store.put("/b", "1");
  bench.store.put("/c", "1");
  bench.store.fanout(2).lineage = lineage;

  await expect(bench.settled(watch.next())).rejects.toMatchObject(RESTORED);
  expect(await bench.nextEvents(events, 2)).toEqual(["~/a=2>other@3", "+/c=1@5"]);
});

it("notices a restore between a read and the watch that follows it", async () => {
  const bench = new InformerBench();
  for (const value of "123") bench.store.put("/a", value);
  const { revision } = await bench.settled(bench.client.range(prefix("/")));
  bench.store.restore(2);
  bench.store.fanout(1);

  const watch = bench.client.watch(prefix("/"), { fromRevision: revision + 1 });

  await expect(bench.settled(watch.next())).rejects.toMatchObject(RESTORED);
});

it("takes neither a fan-out that lags nor a start in the future for a restore, and refuses that start", async () => {
  const bench = new InformerBench();
  const lagging = bench.store.fanout(1);
  bench.store.forget(lagging);
  bench.store.put("/a", "1");
  const { revision } = await bench.settled(bench.client.range(prefix("/")));
  const watches = [revision + 1, revision + 2].map((fromRevision) =>
    bench.client.watch(prefix("/"), { fromRevision }),
  );

  await bench.pass(10_000);

  expect(watches.map(({ isEnded }) => isEnded)).toEqual([false, true]);
  await expect(watches[1]!.next()).rejects.toMatchObject({ code: "OUT_OF_RANGE" });
});
