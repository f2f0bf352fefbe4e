import { startNatsServer } from "@quorate/testing";

import { EtcdClient } from "../../harness/etcd-client";
import { EtcdWatch } from "../../harness/etcd-watch";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";

describe("a member on a broker with the default max_payload of 1 MiB", () => {
  it("gives a watcher over gRPC a larger event", async () => {
    await using cleanUp = new AsyncDisposableStack();
    const broker = cleanUp.adopt(await startNatsServer({}), (running) => running.stop());
    const members = cleanUp.use(await MemberCluster.plan({ members: 1 }));
    const { name, address, flags, environment } = members.planOf("m1");
    const onBroker = flags.toSpliced(flags.indexOf("--listen-nats-url"), 2, "--nats-url", broker.url);
    members.replan(name, { flags: onBroker, environment });
    members.start(name);
    await members.leader();
    const client = cleanUp.adopt(new EtcdClient({ address }), (opened) => opened.close());
    const watch = cleanUp.adopt(new EtcdWatch(address), (opened) => opened.close());
    const [key, value] = [Buffer.from("large"), Buffer.alloc(1_200_000, "v")];
    watch.create({ key });
    await watch.untilCreated();

    await client.put({ key, value });

    const event = await eventually("the event", { withinMs: 20_000 }, () => watch.events[0]);
    expect(event.kv?.value?.length).toBe(value.length);
  });
});
