import { setTimeout as pause } from "node:timers/promises";

import { freeze } from "@quorate/testing";
import { EtcdClient } from "../../harness/etcd-client";
import { EtcdWatch } from "../../harness/etcd-watch";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { processTree } from "../../harness/process-tree";

/** Longer than the leader feeds a silent fan-out, and than a fan-out waits for a silent gateway. */
const PAUSE_MS = 8000;
const patience = { withinMs: 60_000 };
const key = Buffer.from("key");

describe("a follower that is paused while the others compact", () => {
  const cleanUp = new AsyncDisposableStack();
  afterAll(() => cleanUp.disposeAsync(), 30_000);

  it("gives a connected watch all events, and refuses a new watch of them", async () => {
    const cluster = cleanUp.use(await MemberCluster.plan({ members: 3 }));
    cluster.startInitialMembers();
    const leader = await cluster.leader();
    const follower = cluster.initialMembers.find((name) => name !== leader)!;
    const client = new EtcdClient({ address: cluster.planOf(leader).address });
    cleanUp.defer(() => client.close());
    const put = async (value: string): Promise<number> =>
      Number((await client.put({ key, value: Buffer.from(value) })).header?.revision);
    const watchFrom = (startRevision: number): EtcdWatch => {
      const watch = new EtcdWatch(cluster.planOf(follower).address);
      cleanUp.defer(() => watch.close());
      watch.create({ key, startRevision });
      return watch;
    };
    const isCanceled = ({ responses }: EtcdWatch): boolean => responses.some(({ canceled }) => canceled);

    const first = await put("before");
    const watch = watchFrom(first);
    await eventually("the first event", patience, () => watch.events.length === 1);
    const processes = processTree(cluster.pidOf(follower)!);
    processes.forEach(freeze);
    try {
      await pause(PAUSE_MS);
      await put("a");
      await put("b");
      await client.compact({ revision: await put("c") });
    } finally {
      for (const pid of processes) process.kill(pid, "SIGCONT");
    }
    await eventually("the events or the end", patience, () => watch.events.length === 4 || isCanceled(watch));
    expect(watch.events.map(({ kv }) => Buffer.from(kv!.value!).toString())).toEqual([
      "before",
      "a",
      "b",
      "c",
    ]);

    const late = watchFrom(first + 1);
    await eventually("the end of the new watch", patience, () => isCanceled(late));
    expect(late.events).toEqual([]);
  }, 180_000);
});
