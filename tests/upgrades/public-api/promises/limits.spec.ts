import { prefix, QuorateClient } from "@quorate/client";

import { QuorateCluster } from "../../../harness/quorate-cluster";

// The cluster in memory doesn't limit the operations of a transaction, so this test needs a member.
it("finish may read 126 keys and write 125", async () => {
  await using cluster = await QuorateCluster.start({ members: 1 });
  await using client = await QuorateClient.connect({ servers: cluster.brokerUrl });
  const queue = client.queue("q");
  await Promise.all([queue.add("a"), queue.add("b", { id: "chosen" })]);
  const jobs = await Promise.all([queue.take(), queue.take()]);
  const finishing = jobs.map((job) =>
    job.finish(async (tx) => {
      await Promise.all(Array.from({ length: 126 }, (_, at) => tx.get(`input/${at}`)));
      for (let at = 0; at < 125; at += 1) tx.put(`output/${job.text}/${at}`, "");
    }),
  );
  await Promise.all(finishing);
  expect((await client.range(prefix("output/"), { countOnly: true })).count).toBe(250);
  expect(await queue.counts()).toEqual({ waiting: 0, taken: 0, dead: 0 });
});
