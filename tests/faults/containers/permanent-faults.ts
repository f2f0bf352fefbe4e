import { existsSync, readFileSync } from "node:fs";

import { eventually } from "../../harness/eventually";
import { processTree } from "../../harness/process-tree";
import type { ContainerCluster } from "./container-cluster";

// Faults that don't end by themselves. Nobody helps, and each function returns once the cluster has healed.

const BROKER_REPLACED_MS = 30_000;

/** The member comes back with its old command line and an empty volume. */
export async function loseVolume(cluster: ContainerCluster, name: string): Promise<void> {
  const container = cluster.container(name);
  const { memberId } = cluster.process(name);
  await container.remove();
  await container.wipe();
  await container.create();
  await cluster.untilAllVote(memberId);
}

/** Freezes the broker in a member's container. The member itself must go on. */
export async function hangBroker(cluster: ContainerCluster, name: string): Promise<void> {
  const container = cluster.container(name);
  const member = await container.pid();
  const broker = processTree(member).find(
    (pid) => readFileSync(`/proc/${pid}/comm`, "utf8") === "nats-server\n",
  )!;
  process.kill(broker, "SIGSTOP");
  await eventually(
    "the broker to be ended",
    { withinMs: BROKER_REPLACED_MS },
    () => !existsSync(`/proc/${broker}`),
  );
  expect(await container.pid()).toBe(member);
}
