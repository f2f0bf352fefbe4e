import { operation, prefix, type WatchEvent } from "../../../../libs/client/src/index";
import { collectWarnings } from "../../../../libs/client/testing/warnings";
import { bench, client, done, itemsOf, passSeconds, times } from "./fixture";

const warnings = collectWarnings();
const shown = (events: WatchEvent[]): string[] =>
  events.map(({ type, keyValue }) => `${type} ${keyValue.keyText}`);

describe("a watch", () => {
  it("tells new keys from changed ones, and shows the value of a deleted key as previous", async () => {
    const watch = client.watch("k", { previous: true });
    for (const value of ["1", "2"]) await done(client.put("k", value));
    const { revision } = await done(client.delete("k"));
    expect(await itemsOf(watch, 3)).toMatchObject([
      { type: "put", isNew: true, previous: undefined },
      { type: "put", isNew: false, previous: { text: "1" } },
      {
        type: "delete",
        isNew: false,
        previous: { text: "2" },
        keyValue: { text: "", modRevision: revision },
      },
    ]);
  });

  it.each([
    ["puts", ["delete a", "delete b"]],
    ["deletes", ["put a", "put b"]],
  ] as const)("leaves out the %s if asked", async (without, expected) => {
    const watch = client.watch(prefix(""), { without });
    for (const key of ["a", "b"]) await done(client.put(key, "").then(() => client.delete(key)));
    expect(shown(await itemsOf(watch, 2))).toEqual(expected);
  });

  it.each(["live", "from a past revision", "after a lost connection"])(
    "of several ranges gives their changes in order: %s",
    async (when) => {
      const [ranges, writer] = [["a", prefix("c/")], bench.client("writer")];
      let watch = client.watch(ranges);
      await done(watch.started);
      if (when === "after a lost connection") bench.network.disconnect("client");
      for (const key of ["c/1", "b", "a", "c/2", "a"]) await done(writer.put(key, ""));
      if (when === "after a lost connection") bench.network.reconnect("client");
      if (when === "from a past revision") watch = client.watch(ranges, { fromRevision: 2 });
      expect(shown(await itemsOf(watch, 4))).toEqual(["put c/1", "put a", "put c/2", "put a"]);
    },
  );

  it("whose loop is slow holds up no other watch of its client, and misses nothing", async () => {
    const [slow, fast] = [client.watch(prefix("k/")), client.watch(prefix("k/"))];
    const keys = times(30, (at) => `k/${at}`);
    for (const key of keys) {
      await done(client.put(key, "x".repeat(50_000)));
      expect((await done(fast.next())).value?.keyValue.keyText).toBe(key);
    }
    expect(shown(await itemsOf(slow, keys.length))).toEqual(keys.map((key) => `put ${key}`));
  });

  it("ends when the handler of forEach throws", async () => {
    const watch = client.watch(prefix("k/"));
    await done(client.txn().then(operation.put("k/1", ""), operation.put("k/2", "")).commit());
    const handler = jest.fn(() => Promise.reject(new Error("no")));
    await expect(done(watch.forEach(handler))).rejects.toThrow("no");
    expect([handler.mock.calls.length, watch.isEnded]).toEqual([1, true]);
  });
});

it("the cache of an informer stays readable after close", async () => {
  await done(client.put("k", "1"));
  const informer = client.informer("k", { decode: ({ text }) => text });
  await done(informer.synced);
  await done(informer.close());
  await done(client.put("k", "2"));
  expect([informer.isEnded, informer.get("k")?.value]).toEqual([true, "1"]);
});

it.each<[string, () => Promise<unknown>]>([
  ["an informer", () => client.informer("k", { decode: String }).synced],
  ["a worker", () => new Promise((handler) => void client.queue("q").work(handler))],
])("%s that begins in an outage goes on trying, and warns after 10 s", async (_what, begin) => {
  await done(bench.client("producer").queue("q").add("job"));
  bench.network.disconnect("client");
  const outcome = Promise.allSettled([begin()]);
  await passSeconds(30);
  bench.network.reconnect("client");
  expect(await done(outcome)).toMatchObject([{ status: "fulfilled" }]);
  expect(warnings()).toContainEqual(expect.stringContaining("has not been served"));
});
