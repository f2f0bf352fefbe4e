import { utf8 } from "@quorate/base";
import type { Bytes } from "./values/bytes";
import type { QuorateClient } from "./quorate-client";
import { toKeyValue } from "./values/results";
import { prefix } from "./values/key-range";
import { compare, operation, type Operation } from "./kv/transaction";
import { RecipeBench } from "../testing/recipe-bench";

type Call = (client: QuorateClient, key: Bytes, value: Bytes) => Promise<unknown>;

const writes: [string, Call][] = [
  ["put", (client, key, value) => client.put(key, value)],
  ["put with a TTL", (client, key, value) => client.put(key, value, { ttlSeconds: 10 })],
  ["create", (client, key, value) => client.create(key, value)],
  ["create with a TTL", (client, key, value) => client.create(key, value, { ttlSeconds: 10 })],
  ["update with a TTL", (client, key, value) => client.update(key, value, 0, { ttlSeconds: 10 })],
  ["transact", (client, key, value) => client.transact((tx) => tx.put(key, value))],
];

const buffers: [string, (text: string) => Uint8Array][] = [
  ["a Buffer", (text) => Buffer.from(text)],
  ["a Uint8Array", utf8],
];

describe.each(buffers)("The caller may reuse %s at once", (_, bytes) => {
  it.each(writes)("after %s", async (__, write) => {
    const bench = new RecipeBench();
    const client = bench.client("writer");
    const [key, value] = [bytes("key"), bytes("value")];
    const written = write(client, key, value);
    key.fill(0);
    value.fill(0);
    await bench.settled(written);

    expect((await bench.settled(client.get("key")))?.text).toBe("value");
  });

  it("after campaign, and after the name was given", async () => {
    const bench = new RecipeBench();
    const client = bench.client("candidate");
    const [name, value] = [bytes("leader"), bytes("me")];
    const election = client.election(name);
    name.fill(0);
    const elected = election.campaign(value);
    value.fill(0);
    await bench.settled(elected);

    expect((await bench.settled(client.election("leader").leader()))?.text).toBe("me");
  });

  it("after the name of a lock was given", async () => {
    const bench = new RecipeBench();
    const client = bench.client("holder");
    const name = bytes("lock");
    const mutex = client.mutex(name);
    name.fill(0);

    expect((await bench.settled(mutex.lock())).keyText).toMatch(/^lock\//);
  });

  it.each<[string, (bytes: Uint8Array) => Operation]>([
    ["operation.put", (given) => operation.put("written", given)],
    ["operation.range", (given) => operation.range(prefix(given))],
    ["operation.delete", (given) => operation.delete(given)],
  ])("after %s", async (__, make) => {
    const given = bytes("value");
    const made = make(given);
    given.fill(0);

    expect(made).toEqual(make(bytes("value")));
  });

  it("after compare", () => {
    const [key, value] = [bytes("key"), bytes("value")];
    const condition = compare.value(key, "=", value);
    key.fill(0);
    value.fill(0);

    expect(condition).toEqual(compare.value("key", "=", "value"));
  });

  it("after history", async () => {
    const bench = new RecipeBench();
    const client = bench.client("reader");
    await bench.settled(client.put("key", "value"));
    const key = bytes("key");
    const history = client.history(key);
    key.fill(0);

    expect((await bench.settled(history)).versions).toHaveLength(1);
  });

  it("after delete, whose error names the key", async () => {
    const bench = new RecipeBench();
    const key = bytes("key");
    const deleted = bench.settled(bench.client("writer").delete(key, { revision: 7 }));
    key.fill(0);

    await expect(deleted).rejects.toThrow('Cannot delete "key"');
  });
});

it("keeps a read value when the memory of its message changes", () => {
  const message = Buffer.from("keyvalue");
  const keyValue = toKeyValue({ key: message.subarray(0, 3), value: message.subarray(3) });
  message.fill(0);

  expect([keyValue.keyText, keyValue.text]).toEqual(["key", "value"]);
});
