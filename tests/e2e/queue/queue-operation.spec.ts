import { setTimeout as pause } from "node:timers/promises";
import { QuorateClient } from "@quorate/client";
import { findProblems, type Overview } from "@quorate/inspection";
import { run } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { QUEUE, QueueLoad } from "../../consistency/workloads/queue-load";

const patience = { withinMs: 60_000 };

describe("a queue in operation", () => {
  const cleanUp = new AsyncDisposableStack();
  let cluster: MemberCluster;

  beforeAll(async () => {
    cluster = cleanUp.use(await MemberCluster.plan({ members: 1 }));
    cluster.startInitialMembers();
    await cluster.leader();
  }, 90_000);
  afterAll(() => cleanUp.disposeAsync(), 30_000);

  const connect = async (): Promise<QuorateClient> =>
    cleanUp.use(
      await QuorateClient.connect({ servers: cluster.planOf("m1").natsUrl, cluster: cluster.name }),
    );

  it("uses no attempt for deployments, or for an outage that is longer than the lease, and catches up after it", async () => {
    const load = new QueueLoad(await connect(), await Promise.all([connect(), connect()]), true);
    cleanUp.defer(() => load.abandon());
    await eventually("jobs to be finished", patience, () => load.finished >= 30);
    cluster.signal("m1", "SIGSTOP");
    await pause(2000 * QUEUE.ttlSeconds); // the length of the outage
    cluster.signal("m1", "SIGCONT");
    const { finished } = load;
    await eventually(
      "the workers to keep up again",
      patience,
      () => load.finished >= Math.max(finished + 60, load.added - 5),
    );
    await load.stop(patience.withinMs);
    expect(load.violations).toEqual([]);
    expect(load.cancelled).toBeGreaterThan(0);
    expect(load.pauses).toBeGreaterThan(0);
  }, 180_000);

  it("shows its dead jobs to operators, also after a restart, until they are deleted", async () => {
    const { address, natsUrl } = cluster.planOf("m1");
    const client = await connect();
    const queue = client.queue("shop/mails", { onDead: () => undefined });
    for (const delayMs of [0, 0, 86_400_000]) await queue.add("x", { delayMs });
    await (await queue.take()).giveUp("no such mailbox");
    await cluster.stop("m1");
    cluster.start("m1");
    await cluster.leader();

    const metrics = await eventually("the metrics of the queue", patience, async () => {
      const text = await (await fetch(`http://${address}/metrics`)).text();
      return /^quorate_queue_oldest_job_seconds\{queue="shop\/mails"\} [1-9]/m.test(text) ? text : undefined;
    });
    for (const [state, count] of Object.entries({ waiting: 1, delayed: 1, running: 0, dead: 1 }))
      expect(metrics).toContain(`quorate_queue_jobs{queue="shop/mails",state="${state}"} ${count}\n`);
    const problems = async (): Promise<string[]> => {
      const response = await fetch(`http://${address}/v3/inspection/overview`, {
        method: "POST",
        body: "{}",
      });
      const overview = JSON.parse(((await response.json()) as { json: string }).json) as Overview;
      return findProblems(overview).flatMap(({ subject, text }) => (subject === "queue" ? text : []));
    };
    expect(await problems()).toEqual(["shop/mails has 1 dead job"]);

    const deleteDead = (name: string) =>
      run(
        nodeExecutable,
        [serviceMain("quorate"), "queue", "delete-dead", name, "--all", "--nats-url", natsUrl],
        { timeoutMs: patience.withinMs },
      );
    expect(await deleteDead("shop/mail")).toMatchObject({
      exitCode: 0,
      stderr: expect.stringContaining("No queue has the name shop/mail,") as string,
    });
    expect(await deleteDead("shop/mails")).toMatchObject({ stdout: "1 dead job was deleted\n", stderr: "" });
    await eventually("the problem to end", patience, async () => (await problems()).length === 0);
  }, 180_000);
});
