import { prefix, QuorateClient } from "@quorate/client";

import { eventually } from "../../harness/eventually";
import { leaderOf } from "../../harness/member-states";
import { QuorateCluster } from "../../harness/quorate-cluster";

const QUOTA_BYTES = 4 * 1024 * 1024;
const PAYLOAD = "x".repeat(40_000);
const WITHIN = { withinMs: 60_000 };
const FULL = {
  code: "RESOURCE_EXHAUSTED",
  message: expect.stringContaining("database space exceeded") as string,
};

it.each(["space", "periodic"])(
  "works off a queue that has filled the store, and refuses all other writers, in the mode %s",
  async (mode) => {
    // The history stays too young for automatic compaction, so the test decides when there is room.
    const compaction = ["--auto-compaction-mode", mode, "--auto-compaction-retention", "1h"];
    await using cluster = await QuorateCluster.start({
      members: 3,
      flags: ["--quota-backend-bytes", `${QUOTA_BYTES}`, ...compaction],
    });
    const connect = () => QuorateClient.connect({ servers: cluster.brokerUrl, cluster: cluster.name });
    await using producer = await connect();
    const queue = producer.queue("mails");
    const ids: string[] = [];
    const fill = async (): Promise<never> => {
      for (;;) ids.push(await queue.add(PAYLOAD));
    };
    await expect(fill()).rejects.toMatchObject(FULL);

    // The worker comes after the alarm, so it has no lease yet.
    await using worker = await connect();
    const stop = new AbortController();
    const errors: unknown[] = [];
    const working = worker.queue("mails").work((job) => job.finish((tx) => tx.put(`sent/${job.id}`, "yes")), {
      concurrency: 2,
      signal: stop.signal,
      onError: (error) => errors.push(error),
    });
    const storedBytes = async (): Promise<number> => (await producer.status()).usedBytes!;
    await eventually(
      "the margin to be used up",
      WITHIN,
      async () => (await storedBytes()) >= 1.25 * QUOTA_BYTES,
    );
    await expect(queue.add(PAYLOAD)).rejects.toMatchObject({ code: FULL.code });
    await expect(producer.put("other", "")).rejects.toMatchObject({ code: FULL.code });
    await expect(producer.grantLease(10)).rejects.toMatchObject(FULL);
    expect(await storedBytes()).toBeLessThan(1.3 * QUOTA_BYTES);
    expect(errors).toEqual([]);
    for (const member of cluster.members)
      expect(cluster.logOf(member).match(/NOSPACE is \w+/g)).toEqual(["NOSPACE is raised"]);

    await cluster.control("kill", await leaderOf(cluster, WITHIN.withinMs));
    await eventually("compactions to let the queue become empty", { ...WITHIN, everyMs: 200 }, async () => {
      const { count, revision } = await producer.range(prefix("mails/"), { countOnly: true });
      await producer.compact(revision);
      return count === 0;
    });
    stop.abort();
    await working;
    const { keyValues } = await producer.range(prefix("sent/"));
    expect(keyValues.map(({ keyText, version }) => [keyText, version])).toEqual(
      ids.map((id) => [`sent/${id}`, 1]),
    );
  },
  180_000,
);
