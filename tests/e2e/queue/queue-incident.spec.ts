import { spawn } from "node:child_process";
import { once } from "node:events";
import * as consumers from "node:stream/consumers";
import { operation, prefix, QuorateClient, type Queue } from "@quorate/client";
import { JOB_STATES, jsonQueueStore, PAUSE_CAVEAT_TEXT, QueueJobs, QueueLayout } from "@quorate/queue";
import { killAndWait, run } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";

const patience = { withinMs: 60_000 };
/** It would clear the terminal, and then look like a field of `queue show`. */
const HOSTILE = "\u001b[2J\nstate:     running";

describe("a queue in an incident", () => {
  const cleanUp = new AsyncDisposableStack();
  let cluster: MemberCluster;
  let client: QuorateClient;

  beforeAll(async () => {
    cluster = cleanUp.use(await MemberCluster.plan({ members: 1 }));
    cluster.startInitialMembers();
    await cluster.leader();
    client = cleanUp.use(
      await QuorateClient.connect({ servers: cluster.planOf("m1").natsUrl, cluster: cluster.name }),
    );
  }, 90_000);
  afterAll(() => cleanUp.disposeAsync(), 30_000);

  /** Returns a queue with one job in each state, whose id is that state. */
  async function queueInAllStates(name: string): Promise<Queue> {
    const queue = client.queue(name, { ttlSeconds: 600, onDead: () => undefined });
    for (const id of ["dead", "running", "waiting"]) await queue.add(`${id} ${HOSTILE}`, { id });
    await queue.add("later", { id: "delayed", delayMs: 86_400_000 });
    await (await queue.take()).giveUp(new RangeError("no such mailbox"));
    await queue.take();
    return queue;
  }

  function command(...words: string[]): ReturnType<typeof run> {
    const flags = ["--nats-url", cluster.planOf("m1").natsUrl];
    return run(nodeExecutable, [serviceMain("quorate"), "queue", ...words, ...flags], {
      timeoutMs: patience.withinMs,
    });
  }

  async function post(path: string, request: object): Promise<unknown> {
    const url = `http://${cluster.planOf("m1").address}/v3/${path}`;
    const response = await fetch(url, { method: "POST", body: JSON.stringify(request) });
    const json = (await response.json()) as { readonly message?: string };
    if (!response.ok) throw new Error(json.message);
    return json;
  }

  const overJson = (name: string): QueueJobs =>
    new QueueJobs(
      new QueueLayout(name),
      jsonQueueStore((request) => post("kv/txn", request)),
    );

  it("is paused, listed and changed on the command line", async () => {
    const queue = await queueInAllStates("shop/mails");
    expect((await command("pause", "shop/mails")).stdout).toBe(
      `The queue shop/mails is paused. Jobs that are still running: 1.\n${PAUSE_CAVEAT_TEXT}\n`,
    );
    expect(await queue.tryTake()).toBeUndefined();
    expect(JSON.parse((await command("list", "-w", "json")).stdout)).toEqual({
      queues: [{ name: "shop/mails", waiting: 2, delayed: 1, taken: 1, dead: 1, paused: true }],
    });
    await eventually("the overview to tell the pause", patience, async () =>
      ((await post("inspection/overview", {})) as { json: string }).json.includes('"isPaused":true'),
    );

    const { stdout: shown } = await command("show", "shop/mails", "dead");
    expect(shown).toMatch(/^stack: +RangeError: no such mailbox\n +at .*queue-incident/m);
    expect([shown.match(/^state:.*/gm), shown.includes("\u001b")]).toEqual([["state:     dead"], false]);

    expect((await command("reschedule", "shop/mails", "delayed", "--delay", "0")).stdout).toBe(
      "1 job was rescheduled\n",
    );
    const { stdout: firstPage } = await command("jobs", "shop/mails", "--limit", "1");
    expect([firstPage.includes("~waiting"), firstPage.includes("\u001b")]).toEqual([true, false]);
    const after = /--after '(.*)'/.exec(firstPage)![1]!;
    expect(JSON.parse((await command("jobs", "shop/mails", "--after", after, "-w", "json")).stdout)).toEqual({
      jobs: [
        {
          id: "delayed",
          uniqueId: (await queue.get("delayed"))!.uniqueId,
          state: "waiting",
          attempts: 0,
          value: btoa("later"),
        },
      ],
    });
    expect(await command("jobs", "shop/mails", "--after", after.slice(0, -1))).toMatchObject({
      exitCode: 2,
      stderr: expect.stringContaining("is not a position in the list of waiting jobs") as string,
    });
    expect(await command("cancel", "shop/mails", "waiting", "running")).toMatchObject({
      exitCode: 1,
      stdout: "1 job was cancelled\n",
      stderr: expect.stringContaining("has no waiting, delayed or dead job running.") as string,
    });

    const taking = queue.take();
    expect((await command("resume", "shop/mails")).stdout).toBe("The queue shop/mails is resumed.\n");
    expect(await taking).toMatchObject({ id: "delayed" });
  }, 180_000);

  it("tells how many jobs an interrupted command has retried", async () => {
    const jobs = 20_000;
    const puts = Array.from({ length: jobs }, (_, at) =>
      operation.put(`many/dead/${`${at}`.padStart(16, "0")}`, ""),
    );
    while (puts.length > 0)
      await client
        .txn()
        .then(...puts.splice(0, 100))
        .commit();
    const { revision } = await client.put("before", "");
    const words = ["queue", "retry", "many", "--all", "--nats-url", cluster.planOf("m1").natsUrl];
    const child = cleanUp.adopt(spawn(nodeExecutable, [serviceMain("quorate"), ...words]), killAndWait);
    const ended = Promise.all([
      once(child, "close"),
      consumers.text(child.stdout),
      consumers.text(child.stderr),
    ]);
    await using retried = client.watch(prefix("many/ready/"), { fromRevision: revision });
    await retried[Symbol.asyncIterator]().next();
    child.kill("SIGINT");
    const [[exitCode], stdout, stderr] = (await ended) as [unknown[], string, string];
    const { waiting, dead } = await client.queue("many").counts();
    expect([exitCode, stdout, waiting + dead]).toEqual([130, `${waiting} jobs wait again\n`, jobs]);
    expect(stderr).toContain("Run the command again");
    expect(dead).toBeGreaterThan(0);
  }, 120_000);

  it("is shown and changed over HTTP/JSON as by the library", async () => {
    const queue = await queueInAllStates("grüße");
    const jobs = overJson("grüße");
    expect(await jobs.summary()).toEqual({ waiting: 1, delayed: 1, running: 1, dead: 1, isPaused: false });
    for (const state of JOB_STATES) {
      const { id, uniqueId, attempts, dueTime, stack, text } = (await queue.get(state))!;
      const { jobs: listed } = await jobs.list(state);
      // A list reads fewer keys of a job than a look-up.
      expect(listed).toEqual([{ ...(await jobs.get(uniqueId)), keys: expect.anything() }]);
      expect(
        listed.map((job) => [job.id, job.state, job.attempts, job.dueTime, job.stack, job.payload.text]),
      ).toEqual([[id, state, attempts, dueTime, stack, text]]);
    }
    expect([await jobs.pause(), await queue.tryTake(), await jobs.resume()]).toEqual([true, undefined, true]);
    const changes = [
      jobs.cancel("running"),
      jobs.cancel("delayed"),
      jobs.reschedule("waiting", 60_000),
      jobs.retry("dead"),
    ];
    expect(await Promise.all(changes)).toEqual([false, true, true, true]);
    expect(await queue.take()).toMatchObject({ id: "dead", attempt: 1 });
    expect(await queue.counts()).toEqual({ waiting: 1, delayed: 1, taken: 2, dead: 0 });
  }, 60_000);

  it("retries a job over HTTP/JSON that is just below the size limit of requests", async () => {
    const id = "0".repeat(16);
    await client.put(`large/dead/${id}`, new Uint8Array(1.5 * 1024 * 1024 - 150));
    expect(await overJson("large").retry(id)).toBe(true);
    expect(await client.queue("large").counts()).toEqual({ waiting: 1, taken: 0, dead: 0 });
  }, 60_000);
});
