import { connect, type NatsConnection } from "nats";
import { prefix, QuorateClient } from "@quorate/client";
import { EtcdClient } from "../../harness/etcd-client";
import { EtcdWatch } from "../../harness/etcd-watch";
import { eventually } from "../../harness/eventually";
import { QuorateCluster } from "../../harness/quorate-cluster";

const LIMIT_MS = 600_000;
/** The most puts in a transaction. */
const TXN_KEYS = 128;

interface Told {
  readonly keys: string[];
  previousBytes: number;
  /** Responses with events of the revision. Fragments count once. */
  responses: number;
}

// Goal: watchers and subscribers of event subjects get every change once and in order, even if one revision
// has a huge number of changes. Method: one call deletes all keys under a prefix, far more than a message
// between processes can hold.
describe("a revision that is larger than any message", () => {
  let cluster: QuorateCluster;
  let client: EtcdClient;
  let broker: NatsConnection;
  let native: QuorateClient;

  beforeAll(async () => {
    cluster = await QuorateCluster.start({ members: 3, fanouts: 1 });
    client = new EtcdClient({ address: cluster.address(), deadlineMs: 60_000 });
    broker = await connect({ servers: cluster.brokerUrl, name: "tests" });
    native = await QuorateClient.connect({ servers: cluster.brokerUrl, cluster: cluster.name });
  }, 60_000);

  afterAll(async () => {
    client?.close();
    await native?.[Symbol.asyncDispose]();
    await broker?.close();
    await cluster?.[Symbol.asyncDispose]();
  }, 30_000);

  async function write(names: readonly string[], value: Buffer): Promise<void> {
    const atOnce = Math.max(1, Math.min(TXN_KEYS, Math.floor(1_000_000 / value.length)));
    const batches = Array.from({ length: Math.ceil(names.length / atOnce) }, (_, at) =>
      names.slice(at * atOnce, (at + 1) * atOnce),
    );
    const writer = async (): Promise<void> => {
      for (let batch = batches.pop(); batch !== undefined; batch = batches.pop()) {
        const success = batch.map((name) => ({ requestPut: { key: Buffer.from(name), value } }));
        await client.txn({ success });
      }
    };
    await Promise.all(Array.from({ length: 16 }, writer));
  }

  it.each([
    ["100 values of 1 MB", "large/", 100, 1_000_000],
    ["300,000 small keys", "small/", 300_000, 10],
  ])(
    "reaches all watchers completely: a deletion of %s",
    async (_what, directory, count, valueBytes) => {
      const names = Array.from({ length: count }, (_, at) => `${directory}${`${at}`.padStart(6, "0")}`);
      await write(names, Buffer.alloc(valueBytes, "v"));
      const range = { key: Buffer.from(directory), rangeEnd: Buffer.from(`${directory.slice(0, -1)}0`) };

      const watchers = [
        { prevKv: false, fragment: false },
        { prevKv: true, fragment: false },
        { prevKv: false, fragment: true },
        { prevKv: true, fragment: true },
      ].map((wish) => {
        const told: Told = { keys: [], previousBytes: 0, responses: 0 };
        const watch = new EtcdWatch(cluster.address(), {}, ({ events, fragment }) => {
          if (events.length > 0 && !fragment) told.responses += 1;
          for (const { kv, prevKv } of events) {
            told.keys.push(Buffer.from(kv!.key!).toString());
            told.previousBytes += prevKv?.value?.length ?? 0;
          }
        });
        watch.create({ ...range, ...wish });
        return { watch, wish, told };
      });
      for (const { watch } of watchers) await watch.untilCreated();
      const subjects = new Set<string>();
      broker.subscribe(`quorate.${cluster.name}.event.>`, {
        callback: (_error, { subject }) => void subjects.add(subject),
      });
      await broker.flush();
      const watch = native.watch(prefix(directory), { previous: true });
      await watch.started;
      const heard = (async () => {
        const keys: string[] = [];
        for await (const { keyValue } of watch) if (keys.push(keyValue.keyText) > count) return keys;
        return keys;
      })();

      // The gateway may return a timeout before the response. Only the events matter here.
      const isTimeout = { text: expect.stringContaining("timed out") as string };
      await client.deleteRange(range).catch((error: unknown) => expect(error).toMatchObject(isTimeout));
      await eventually("the deletion to be applied", { withinMs: LIMIT_MS / 2 }, async () => {
        const { kvs } = await client.range({ key: Buffer.from(names[0]!) });
        return kvs.length === 0;
      });
      await client.put({ key: Buffer.from(`${directory}~`), value: Buffer.from("after") });

      const expected = [...names, `${directory}~`];
      for (const { watch: each, wish, told } of watchers) {
        await eventually(
          `everything to reach the watcher with ${JSON.stringify(wish)}`,
          { withinMs: LIMIT_MS / 2 },
          () => told.keys.length > count,
        );
        expect(told.keys).toEqual(expected);
        expect(told.previousBytes).toBe(wish.prevKv ? count * valueBytes : 0);
        expect(told.responses).toBe(2); // the deletion, and the put after it
        expect(each.ended).toBeUndefined();
        each.close();
      }
      expect(await heard).toEqual(expected);
      await eventually(
        "every event to be published on its subject",
        { withinMs: LIMIT_MS / 2 },
        () => subjects.size > count,
      );
    },
    LIMIT_MS,
  );
});
