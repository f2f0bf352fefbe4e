import { setTimeout as pause } from "node:timers/promises";

import { QuorateClient } from "@quorate/client";
import { freeze } from "@quorate/testing";
import { MemberCluster } from "../../harness/member-cluster";
import { processTree } from "../../harness/process-tree";

/** Longer than the client waits for the response to a ping. */
const PAUSE_MS = 2500;

it("writes keep their connection while the only member pauses", async () => {
  await using cluster = await MemberCluster.plan({ members: 1 });
  cluster.startInitialMembers();
  const member = await cluster.leader();
  const servers = cluster.planOf(member).natsUrl;
  await using client = await QuorateClient.connect({ servers, cluster: cluster.name, timeoutMs: 60_000 });
  const { revision } = await client.put("before", "1");
  const processes = processTree(cluster.pidOf(member)!);

  processes.forEach(freeze);
  const puts = Promise.allSettled(Array.from({ length: 20 }, (_, at) => client.put(`key-${at}`, "1")));
  await pause(PAUSE_MS);
  for (const pid of processes) process.kill(pid, "SIGCONT");

  expect((await puts).filter(({ status }) => status === "rejected")).toEqual([]);
  expect((await client.put("after", "1")).revision).toBe(revision + 21);
}, 120_000);
