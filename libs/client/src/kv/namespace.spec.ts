import { etcdserverpb } from "@quorate/protocol";
import { ClusterAuth } from "../admin/cluster-auth";
import { ClusterQuotas } from "../admin/cluster-quotas";
import { KeySpace } from "./key-space";
import { between, everyKey, exactly, prefix, startingAt, type KeyRange } from "../values/key-range";
import type { QuorateClient } from "../quorate-client";
import { RecipeBench } from "../../testing/recipe-bench";
import { compare, operation } from "./transaction";

/** A bench whose cluster also has keys around those of the namespace. */
async function benchWithNeighbours(): Promise<{ bench: RecipeBench; client: QuorateClient }> {
  const bench = new RecipeBench();
  const client = bench.client("a");
  for (const key of ["app", "app.", "app/", "app0", "zoo"]) await bench.settled(client.put(key, "outside"));
  return { bench, client };
}

const NEIGHBOURS = ["app", "app.", "app/", "app0", "zoo"];

describe("a namespace", () => {
  it("reads and writes keys without the prefix", async () => {
    const { bench, client } = await benchWithNeighbours();
    const app = client.namespace("app/");
    await bench.settled(app.put("a", "1"));
    const { previous } = await bench.settled(app.put("a", "2", { previous: true }));
    expect([previous?.keyText, previous?.text]).toEqual(["a", "1"]);
    expect((await bench.settled(app.get("a")))?.keyText).toBe("a");
    expect((await bench.settled(client.get("app/a")))?.text).toBe("2");
    expect(await bench.settled(app.get("zoo"))).toBeUndefined();
    const deleted = await bench.settled(app.delete("a", { previous: true }));
    expect(deleted.previous.map(({ keyText }) => keyText)).toEqual(["a"]);
    expect(bench.cluster.keys).toEqual(NEIGHBOURS);
  });

  it.each([
    ["every key", everyKey(), ["a", "b", "\uffff"]],
    ["an empty prefix", prefix(""), ["a", "b", "\uffff"]],
    ["from a key on", startingAt("b"), ["b", "\uffff"]],
    ["an end of no bytes", { start: Buffer.from("b"), end: new Uint8Array(0) }, ["b", "\uffff"]],
    ["between two keys", between("a", "b"), ["a"]],
    ["one key", exactly("b"), ["b"]],
  ])("isn't left through a range: %s", async (name, range, expected) => {
    const { bench, client } = await benchWithNeighbours();
    const app = client.namespace("app/");
    for (const key of ["a", "b", "\uffff"]) await bench.settled(app.put(key, "inside"));
    const { keyValues } = await bench.settled(app.range(range));
    expect(keyValues.map(({ keyText }) => keyText)).toEqual(expected);
    const others = compare.value(range, "=", "inside");
    expect((await bench.settled(app.txn().if(others).commit())).succeeded).toBe(true);
    const deleting = bench.settled(app.deleteRange(range));
    if (/empty|no bytes/.test(name)) await expect(deleting).rejects.toThrow("with an empty");
    else expect((await deleting).deleted).toBe(expected.length);
    expect(bench.cluster.keys.filter((key) => NEIGHBOURS.includes(key))).toEqual(NEIGHBOURS);
  });

  it("ends with the last key if its prefix has no successor", async () => {
    const { bench, client } = await benchWithNeighbours();
    const last = client.namespace(Uint8Array.of(0xff, 0xff));
    await bench.settled(last.put("a", "1"));
    const { keyValues } = await bench.settled(last.range(everyKey()));
    expect(keyValues.map(({ keyText }) => keyText)).toEqual(["a"]);
  });

  it("runs transactions, also nested ones, on its own keys", async () => {
    const { bench, client } = await benchWithNeighbours();
    const app = client.namespace("app/");
    const nested = operation.txn({
      conditions: [compare.missing("zoo")],
      then: [operation.put("b", "2"), operation.range(everyKey()), operation.delete("b", { previous: true })],
      otherwise: [],
    });
    const done = app
      .txn()
      .if(compare.missing("a"), compare.missing("zoo"))
      .then(operation.put("a", "1"), nested);
    const { succeeded, results } = await bench.settled(done.commit());
    expect(succeeded).toBe(true);
    const inner = results[1]!.kind === "txn" ? results[1]!.results : [];
    expect(inner[1]).toMatchObject({ kind: "range", keyValues: [{ keyText: "a" }, { keyText: "b" }] });
    expect(inner[2]).toMatchObject({ kind: "delete", previous: [{ keyText: "b" }] });
    expect(bench.cluster.keys).toEqual([...NEIGHBOURS, "app/a"].sort());
  });

  it("watches and caches its own keys", async () => {
    const { bench, client } = await benchWithNeighbours();
    const app = client.namespace("app/");
    const informer = app.informer(everyKey(), { decode: (kv) => kv.text });
    const watch = app.watch(everyKey(), { fromRevision: 2 });
    await bench.settled(informer.synced);
    await bench.settled(client.put("app0", "outside"));
    await bench.settled(app.put("a", "1"));
    await bench.settled(app.put("a", "2"));
    const first = await bench.settled(watch.next());
    expect(first.value?.keyValue).toMatchObject({ keyText: "a", text: "1" });
    const second = await bench.settled(watch.next());
    expect(second.value?.revision).toBe(9);
    await bench.settled(informer.waitFor(9));
    expect([...informer.entries()].map(({ keyText, value }) => [keyText, value])).toEqual([["a", "2"]]);
  });

  it("has locks of its own", async () => {
    const { bench, client } = await benchWithNeighbours();
    const lock = await bench.settled(client.namespace("app/").mutex("jobs").lock());
    const other = await bench.settled(client.mutex("jobs").lock());
    expect([lock.keyText, other.keyText]).toEqual(["jobs/a1", "jobs/a2"]);
    expect(bench.cluster.keys).toContain("app/jobs/a1");
    const write = client.namespace("app/").txn().if(lock.guard).then(operation.put("done", "yes"));
    expect((await bench.settled(write.commit())).succeeded).toBe(true);
    await bench.settled(Promise.all([lock.unlock(), other.unlock()]));
  });

  it("holds namespaces", async () => {
    const bench = new RecipeBench();
    await bench.settled(bench.client("a").namespace("app/").namespace("jobs/").put("7", "new"));
    expect(bench.cluster.keys).toEqual(["app/jobs/7"]);
  });

  it("refuses an empty prefix, and writes no key that is the prefix itself", async () => {
    const { bench, client } = await benchWithNeighbours();
    expect(() => client.namespace("")).toThrow("Cannot make a namespace of an empty prefix");
    await bench.settled(client.namespace("app/").put("", "mine")).catch(() => undefined);
    expect((await bench.settled(client.get("app/")))?.text).toBe("outside");
  });

  it("ends its own watches with `close`, and all of them with the client", async () => {
    const { bench, client } = await benchWithNeighbours();
    const [one, two] = [client.namespace("one/"), client.namespace("two/")];
    const watches = [client, one, two].map((each) => each.watch(everyKey()));
    await bench.settled(one.close());
    expect(watches.map(({ isEnded }) => isEnded)).toEqual([false, true, false]);
    await expect(bench.settled(one.get("a"))).rejects.toMatchObject({ code: "CANCELLED" });
    await bench.settled(two.put("a", "1"));
    await bench.settled(client.close());
    expect(watches.map(({ isEnded }) => isEnded)).toEqual([true, true, true]);
    await expect(bench.settled(two.get("a"))).rejects.toMatchObject({ code: "CANCELLED" });
  });
});

describe("the prefix of a namespace or a bucket", () => {
  const client = new RecipeBench().client("a");
  const schema = { parse: (value: unknown) => value };

  it.each(["tenant-1", "users", "caf\u00e9", "cafe\u0301"])(
    "must not be %j, which has neighbours",
    (text) => {
      expect(() => client.namespace(text)).toThrow(`as in "${text}/"`);
      expect(() => client.bucket(text, schema)).toThrow(`as in "${text}/"`);
    },
  );

  it("may be any bytes, for keys that are stored without a separator", async () => {
    const { bench, client: outer } = await benchWithNeighbours();
    const bucket = outer.bucket(Buffer.from("user"), schema);
    await bench.settled(bucket.put("1", 1));
    await bench.settled(outer.transact((tx) => bucket.in(tx).put("2", 2)));
    expect(bench.cluster.keys.filter((key) => key.startsWith("user"))).toEqual(["user1", "user2"]);
  });
});

describe("the permissions and quotas of a namespace", () => {
  const keys = KeySpace.whole.within("shop/");
  const texts = (range: KeyRange | undefined): unknown =>
    range && [range.start, range.end].map((bound) => bound && Buffer.from(bound).toString());
  const requests: Uint8Array[] = [];
  const send = <T>(_method: string, request: Uint8Array): Promise<T> => (
    requests.push(request),
    Promise.resolve(undefined as T)
  );

  it("are those of its own keys", async () => {
    const auth = new ClusterAuth({ send, secrecy: () => undefined, keys });
    await auth.grantPermission("role", "write", everyKey());
    const { key, rangeEnd } = etcdserverpb.AuthRoleGrantPermissionRequest.decode(requests.at(-1)!).perm!;
    expect(texts({ start: key!, end: rangeEnd! })).toEqual(["shop/\0", "shop0"]);
    await auth.revokePermission("role", "open");
    expect(Buffer.from(requests.at(-1)!).toString()).toContain("shop/open");
    await new ClusterQuotas({ send, keys }).set({ prefix: "orders/" }, { keys: 5 });
    expect(Buffer.from(requests.at(-1)!).toString()).toContain("shop/orders/");
  });

  it.each([
    [everyKey(), everyKey()],
    [prefix("shop/"), everyKey()],
    [prefix("shop/a/"), prefix("a/")],
    [between("a", "shop/m"), between("\0", "m")],
    [between("shop/m", "z"), startingAt("m")],
    [exactly("shop/open"), exactly("open")],
    [exactly("shop"), undefined],
    [between("a", "shop/"), undefined],
    [startingAt("shop0"), undefined],
  ])("are listed as far as they lie in it (%#)", (range, part) => {
    expect(texts(keys.ownPart(range))).toEqual(texts(part));
  });
});
