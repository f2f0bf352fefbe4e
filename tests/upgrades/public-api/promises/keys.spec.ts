import {
  between,
  compare,
  operation,
  prefix,
  type Condition,
  type RangeOptions,
} from "../../../../libs/client/src/index";
import { bench, client, done, itemsOf } from "./fixture";

/** The revisions are 2 to 5. */
beforeEach(async () => {
  for (const [key, value] of ["b=3", "c=1", "a=2", "b=4"].map((pair) => pair.split("=")))
    await done(client.put(`k/${key}`, value!));
});

describe("a read", () => {
  it.each<[RangeOptions, string]>([
    [{}, "a=2 b=4 c=1"],
    [{ revision: 3 }, "b=3 c=1"],
    [{ keysOnly: true }, "a= b= c="],
    [{ sortBy: "key", order: "descending" }, "c=1 b=4 a=2"],
    [{ sortBy: "value", order: "ascending" }, "c=1 a=2 b=4"],
    [{ minModRevision: 4, maxModRevision: 4 }, "a=2"],
    [{ minCreateRevision: 2, maxCreateRevision: 3 }, "b=4 c=1"],
  ])("of a range with %j finds %s", async (options, expected) => {
    const { keyValues } = await done(client.range(prefix("k/"), options));
    expect(keyValues.map(({ keyText, text }) => `${keyText.slice(2)}=${text}`).join(" ")).toBe(expected);
  });

  it("counts the keys above its limit too", async () => {
    const limited = await done(client.range(prefix("k/"), { limit: 1 }));
    expect(limited).toMatchObject({ keyValues: [{ keyText: "k/a" }], count: 3, more: true });
    const counted = await done(client.range(prefix("k/"), { countOnly: true }));
    expect(counted).toMatchObject({ keyValues: [], count: 3 });
  });

  it.each(["k/b", "k/a"])("finds no key between k/b and %j, which doesn't come after it", async (end) => {
    expect((await done(client.range(between("k/b", end)))).keyValues).toEqual([]);
  });

  it("takes an empty end for no end", async () => {
    expect((await done(client.range(between("k/b", "")))).count).toBe(2);
  });

  it("lists the keys of a past revision, without values if asked", async () => {
    expect(
      await itemsOf(client.list(prefix("k/"), { revision: 3, keysOnly: true, pageKeys: 1 })),
    ).toMatchObject([
      { keyText: "k/b", text: "", modRevision: 2 },
      { keyText: "k/c", text: "", modRevision: 3 },
    ]);
  });

  it("names the key of a value that is not JSON", async () => {
    await done(client.put("broken", "{"));
    const found = (await done(client.get("broken")))!;
    expect(() => found.json()).toThrow(SyntaxError);
    expect(() => found.json()).toThrow("broken");
  });
});

describe("a write", () => {
  it("keeps the lease or the value only with ignoreLease or ignoreValue", async () => {
    const { id: lease } = await done(client.grantLease(60));
    await done(client.put("k/a", "", { lease, ignoreValue: true }));
    expect(await done(client.get("k/a"))).toMatchObject({ text: "2", lease });
    await done(client.put("k/a", "new", { ignoreLease: true }));
    expect(await done(client.get("k/a"))).toMatchObject({ text: "new", lease });
    await done(client.put("k/a", "plain"));
    expect(await done(client.get("k/a"))).toMatchObject({ text: "plain", lease: 0n });
  });

  it("deletes a range at one revision, and takes none if there are no keys", async () => {
    const previous = ["k/a", "k/b", "k/c"].map((keyText) => ({ keyText }));
    const remove = () => done(client.deleteRange(prefix("k/"), { previous: true }));
    expect(await remove()).toMatchObject({ revision: 6, deleted: 3, previous });
    expect(await remove()).toMatchObject({ revision: 6, deleted: 0, previous: [] });
  });
});

it.each<[string, Condition, boolean]>([
  ["the version of a missing key is 0", compare.version("none", "=", 0), true],
  ["no comparison holds for the value of a missing key", compare.value("none", "!=", "x"), false],
  ["a range meets it if every key does", compare.version(prefix("k/"), "<", 3), true],
  ["a range fails it if one key does", compare.version(prefix("k/"), "=", 1), false],
])("in a condition, %s", async (_promise, condition, succeeded) => {
  const txn = client.txn().if(condition).then(operation.put("branch", "true"));
  const result = await done(txn.else(operation.put("branch", "false")).commit());
  expect([result.succeeded, (await done(client.get("branch")))?.json()]).toEqual([succeeded, succeeded]);
});

describe("a bucket", () => {
  const numbers = () => client.bucket("k/", { parse: Number });

  it("deletes a key after its ttlSeconds, or with its lease", async () => {
    const [bucket, { id: lease }] = [numbers(), await done(client.grantLease(2))];
    await done(bucket.put("a", 0, { ttlSeconds: 2 }));
    await done(bucket.update("b", 0, 5, { ttlSeconds: 2 }));
    await done(bucket.create("d", 0, { ttlSeconds: 2 }));
    await done(bucket.put("e", 0, { lease }));
    await bench.pass(1900);
    expect(bench.cluster.keys).toHaveLength(5);
    await bench.pass(1200);
    expect(bench.cluster.keys).toEqual(["k/c"]);
  });

  it("deletes a key only at the given revision", async () => {
    await expect(done(numbers().delete("b", { revision: 2 }))).rejects.toMatchObject({ code: "ABORTED" });
    await done(numbers().delete("b", { revision: 5 }));
    expect(bench.cluster.keys).toEqual(["k/a", "k/c"]);
  });

  it("lists one key or a range, named without the prefix", async () => {
    expect(await itemsOf(numbers().list("b"))).toMatchObject([{ key: "b", value: 4 }]);
    expect(await itemsOf(numbers().list(between("a", "c")))).toMatchObject([{ key: "a" }, { key: "b" }]);
  });

  it("awaits a Standard Schema that validates asynchronously", async () => {
    const validate = (value: unknown) =>
      Promise.resolve(value === 2 ? { value: "two" } : { issues: [{ message: "not two" }] });
    const twos = client.bucket("k/", { "~standard": { validate } });
    expect(await done(twos.get("a"))).toMatchObject({ value: "two" });
    await expect(done(twos.put("a", 3 as never))).rejects.toThrow("not two");
  });
});
