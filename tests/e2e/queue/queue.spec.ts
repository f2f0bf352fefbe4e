import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";

import { prefix, QuorateClient, QuotaError, type ClientOptions } from "@quorate/client";

import { killAndWait, run, type ProcessResult } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { leaderOf } from "../../harness/member-states";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, repositoryRoot, serviceMain } from "../../harness/repository";
import { QUEUE, QueueLoad } from "../../consistency/workloads/queue-load";

const RECOVERY_MS = 60_000;
/** In the default mode, history could get a writer refused before the alarm is raised. */
const SMALL_STORE = [
  "--quota-backend-bytes",
  "8388608",
  "--auto-compaction-mode",
  "periodic",
  "--auto-compaction-retention",
  "1h",
];

/** Takes three jobs, says so, and never finishes them. */
const HANGING_WORKER = `
  const { QuorateClient } = require("@quorate/client");
  const [servers, cluster, name] = process.argv.slice(1);
  QuorateClient.connect({ servers, cluster }).then(async (client) => {
    const queue = client.queue(name, { ttlSeconds: 2, attemptsMax: ${QUEUE.attemptsMax} });
    await Promise.all([queue.take(), queue.take(), queue.take()]);
    console.log("taken");
  });`;

/** Finishes jobs as the other workers do, and is killed by its third one. */
const CRASHING_WORKER = `
  const { QuorateClient } = require("@quorate/client");
  const [servers, cluster, name] = process.argv.slice(1);
  let jobs = 0;
  QuorateClient.connect({ servers, cluster }).then((client) =>
    client.queue(name, { ttlSeconds: 2, attemptsMax: ${QUEUE.attemptsMax} }).work(
      (job) => ++jobs === 3 ? process.kill(process.pid, "SIGKILL") : job.finish((tx) => tx.put("${QUEUE.done}" + job.text, "")),
      { concurrency: 2, onError: () => undefined },
    ),
  );`;

describe("a queue on a cluster of real processes", () => {
  const cleanUp = new AsyncDisposableStack();
  let cluster: QuorateCluster;
  let client: QuorateClient;

  beforeAll(async () => {
    cluster = cleanUp.use(await QuorateCluster.start({ members: 3, gateways: 2, flags: SMALL_STORE }));
    client = await connect();
  }, 60_000);
  afterAll(() => cleanUp.disposeAsync(), 30_000);

  async function connect(options: Partial<ClientOptions> = {}): Promise<QuorateClient> {
    return cleanUp.use(
      await QuorateClient.connect({ servers: cluster.brokerUrl, cluster: cluster.name, ...options }),
    );
  }

  function quorate(...args: readonly string[]): Promise<ProcessResult> {
    const at = ["--nats-url", cluster.brokerUrl, "--cluster", cluster.name];
    return run(nodeExecutable, [serviceMain("quorate"), "queue", ...args, ...at], {
      timeoutMs: RECOVERY_MS,
    });
  }

  function startWorker(program: string): ChildProcess {
    const args = ["-e", program, cluster.brokerUrl, cluster.name, QUEUE.name];
    const worker = spawn(nodeExecutable, args, { cwd: repositoryRoot, stdio: ["ignore", "pipe", "inherit"] });
    return cleanUp.adopt(worker, killAndWait);
  }

  /**
   * Raises NOSPACE.
   *
   * @returns A function that makes room again.
   */
  async function fillStore(): Promise<() => Promise<unknown>> {
    const fill = async (): Promise<never> => {
      for (let count = 0; ; count += 1) await client.put(`ballast/${count}`, "x".repeat(200_000));
    };
    await expect(fill()).rejects.toThrow("database space exceeded");
    return async () => client.compact((await client.deleteRange(prefix("ballast/"))).revision);
  }

  it("finishes each job exactly once while jobs crash, the store fills, processes are killed, and a neighbour deletes markers", async () => {
    const neighbour = await connect();
    await using markers = neighbour.watch(prefix("quorate/transactions/"));
    let deletedMarkers = 0;
    void markers.forEach(async ({ type, keyValue }) => {
      // Without a pause, no transaction would find the marker that it has left.
      if (type !== "put" || keyValue.modRevision % 5 !== 0) return;
      await neighbour.delete(keyValue.key).then(
        () => (deletedMarkers += 1),
        () => undefined,
      );
    });
    const hanging = startWorker(HANGING_WORKER);
    const hasTaken = once(hanging.stdout!, "data");
    const load = new QueueLoad(await connect(), await Promise.all([connect(), connect(), connect()]));
    cleanUp.defer(() => load.abandon());
    const untilMoreFinished = async (): Promise<void> => {
      const target = load.finished + 10;
      await eventually("more jobs to be finished", { withinMs: RECOVERY_MS }, () => load.finished >= target);
    };
    await hasTaken;
    const makeRoom = await fillStore();
    const queue = client.queue(QUEUE.name);
    await queue.pause();
    expect(await queue.counts()).toMatchObject({ paused: true });
    await queue.resume();
    await killAndWait(hanging);
    await eventually(
      "the jobs of the killed worker to be finished in the full store",
      { withinMs: RECOVERY_MS },
      async () => {
        return (await client.range(prefix(`${QUEUE.name}/`), { countOnly: true })).count === 0;
      },
    );
    await makeRoom();
    for (const victim of ["gateway1", await leaderOf(cluster, RECOVERY_MS), "gateway2"]) {
      const crashing = startWorker(CRASHING_WORKER);
      await load.addBurst(60);
      await cluster.control("kill", victim);
      await untilMoreFinished();
      await eventually(
        "a job to crash its worker",
        { withinMs: RECOVERY_MS },
        () => crashing.signalCode === "SIGKILL",
      );
      await cluster.control("start", victim);
    }
    await eventually("a worker to be overtaken", { withinMs: RECOVERY_MS }, () => load.overtaken > 0);
    await load.stop(RECOVERY_MS);
    expect(load.violations).toEqual([]);
    expect(load.added).toBeGreaterThanOrEqual(30);
    expect(deletedMarkers).toBeGreaterThan(0);
  }, 240_000);

  it("is listed by the command, which tells why a job is dead and puts it back", async () => {
    const stop = new AbortController();
    const queue = client.queue("shop/mails", { attemptsMax: 1, onDead: () => stop.abort() });
    await queue.add("to ann", { id: "order-7" });
    await queue.add("tomorrow", { delayMs: 86_400_000 });
    await queue.work(() => Promise.reject(new Error("no such mailbox")), {
      signal: stop.signal,
      onError: () => undefined,
    });
    const [listed, dead, wrong] = await Promise.all([
      quorate("list", "shop/", "-w", "json"),
      quorate("dead", "shop/mails"),
      quorate("retry", "shop/mails", "order-8"),
    ]);
    expect(JSON.parse(listed.stdout)).toEqual({
      queues: [{ name: "shop/mails", waiting: 1, delayed: 1, taken: 0, dead: 1 }],
    });
    expect(dead.stdout).toMatch(/order-7 │ 2\S+Z │ 1 +│ no such mailbox │ to ann/);
    expect(wrong).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining("no dead job order-8") as string,
    });
    expect(await quorate("retry", "shop/mails", "--all")).toMatchObject({
      exitCode: 0,
      stdout: "1 job waits again\n",
    });
    await using job = await queue.take();
    expect(job).toMatchObject({ id: "order-7", attempt: 1 });
    await job.finish();
  }, 120_000);

  it("shows dead jobs that share an id, so that each can be deleted alone", async () => {
    const queue = client.queue("nightly", { onDead: () => undefined });
    for (const night of ["monday", "tuesday"]) {
      await queue.add(night, { id: "sync", reuseId: true });
      await (await queue.take()).giveUp();
    }
    const listed = await quorate("dead", "nightly", "-w", "json");
    const [first, second] = (JSON.parse(listed.stdout) as { jobs: { id: string }[] }).jobs;
    expect(first!.id).toBe("sync");
    await quorate("delete-dead", "nightly", second!.id);
    expect((await queue.dead().next()).value).toMatchObject({ text: "monday" });
  }, 120_000);

  it("gives up and retries a job just below the size limit", async () => {
    await using large = await QuorateCluster.start({ members: 1 });
    await using own = await QuorateClient.connect({ servers: large.brokerUrl, cluster: large.name });
    const stop = new AbortController();
    const queue = own.queue("large", { attemptsMax: 1, onDead: () => stop.abort() });
    let id: string | undefined;
    for (let bytes = 1.5 * 2 ** 20; id === undefined && bytes > 0; bytes -= 64)
      id = await queue.add(new Uint8Array(bytes)).catch(() => undefined);
    await queue.work(() => Promise.reject(new Error("no")), {
      signal: stop.signal,
      onError: () => undefined,
    });
    expect(await queue.get(id!)).toMatchObject({ state: "dead", reason: "no" });
    expect(await queue.retry(id!)).toBe(true);
    expect(await queue.counts()).toEqual({ waiting: 1, taken: 0, dead: 0 });
  }, 120_000);

  it("lets workers empty a queue that is at its quota", async () => {
    await client.quotas.set({ prefix: "full/" }, { keys: 6 });
    const queue = client.queue("full", { attemptsMax: 2, onDead: () => undefined });
    for (const payload of ["a", "b", "c"]) await queue.add(payload);
    await expect(queue.add("d")).rejects.toBeInstanceOf(QuotaError);
    await (await queue.take()).giveBack();
    await (await queue.take()).giveBack();
    for (const text of ["b", "c"]) {
      const job = await queue.take();
      expect(job.text).toBe(text);
      await job.finish();
    }
    expect(await queue.counts()).toEqual({ waiting: 0, taken: 0, dead: 1 });
  }, 60_000);

  it("lets a worker wait until a quota has room for an abandoned job", async () => {
    await client.quotas.set({ prefix: "tight/" }, { keys: 2 });
    const queue = client.queue("tight/q");
    const id = await queue.add("a");
    await queue.take();
    await client.revokeLease((await client.get(`tight/q/taken/${id}`))!.lease);
    await client.put("tight/other", "");
    const next = client.queue("tight/q");
    const taking = next.take();
    await expect(next.tryTake()).rejects.toBeInstanceOf(QuotaError);
    await client.delete("tight/other");
    expect(await taking).toMatchObject({ id, attempt: 2 });
  }, 60_000);

  it("needs only its own keys and those of its user if there are users", async () => {
    const { auth } = client;
    await Promise.all([
      auth.addUser("root", "secret"),
      auth.addUser("worker", "secret"),
      auth.addRole("mail"),
    ]);
    await auth.grantRole("root", "root");
    await auth.grantRole("worker", "mail");
    for (const keys of ["mail/", "quorate/users/worker/"])
      await auth.grantPermission("mail", "readwrite", prefix(keys));
    await Promise.all([auth.addUser("producer", "secret"), auth.addRole("add")]);
    await auth.grantRole("producer", "add");
    for (const keys of ["mail/jobs/", "mail/ready/", "quorate/users/producer/"])
      await auth.grantPermission("add", "readwrite", prefix(keys));
    await auth.enable();
    const worker = await connect({ credentials: { user: "worker", password: "secret" } });
    const queue = worker.queue("mail");
    expect(await queue.tryTake({ timeoutMs: RECOVERY_MS })).toBeUndefined();
    const taking = queue.take();
    await queue.add({ to: "ann" });
    const job = await taking;
    expect(job.json()).toEqual({ to: "ann" });
    await job.finish();
    const adding = (await connect({ credentials: { user: "producer", password: "secret" } })).queue("mail");
    for (const payload of ["a", "b", "c"]) await adding.add(payload);
    expect((await queue.counts()).waiting).toBe(3);
    await expect(worker.queue("other").work(() => undefined)).rejects.toMatchObject({
      reason: "permission-denied",
    });
  }, 60_000);
});
