import { QuorateError } from "./errors";
import { between, everyKey, exactly, prefix, startingAt } from "./values/key-range";
import type { QuorateClient } from "./quorate-client";
import { RecipeBench } from "../testing/recipe-bench";
import { collectWarnings } from "../testing/warnings";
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

describe("a string that looks like a prefix", () => {
  const bench = new RecipeBench();
  const client = bench.client("prefixes");
  const warnings = jest.spyOn(process, "emitWarning").mockImplementation(() => undefined);
  const warningsOf = (key: string): unknown[] =>
    warnings.mock.calls.filter(([text]) => String(text).includes(`prefix("${key}")`));
  const first = async (key: string): Promise<string | undefined> =>
    (await bench.settled(client.list(key).next())).value?.keyText;

  beforeAll(() => bench.settled(Promise.all(["x/1", "dir/", "dir/1"].map((key) => client.put(key, "")))));
  afterAll(() => warnings.mockRestore());

  it("is warned of by list if it finds nothing, but its prefix would", async () => {
    expect([await first("x/"), warningsOf("x/").length]).toEqual([undefined, 1]);
    expect([await first("dir/"), await first("none/")]).toEqual(["dir/", undefined]);
    expect([await first("x"), await first("none")]).toEqual([undefined, undefined]);
    expect([warningsOf("x").length, warningsOf("none").length]).toEqual([1, 0]);
  });

  it("is warned of once by the other calls, and stays one key", async () => {
    await bench.settled(client.range("range/"));
    await bench.settled(client.range("glob/*"));
    await bench.settled(client.range("range/"));
    await client.watch("watch/").return();
    await client.informer("informer/", { decode: String }).close();
    await bench.settled(client.transact((tx) => tx.range("tx/")));
    await bench.settled(client.deleteRange("dir/"));
    expect(bench.cluster.keys).toEqual(["dir/1", "x/1"]);
    for (const key of ["range/", "glob/", "watch/", "informer/", "tx/", "dir/"])
      expect(warningsOf(key)).toHaveLength(1);
    await bench.settled(
      Promise.all([client.get("one/"), client.delete("one/"), client.range(exactly("one/"))]),
    );
    expect(warningsOf("one/")).toEqual([]);
  });
});

describe("the options of a call", () => {
  const bench = new RecipeBench();
  const client = bench.client("options");
  const warnings = collectWarnings();

  it.each<[string, (options: never) => Promise<unknown>]>([
    ["status", (options) => client.status(options)],
    ["members", (options) => client.members(options)],
    ["revokeLease", (options) => client.revokeLease(1n, options)],
    ["commit", (options) => client.txn().commit(options)],
    ["auth", (options) => client.auth.users(options)],
    ["quotas", (options) => client.quotas.list(undefined, options)],
    ["membership", (options) => client.membership.remove(1n, options)],
    ["usage", (options) => client.inspection.usage("", options)],
    ["events", (options) => client.inspection.events(options)],
    ["leader", (options) => client.election("e").leader(options)],
  ])("are checked by %s", async (name, call) => {
    // Most of these calls fail, because the cluster in memory doesn't serve them.
    const outcome: unknown = await bench.settled(
      call({ [`${name}Setting`]: 5 } as never).catch((error: unknown) => error),
    );
    expect(outcome ?? {}).not.toMatchObject({ code: "INVALID_ARGUMENT" });
    expect(warnings()).toEqual([expect.stringContaining(`There is no option "${name}Setting"`)]);
  });

  it.each<[string, (options: object) => Promise<unknown>]>([
    ["get", (options) => client.get("once", options)],
    ["list", (options) => client.list(prefix("once"), options).next()],
    ["put", (options) => client.put("once", "v", { ...options, ttlSeconds: 10 })],
    ["create", (options) => client.create("once", "v", options)],
    ["update", (options) => client.update("once", "v", 1, options)],
    ["delete", (options) => client.delete("once", options)],
    ["grantLease", (options) => client.grantLease(10, options)],
    ["timeToLive", (options) => client.timeToLive(1n, options)],
    ["session", async (options) => (await client.session(options)).close()],
    [
      "transact",
      (options) => client.transact(async (tx) => tx.put("once", (await tx.get("once"))?.text ?? ""), options),
    ],
    ["history", (options) => client.history("once", { ...options, timeoutMs: 100 })],
  ])("that don't exist give one warning, although %s uses other calls", async (name, call) => {
    await bench.settled(call({ [`${name}Typo`]: 5 }).catch(() => undefined));
    expect(warnings()).toEqual([expect.stringContaining(`"${name}Typo" of ${name},`)]);
  });

  it.each([
    ["", "not a text of 0 characters"],
    ["x".repeat(257), "not a text of 257 characters"],
    ["\ud83d", "not a text with U+FFFD or half of a character"],
    [7, "not 7"],
  ])("say what is wrong with the id of a job (%#)", async (id, text) => {
    await expect(client.queue("q").add("job", { id: id as string })).rejects.toThrow(text);
  });

  it("that don't exist are ignored, with one warning that names what they probably mean", async () => {
    const meant = { ttl: "ttlSeconds", leese: "lease", singal: "signal", prevKv: "previous" };
    for (const wrong of [...Object.keys(meant), "ttl", "color"])
      await bench.settled(client.put("wrong", "v", { [wrong]: 5 }));
    expect(warnings()).toEqual([
      ...Object.values(meant).map((right) => expect.stringContaining(`Did you mean "${right}"?`) as string),
      expect.stringContaining("of put, so it is ignored. There are: lease"),
    ]);
    expect(await bench.settled(client.get("wrong"))).toMatchObject({ version: 6, lease: 0n });
  });

  it("are ignored by calls that have none, with a warning", async () => {
    type Untyped = Record<string, (key: string, options: object) => unknown>;
    const options = { limit: 5 };
    for (const method of ["get", "delete"])
      await bench.settled(client.transact((tx) => (tx as unknown as Untyped)[method]!("none", options)));
    const session = await bench.settled(client.session());
    for (const method of ["mutex", "election"]) (session as unknown as Untyped)[method]!("none", options);
    await bench.settled(session.close());
    expect(warnings().map((text) => /of (\S+),/.exec(text)?.[1])).toEqual([
      "tx.get",
      "tx.delete",
      "session.mutex",
      "session.election",
    ]);
  });

  it("count as missing if they are undefined", async () => {
    const none = { timeoutMs: undefined, signal: undefined };
    await bench.settled(client.put("k", "v", { ...none, lease: undefined, ttlSeconds: undefined }));
    await bench.settled(client.create("l", "v", { ...none, lease: undefined, ttlSeconds: 60 }));
    const listed = client.list(everyKey(), { ...none, revision: undefined, pageKeys: undefined });
    expect((await bench.settled(listed.next())).value?.text).toBe("v");
    const { versions } = await bench.settled(client.history("k", { ...none, limit: undefined }));
    expect(versions).toHaveLength(1);
    await bench.settled(client.transact((tx) => tx.delete("k"), { ...none, attemptsMax: undefined }));
    const lock = await bench.settled(client.mutex("m", { ttlSeconds: undefined }).lock(none));
    await bench.settled(lock.unlock());
    expect(bench.cluster.keys).not.toContain("k");
  });
});
