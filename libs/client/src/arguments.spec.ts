import { QuorateError } from "./errors";
import { between, everyKey, exactly, prefix, startingAt } from "./values/key-range";
import type { QuorateClient } from "./quorate-client";
import { RecipeBench } from "../testing/recipe-bench";
import { compare, operation } from "./kv/transaction";

// What TypeScript can't catch: data without types, and programs in JavaScript.
const NOT_BYTES: [string, unknown][] = [
  ["an object", { a: 1 }],
  ["a number", 5],
  ["null", null],
  ["undefined", undefined],
  ["a date", new Date(0)],
  ["a list", ["a"]],
  ["a list of bytes", [1, 2]],
  ["a promise", Promise.resolve("v")],
  ["numbers of two bytes", new Uint16Array([1])],
  ["half of a surrogate pair", "\ud83d"],
];

type Call = (client: QuorateClient, given: never) => Promise<unknown>;

const CALLS: Record<string, Call> = {
  "put, value": (client, given) => client.put("k", given),
  "put, key": (client, given) => client.put(given, "v"),
  "put with a TTL": (client, given) => client.put("k", given, { ttlSeconds: 10 }),
  "create, value": (client, given) => client.create("k", given),
  "create, key": (client, given) => client.create(given, "v"),
  "update, value": (client, given) => client.update("k", given, 0),
  get: (client, given) => client.get(given),
  range: (client, given) => client.range(given),
  delete: (client, given) => client.delete(given),
  "delete with a revision": (client, given) => client.delete(given, { revision: 1 }),
  deleteRange: (client, given) => client.deleteRange(given),
  list: (client, given) => client.list(given).next(),
  lock: (client, given) => client.mutex(given).lock(),
  "campaign, value": (client, given) => client.election("e").campaign(given),
};

describe("a call of the client", () => {
  const bench = new RecipeBench();
  const client = bench.client("arguments");
  const { cluster } = bench;

  describe.each(NOT_BYTES)("refuses %s", (_kind, given) => {
    it.each(Object.keys(CALLS))("in %s", async (name) => {
      const refused = await CALLS[name]!(client, given as never).catch((error: unknown) => error);
      expect(refused).toBeInstanceOf(QuorateError);
      expect(refused).toMatchObject({ code: "INVALID_ARGUMENT", outcome: "definite" });
      await bench.pass(5);
      expect(cluster.keys).toEqual([]);
      expect(cluster.leases).toEqual([]);
    });

    it("in watches, informers, conditions and operations", async () => {
      const bytes = given as never;
      const refused = { code: "INVALID_ARGUMENT" };
      if (!Array.isArray(given) || typeof given[0] !== "string")
        await expect(client.watch(bytes).next()).rejects.toMatchObject(refused);
      await expect(client.informer(bytes, { decode: String }).synced).rejects.toMatchObject(refused);
      for (const make of [
        () => operation.put("k", bytes),
        () => operation.put(bytes, "v"),
        () => operation.get(bytes),
        () => operation.deleteRange(bytes),
        () => compare.value("k", "=", bytes),
        () => compare.exists(bytes),
        ...[exactly, prefix, startingAt].map((range) => () => range(bytes)),
        () => between("a", bytes),
      ])
        expect(make).toThrow(QuorateError);
    });
  });

  it("says what to do instead", async () => {
    const messageOf = async (value: unknown): Promise<string> => {
      const error: unknown = await client.put("k", value as never).catch((refused: unknown) => refused);
      return (error as Error).message;
    };
    expect(await messageOf({ a: 1 })).toMatch(/an object as value: .*JSON\.stringify/);
    expect(await messageOf(undefined)).toMatch(/undefined as value: .*delete it/);
    expect(await messageOf(Promise.resolve(""))).toMatch(/await it/);
  });

  it("stores strings, bytes, and what holds single bytes", async () => {
    const { buffer } = Uint8Array.of(0, 7, 8, 0);
    const values = ["\x07\b", Uint8Array.of(7, 8), Buffer.from([7, 8]), buffer.slice(1, 3)];
    for (const value of [...values, new DataView(buffer, 1, 2), new Uint8ClampedArray(buffer, 1, 2)]) {
      await bench.settled(client.put("bytes", value as Uint8Array));
      expect([...(await bench.settled(client.get("bytes")))!.value]).toEqual([7, 8]);
    }
    await bench.settled(client.deleteRange(everyKey()));
  });

  it("refuses values that options can't have", async () => {
    const never = { code: "INVALID_ARGUMENT" };
    const wrong = (options: unknown): never => options as never;
    const calls = [
      client.put("k", "v", wrong({ lease: 5 })),
      client.put("k", "v", { ttlSeconds: 0 }),
      client.put("k", "v", { ttlSeconds: 5, lease: 5n }),
      client.put("k", "v", wrong({ signal: new AbortController() })),
      client.put("k", "v", { timeoutMs: NaN }),
      client.put("k", "v", wrong("10")),
      client.update("k", "v", undefined as never),
      client.delete("k", wrong({ revision: undefined })),
      client.range("k", wrong({ order: "desc" })),
      client.range(wrong({ start: "a", ende: "b" })),
      client.range(wrong({ prefix: "a" })),
      client.list("k", { pageKeys: 0 }).next(),
      client.watch([]).next(),
      client.informer("k", wrong({})).synced,
      client.status(wrong({ signal: "now" })),
      client.revokeLease(wrong({})),
      client
        .txn()
        .if(true as never)
        .then(operation.delete("k"))
        .commit(),
      client
        .txn()
        .then(compare.exists("k") as never)
        .commit(),
    ];
    for (const call of calls) await expect(call).rejects.toMatchObject(never);
    expect(() => compare.modRevision("k", "==" as never, 5)).toThrow('use "="');
    expect(() => compare.modRevision("k", "=", undefined as never)).toThrow("give a whole number");
    expect(cluster.keys).toEqual([]);
  });

  it("rejects a request that is too large for the broker", async () => {
    const large = new Uint8Array(65 * 1024 * 1024);
    await expect(bench.settled(client.put("k", large))).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
  });
});

describe("a string in place of a range", () => {
  it("means exactly this key, as in get", async () => {
    const bench = new RecipeBench();
    const client = bench.client("ranges");
    await bench.settled(Promise.all(["a", "a/1"].map((key) => client.put(key, key))));
    const { keyValues } = await bench.settled(client.range("a"));
    expect(keyValues.map(({ keyText }) => keyText)).toEqual(["a"]);
    const [one, two, informer] = [
      client.watch("a"),
      client.watch(["b", Buffer.from("a")]),
      client.informer("a", { decode: ({ text }) => text }),
    ];
    await bench.settled(Promise.all([one.started, two.started, informer.synced]));
    const deleted = await bench.settled(client.deleteRange("a"));
    expect(deleted.deleted).toBe(1);
    for (const watch of [one, two]) {
      const { value } = await bench.settled(watch.next());
      expect([value?.type, value?.keyValue.keyText]).toEqual(["delete", "a"]);
    }
    await bench.settled(informer.waitFor(deleted.revision));
    expect(informer.size).toBe(0);
    expect(bench.cluster.keys).toEqual(["a/1"]);
    await bench.settled(client.close());
  });
});

const REFUSED = { code: "INVALID_ARGUMENT", outcome: "definite" };

describe("a string that looks like a prefix", () => {
  const bench = new RecipeBench();
  const client = bench.client("prefixes");
  const first = async (key: string): Promise<string | undefined> =>
    (await bench.settled(client.list(key).next())).value?.keyText;

  beforeAll(() => bench.settled(Promise.all(["x/1", "dir/", "dir/1"].map((key) => client.put(key, "")))));

  it("is refused by list if it finds nothing, but its prefix would", async () => {
    await expect(first("x")).rejects.toThrow('Write prefix("x")');
    expect([await first("x/1"), await first("none")]).toEqual(["x/1", undefined]);
  });

  it.each(["dir/", "dir/*", "dir.>", ""])("such as %j is refused in place of a range", async (text) => {
    const calls = [
      client.range(text),
      client.list(text).next(),
      client.deleteRange(text),
      client.watch(text).next(),
      client.informer(text, { decode: String }).synced,
      client.transact((tx) => tx.range(text)),
      client.auth.grantPermission("role", "read", text),
    ];
    const refusal = { ...REFUSED, message: expect.stringContaining(`exactly("${text}")`) as string };
    for (const end of await bench.settled(Promise.allSettled(calls)))
      expect(end).toMatchObject({ reason: refusal });
    expect(bench.cluster.keys).toEqual(["dir/", "dir/1", "x/1"]);
  });

  it("is a key where only a key fits, and in exactly", async () => {
    expect(await bench.settled(client.get("dir/"))).toMatchObject({ keyText: "dir/" });
    expect(await bench.settled(client.range(exactly("dir/")))).toMatchObject({ count: 1 });
    const ifExists = client.txn().if(compare.exists("dir/")).then(operation.delete("dir/"));
    expect(await bench.settled(ifExists.commit())).toMatchObject({ succeeded: true });
    expect(bench.cluster.keys).toEqual(["dir/1", "x/1"]);
  });
});

describe("a range that is open because a text is empty", () => {
  const bench = new RecipeBench();
  const client = bench.client("empty");
  const none = new Uint8Array(0);

  beforeEach(() => bench.settled(Promise.all(["a", "n/1", "z"].map((key) => client.put(key, "")))));

  it.each([
    ["prefix", prefix(""), "everyKey()"],
    ["prefix of bytes", prefix(none), "everyKey()"],
    ["copied prefix", { ...prefix("") }, "everyKey()"],
    ["start", startingAt(""), "everyKey()"],
    ["end", between("a", ""), "startingAt(start)"],
    ["end of bytes", { start: Buffer.from("a"), end: none }, "startingAt(start)"],
  ])("is read, but neither deleted nor granted: an empty %s", async (_name, range, instead) => {
    expect(await bench.settled(client.range(range))).toMatchObject({ count: 3 });
    await expect(client.deleteRange(range)).rejects.toThrow(instead);
    await expect(client.namespace("n/").deleteRange(range)).rejects.toThrow(instead);
    await expect(client.deleteRange(range, { guard: compare.exists("a") })).rejects.toThrow(instead);
    await expect(client.auth.grantPermission("role", "write", range)).rejects.toThrow(instead);
    expect(() => operation.deleteRange(range)).toThrow(instead);
    expect(bench.cluster.keys).toHaveLength(3);
  });

  it("is deleted if the program says it on purpose", async () => {
    expect(await bench.settled(client.deleteRange(startingAt("n")))).toMatchObject({ deleted: 2 });
    expect(await bench.settled(client.deleteRange(everyKey()))).toMatchObject({ deleted: 1 });
  });
});
