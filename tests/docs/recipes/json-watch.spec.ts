import { connect, type NatsConnection } from "nats";
import { exactly, QuorateClient } from "@quorate/client";
import { eventually } from "../../harness/eventually";
import { leaderOf } from "../../harness/member-states";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { jsonWatch, type JsonEvent } from "./json-watch";

const TURNS = 40;
const RECOVERY_MS = 60_000;

describe("watches over NATS", () => {
  let cluster: QuorateCluster;
  let nats: NatsConnection;
  let writer: QuorateClient;
  let subject: string;

  beforeAll(async () => {
    cluster = await QuorateCluster.start({ members: 3, fanouts: 2 });
    const servers = cluster.brokerUrl;
    nats = await connect({ servers, maxReconnectAttempts: -1, reconnectTimeWait: 200 });
    writer = await QuorateClient.connect({ servers, cluster: cluster.name });
    subject = `quorate.${cluster.name}.watch.create`;
  }, 60_000);

  afterAll(async () => {
    await writer?.close();
    await nats?.close();
    await cluster?.[Symbol.asyncDispose]();
  }, 30_000);

  // A watch "from now on" never shows a change that was acknowledged before it was requested, whoever made
  // it. So its first event must be the write that comes after it.
  it("of the client library begin after earlier writes of another client", async () => {
    const servers = cluster.brokerUrl;
    await using watcher = await QuorateClient.connect({ servers, cluster: cluster.name });
    for (let turn = 0; turn < TURNS; turn += 1) {
      await writer.put("library", `${turn}`);
      await using watch = watcher.watch(exactly("library"));
      await watch.started;
      const { revision } = await writer.put("library", `${turn} again`);
      expect((await watch.next()).value?.revision).toBe(revision);
    }
  });

  it("in JSON begin after earlier writes", async () => {
    for (let turn = 0; turn < TURNS; turn += 1) {
      await writer.put("json", `${turn}`);
      const started = Promise.withResolvers<number>();
      const watch = jsonWatch(nats, subject, { key: "json" }, started.resolve);
      const first = watch.next();
      await started.promise;
      await writer.put("json", `${turn} again`);
      expect((await first).value).toMatchObject({ kv: { value: `${turn} again` } });
      await watch.return();
    }
  });

  it(
    "in JSON get each event once and in order when fan-outs, the leader and the broker are killed",
    async () => {
      const heard: JsonEvent[] = [];
      const started = Promise.withResolvers<number>();
      const watch = jsonWatch(nats, subject, { key: "faults/", prefix: true }, started.resolve);
      const watching = (async () => {
        for await (const event of watch) {
          heard.push(event);
          if (event.kv.key === "faults/last") return;
        }
      })();
      await started.promise;

      let isOver = false;
      const written: number[] = [];
      const writing = (async () => {
        for (let count = 0; !isOver; count += 1) {
          const { revision } = await writer
            .put(`faults/${count % 5}`, `${count}`)
            .catch(() => ({ revision: 0 }));
          if (revision > 0) written.push(revision);
        }
      })();
      const leader = await leaderOf(cluster, RECOVERY_MS);
      for (const name of ["fanout1", "fanout2", leader, "broker1"]) {
        const before = heard.length;
        await cluster.control("kill", name);
        await cluster.control("start", name);
        await eventually(
          `events after ${name} was killed`,
          { withinMs: RECOVERY_MS },
          () => heard.length > before,
        );
      }
      isOver = true;
      await writing;
      await eventually("the last write", { withinMs: RECOVERY_MS }, () => writer.put("faults/last", ""));
      await watching;

      const revisions = heard.map(({ kv }) => Number(kv.mod_revision));
      const distinct = new Set(revisions);
      expect(revisions).toEqual([...distinct].sort((a, b) => a - b));
      expect(written.filter((revision) => !distinct.has(revision))).toEqual([]);
    },
    4 * RECOVERY_MS,
  );
});
