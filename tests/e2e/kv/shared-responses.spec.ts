import type { mvccpb } from "@quorate/protocol";
import { EtcdClient } from "../../harness/etcd-client";
import { MemberCluster } from "../../harness/member-cluster";

const CLIENTS = 24;
const VALUE_BYTES = 400_000;
const ROUNDS = 15;

describe("concurrent reads of large values", () => {
  // Within a whole member, the responses to several clients come in the same memory, which is used again
  // later.
  it("give each client its own bytes", async () => {
    await using cluster = await MemberCluster.plan({ members: 1 });
    cluster.startInitialMembers();
    await cluster.leader();
    const { address } = cluster.planOf("m1");
    const clients = Array.from({ length: CLIENTS }, (_, at) => ({
      client: new EtcdClient({ address }),
      key: Buffer.from(`${at}`),
      value: Buffer.alloc(VALUE_BYTES, at + 1),
    }));
    for (const { client, key, value } of clients) await client.put({ key, value });
    for (let round = 0; round < ROUNDS; round += 1) {
      const areRight = await Promise.all(
        clients.map(async ({ client, key, value }) =>
          value.equals((await client.range({ key })).kvs[0]!.value!),
        ),
      );
      expect(areRight).toEqual(clients.map(() => true));
    }
    // The same holds for the slices of lists, and a transaction of this size is read in steps.
    const all = { key: Buffer.from("0"), rangeEnd: Buffer.from("a") };
    const lists = await Promise.all([
      ...clients.slice(0, 4).map(({ client }) => client.range(all)),
      clients[4]!.client
        .txn({ success: [{ requestRange: all }] })
        .then((txn) => txn.responses[0]!.responseRange!),
    ]);
    const isRight = ({ key, value }: mvccpb.KeyValue.$Properties): boolean =>
      clients[Number(Buffer.from(key!).toString())]!.value.equals(value!);
    expect(lists.map(({ kvs }) => kvs!.filter(isRight).length)).toEqual(lists.map(() => CLIENTS));
    for (const { client } of clients) client.close();
  }, 120_000);
});
