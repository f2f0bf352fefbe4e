import { connect, headers } from "nats";
import { ClaimLostError, prefix, QuorateClient } from "@quorate/client";
import { run } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { python, typescript, type RecipeLanguage } from "./recipe-pages";
import { RecipeProgram } from "./recipe-program";

const RECOVERY_MS = 60_000;
const VISITS_PER_RUN = 50;

// Goal: the recipes work as they stand in the docs, also when a gateway and the broker are lost in the
// middle. Method: the programs of all languages run at once on the same keys. They are started again when
// they end, until the faults are over. Then nothing may be lost, doubled or stuck.
describe("the recipes", () => {
  let cluster: QuorateCluster;
  let client: QuorateClient;
  let languages: readonly RecipeLanguage[];
  const programs: RecipeProgram[] = [];

  beforeAll(async () => {
    const directory = await temporaryDirectory("recipes");
    cluster = await QuorateCluster.start({ members: 3, directory });
    client = await QuorateClient.connect({
      servers: cluster.brokerUrl,
      cluster: cluster.name,
      timeoutMs: 20_000,
    });
    const withPython = python(directory.path, cluster.brokerUrl);
    if (withPython === undefined) console.warn("Skipped: the recipes in Python need Python 3.9 or newer.");
    languages = [typescript(directory.path, cluster.brokerUrl), ...(withPython ? [withPython] : [])];
  }, 60_000);

  afterAll(async () => {
    // Jest shows it with a failure.
    for (const program of programs) if (program.errors !== "") console.error(program.toString());
    await Promise.all(programs.map((program) => program.kill()));
    await client?.close();
    await cluster?.[Symbol.asyncDispose]();
  }, 30_000);

  /** Starts a program in each language. */
  function start(name: string, argumentsOf: (language: string) => string[] = () => []): RecipeProgram[] {
    const started = languages.map(
      (language) => new RecipeProgram(language, language.command(name, ...argumentsOf(language.name))),
    );
    programs.push(...started);
    return started;
  }

  async function textOf(key: string): Promise<string | undefined> {
    return (await client.get(key))?.text;
  }

  async function enqueue(jobs: readonly number[]): Promise<void> {
    for (const [at, language] of languages.entries()) {
      const share = jobs.filter((job) => job % languages.length === at).map(String);
      const [program, ...args] = language.command("enqueue", ...share) as [string, ...string[]];
      const { environment } = language;
      expect(await run(program, args, { timeoutMs: RECOVERY_MS, environment })).toMatchObject({
        exitCode: 0,
      });
    }
  }

  it(
    "lose and double nothing, and go on, when a gateway and the broker are killed",
    async () => {
      const address = (language: string): string => `${language}.example:80`;
      const counters = start("counter");
      const locks = start("lock");
      const workers = start("worker");
      const candidates = start("election");
      const configs = start("config");
      start("register", (language) => [language, address(language)]);
      const lists = start("services");
      const leading = (): RecipeProgram | undefined => candidates.find(({ lines }) => lines.length > 0);
      await eventually("all programs to work", { withinMs: RECOVERY_MS }, () =>
        [...counters, ...locks, ...lists, leading()].every((program) => (program?.lines.length ?? 0) > 0),
      );

      const first = leading()!;
      await first.kill();
      const jobs = enqueue(Array.from({ length: 30 }, (_, at) => at + 1));
      await cluster.control("kill", "gateway1");
      await cluster.control("start", "gateway1");
      await cluster.control("kill", "broker1");
      await cluster.control("start", "broker1");
      await jobs;
      await eventually("the cluster to take writes", { withinMs: RECOVERY_MS }, async () => {
        await client.put("config/colour", "blue");
        return true;
      });
      await Promise.all([...counters, ...locks].map((program) => program.finish()));

      // Counter: each call has counted once.
      const counts = counters.flatMap(({ lines }) => lines.map(Number));
      const runs = counters.reduce((sum, { ended }) => sum + ended, 0);
      expect(await textOf("visits")).toBe(`${runs * VISITS_PER_RUN}`);
      expect(new Set(counts).size).toBe(runs * VISITS_PER_RUN);

      // Lock: no page was written twice.
      const pages = locks.flatMap(({ lines }) => lines.filter((line) => line.startsWith("page ")));
      expect(new Set(pages).size).toBe(pages.length);
      expect(await textOf("page")).toBe(`${pages.length}`);

      // Work queue: each job has its result, and no worker reports one that another has done.
      await eventually("all jobs to be done", { withinMs: RECOVERY_MS }, async () => {
        return (await client.range(prefix("work/"))).keyValues.length === 0;
      });
      const done = (await client.range(prefix("done/"))).keyValues;
      expect(
        done.map(({ keyText, text }) => [Number(keyText.slice(5)), Number(text)]).sort(byNumber),
      ).toEqual(Array.from({ length: 30 }, (_, at) => [at + 1, 2 * (at + 1)]));
      const reports = workers.flatMap(({ lines }) => lines);
      expect(new Set(reports).size).toBe(reports.length);

      // Configuration and registry: the last state has arrived.
      const last = ({ lines }: RecipeProgram): string => lines.at(-1) ?? "";
      await eventually("the new configuration", { withinMs: RECOVERY_MS }, () =>
        configs.every((program) => last(program) === "colour: blue"),
      );
      await eventually("the list of services", { withinMs: RECOVERY_MS }, () =>
        lists.every((list) => languages.every(({ name }) => last(list).includes(address(name)))),
      );

      // Election: somebody else leads now.
      if (candidates.length > 1)
        await eventually("another leader", { withinMs: RECOVERY_MS }, () =>
          candidates.some((program) => program !== first && program.lines.length > 0),
        );
      expect(programs.map(({ errors }) => errors).join("")).toBe("");
    },
    3 * RECOVERY_MS,
  );

  it(
    "share a queue with the library, and return its abandoned jobs",
    async () => {
      await Promise.all(programs.map((program) => program.kill()));
      const queue = client.queue("work");
      for (const [at, language] of languages.entries()) {
        const numbers = [100, 101, 102].map((number) => `${number + 10 * at}`);
        const [program, ...args] = language.command("enqueue", numbers[0]!, numbers[1]!) as [
          string,
          ...string[],
        ];
        await run(program, args, { timeoutMs: RECOVERY_MS, environment: language.environment });
        await queue.add(numbers[2]!);
        const job = await queue.take();
        expect(job).toMatchObject({ text: numbers[0], attempt: 1 });
        await client.revokeLease((await client.get(`work/taken/${job.id}`))!.lease);
        const worker = new RecipeProgram(language, language.command("worker"));
        programs.push(worker);
        await eventually("three results", { withinMs: RECOVERY_MS }, () => worker.lines.length === 3);
        await worker.kill();
        expect([...worker.lines].sort()).toEqual(numbers.map((number) => `${number} ${2 * Number(number)}`));
        await expect(job.finish()).rejects.toBeInstanceOf(ClaimLostError);
      }
    },
    3 * RECOVERY_MS,
  );

  it(
    "take no job while the queue is paused",
    async () => {
      const queue = client.queue("work");
      // The first language uses the library.
      for (const [at, language] of languages.slice(1).entries()) {
        const worker = new RecipeProgram(language, language.command("worker"));
        programs.push(worker);
        await queue.add(`${200 + at}`);
        await eventually("the worker to run", { withinMs: RECOVERY_MS }, () => worker.lines.length === 1);
        await queue.pause();
        const id = await queue.add(`${300 + at}`);
        // A recipe returns an abandoned job also during a pause. After the second time, it has had its turn
        // to take the job.
        for (let round = 0; round < 2; round += 1) {
          await client.delete(`work/ready/${id}`);
          await eventually("the job to return", { withinMs: RECOVERY_MS }, () =>
            client.get(`work/ready/${id}`),
          );
        }
        expect(await queue.get(id)).toMatchObject({ state: "waiting", attempts: 0 });
        const { revision } = await client.range("work");
        await queue.resume();
        await eventually("the second result", { withinMs: RECOVERY_MS }, () => worker.lines.length === 2);
        expect(await client.get(`work/jobs/${id}`, { revision })).toMatchObject({ version: 1 });
        await worker.kill();
      }
    },
    3 * RECOVERY_MS,
  );

  // A call is repeated when its response is lost. The second revoke then finds no lease.
  it(
    "go on if the lease of a lock is already gone when they revoke it",
    async () => {
      // Only a service may hear the requests of applications.
      const { authenticator } = cluster.serviceAccess;
      const broker = await connect({ servers: cluster.brokerUrl, authenticator: authenticator! });
      try {
        const refusal = headers();
        refusal.set("Nats-Service-Error", "etcdserver: requested lease not found");
        refusal.set("Nats-Service-Error-Code", "5");
        // The gateway still revokes the lease, but its response comes later than this one.
        const revokes = broker.subscribe(`quorate.${cluster.name}.lease.revoke`, {
          callback: (_error, message) => void message.respond(undefined, { headers: refusal }),
        });
        await broker.flush();
        for (const { command, environment } of languages) {
          const [program, ...args] = command("lock") as [string, ...string[]];
          const finished = await run(program, args, { timeoutMs: RECOVERY_MS, environment });
          expect(finished).toMatchObject({ exitCode: 0, stderr: "" });
        }
        expect(revokes.getReceived()).toBeGreaterThan(0);
      } finally {
        await broker.close();
      }
    },
    3 * RECOVERY_MS,
  );
});

function byNumber([a = 0]: number[], [b = 0]: number[]): number {
  return a - b;
}
