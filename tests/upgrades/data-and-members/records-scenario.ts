import { readFileSync } from "node:fs";
import { join } from "node:path";

import type { QuorateClient } from "@quorate/client";
import type { ClusterEvent } from "@quorate/inspection";

import { succeed } from "../../harness/child-process";
import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import type { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, repositoryRoot, serviceMain } from "../../harness/repository";
import { untilWritable } from "../../harness/until-writable";
import { addUsers, auth } from "./data-scenario";

/** What a release has answered about the data of `writeRecords`. */
export interface Records {
  readonly contents: Contents;
  readonly events: readonly ClusterEvent[];
}

/** The cluster that `quorate recover` has replaced, and its last revision. */
export interface Ancestor {
  readonly clusterId: string;
  readonly revision: number;
}

/** What a data directory, a backup and an export must all bring back. */
export interface Contents {
  readonly keys: string;
  readonly users: unknown;
  readonly quotas: string;
}

export const QUEUE = "mails";

/**
 * Runs a command of `quorate` against a cluster.
 *
 * @returns Its output.
 */
export function ask(
  cluster: QuorateCluster,
  words: readonly string[],
  build = repositoryRoot,
): Promise<string> {
  return succeed(nodeExecutable, [serviceMain("quorate", build), ...words, "--data-dir", cluster.dataDir]);
}

/**
 * Writes a queue, a quota and a timeline with the commands and the client library of `build`. Puts backups
 * and an export into `kept`, each in its newest format.
 */
export async function writeRecords(cluster: QuorateCluster, build: string, kept: string): Promise<Records> {
  const command = (...words: readonly string[]): Promise<string> => ask(cluster, words, build);
  const backUp = (): Promise<string> => command("backup", "now", "--target", join(kept, "backups"));
  await addUsers(cluster.address());
  await command("quota", "set", `${QUEUE}/`, "--keys", "100");
  await backUp();
  await fillQueue(cluster, build);
  await backUp();
  // A backup has format 2 if it adds no revision, and a new user adds none.
  await auth(cluster.address(), "user/add", { name: "late", password: "password of late" });
  await backUp();
  await command("export", "--output", join(kept, "export.jsonl"));
  const events = await eventsOf(cluster, build);
  await eventually("the timeline to be saved", { withinMs: 20_000 }, () => {
    const saved = readFileSync(join(cluster.dataDir, "n1", "timeline.json"), "utf8");
    return events.every(({ id }) => saved.includes(id));
  });
  return { contents: await contentsOf(cluster, build), events };
}

/**
 * Recovers a member of `build`, and puts a backup of it into `kept`. The lineage of that backup names the
 * replaced cluster.
 */
export async function backUpRecovered(build: string, kept: string): Promise<Ancestor> {
  const program = serviceMain("quorate", build);
  await using cluster = await MemberCluster.plan({ members: 1, program });
  const { address, dataDir } = cluster.planOf("m1");
  const command = (...words: readonly string[]): Promise<string> =>
    succeed(nodeExecutable, [program, ...words, "--data-dir", dataDir]);
  cluster.start("m1");
  await untilWritable(address, 60_000);
  const client = new EtcdClient({ address });
  const { header } = await client.put({ key: Buffer.from("last") }).finally(() => client.close());
  await cluster.stop("m1");
  await command("recover", "--yes");
  cluster.start("m1");
  await untilWritable(address, 60_000);
  await command("backup", "now", "--target", join(kept, "backups"));
  return { clusterId: `${header?.clusterId}`, revision: Number(header?.revision) };
}

export async function contentsOf(cluster: QuorateCluster, build = repositoryRoot): Promise<Contents> {
  return {
    keys: await ask(cluster, ["get", `${QUEUE}/`, "--prefix"], build),
    users: (await auth(cluster.address(), "user/list", {})).users,
    quotas: await ask(cluster, ["quota", "list"], build),
  };
}

export async function eventsOf(cluster: QuorateCluster, build = repositoryRoot): Promise<Records["events"]> {
  return (JSON.parse(await ask(cluster, ["events", "-w", "json"], build)) as Records).events;
}

/** Leaves a dead job, a job that waits for its second attempt, and a new job. */
async function fillQueue(cluster: QuorateCluster, build: string): Promise<void> {
  const library = (await import(join(build, "libs/client/dist/package/index.js"))) as {
    readonly QuorateClient: typeof QuorateClient;
  };
  await using client = await library.QuorateClient.connect({
    servers: cluster.brokerUrl,
    cluster: cluster.name,
  });
  const queue = client.queue(QUEUE, { attemptsMax: 2, onDead: () => undefined });
  for (const payload of ["finished", "dead", "tried", "new"]) await queue.add(payload);
  await (await queue.take()).finish();
  for (let failures = 0; failures < 3; failures += 1) await (await queue.take()).giveBack();
}
