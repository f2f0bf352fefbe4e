import { encodeCursor, JOB_STATES, type JobState } from "@quorate/queue";
import { RecipeBench } from "../../testing/recipe-bench";
import { operation, type Operation } from "../kv/transaction";
import { prefix } from "../values/key-range";
import type { Job } from "./job";

const MANY = 10_000;
const JOBS = 20;
const LISTED_JOBS = Number(process.env["QUEUE_JOBS"] ?? MANY);

describe("the cost of a queue", () => {
  /**
   * Returns the steps of the store for each job that is added, taken and finished, after `count` jobs in some
   * state.
   */
  async function stepsAfter(count: number, state: "ready" | "taken" | "finished"): Promise<number> {
    const bench = new RecipeBench();
    const client = bench.client("worker");
    const ids = Array.from({ length: count }, (_, at) => `${at}`.padStart(20, "0"));
    const part = state === "taken" ? "taken" : "ready";
    const parts = state === "finished" ? ["jobs", "ready", "taken"] : ["jobs", part];
    const puts = ids.flatMap((id) => parts.map((each) => operation.put(`q/${each}/${id}`, "")));
    // The cluster in memory has no limit for the operations of a transaction.
    await bench.settled(
      client
        .txn()
        .then(...puts)
        .commit(),
    );
    if (state === "finished") await bench.settled(client.deleteRange(prefix("q/")));
    const queue = client.queue("q");
    const pass = async (): Promise<number> => {
      const before = bench.cluster.view.steps;
      for (let job = 0; job < JOBS; job += 1) {
        await queue.add("payload");
        await (await queue.take()).finish();
      }
      return (bench.cluster.view.steps - before) / JOBS;
    };
    await bench.settled(pass()); // a member reads each part once
    return bench.settled(pass());
  }

  it.each(["ready", "taken", "finished"] as const)(
    "doesn't grow with the jobs that are %s",
    async (state) => {
      const [few, many] = [await stepsAfter(100, state), await stepsAfter(MANY, state)];
      expect(few).toBeGreaterThan(0);
      expect(many).toBeLessThan(few + 10);
      expect(many).toBeLessThan(40);
    },
  );

  /**
   * Returns the calls and the steps of the store for each operation, beside so many waiting, delayed and dead
   * jobs each.
   */
  async function costsBeside(count: number): Promise<Record<string, { batches: number; steps: number }>> {
    const bench = new RecipeBench();
    const client = bench.client("worker");
    const idOf = (at: number): string => `${at}`.padStart(16, "0");
    const keys = Array.from({ length: count }, (_, at) => [
      ...[`jobs/${idOf(at)}`, `taken/${idOf(at)}`, `delayed/9000000000000000/${idOf(at)}`],
      ...[`jobs/${idOf(count + at)}`, `ready/${idOf(count + at)}`, `dead/${idOf(2 * count + at)}`],
    ]);
    const puts = keys.flat().map((key) => operation.put(`q/${key}`, ""));
    await bench.settled(
      client
        .txn()
        .then(...puts)
        .commit(),
    );
    const queue = client.queue("q", { onDead: () => undefined });
    const operations: Record<string, () => Promise<unknown>> = {
      counts: () => queue.counts(),
      add: () => queue.add("x", { id: "7", delayMs: 5000 }),
      get: () => queue.get("7"),
      reschedule: () => queue.reschedule("7", { delayMs: 9000 }),
      cancel: () => queue.cancel("7"),
      "cancel nothing": () => queue.cancel("7"),
      release: async () => (await queue.take()).release(),
      "give up and retry": async () => {
        const job = await queue.take();
        await job.giveUp();
        await queue.retry(job.id);
      },
      "take after a crash": async () => {
        const { id } = await bench.client("crashing").queue("q").take();
        bench.network.crash("crashing");
        await client.revokeLease((await client.get(`q/taken/${id}`))!.lease);
        const job = await queue.take();
        expect(job).toMatchObject({ id, attempt: 2 });
      },
    };
    await bench.settled(queue.counts().then(() => queue.take())); // a member reads each part once
    const costs: Record<string, { batches: number; steps: number }> = {};
    for (const [name, run] of Object.entries(operations)) {
      const before = [bench.cluster.batches, bench.cluster.view.steps] as const;
      await bench.settled(run());
      costs[name] = {
        batches: bench.cluster.batches - before[0],
        steps: bench.cluster.view.steps - before[1],
      };
    }
    return costs;
  }

  it("of any operation hardly grows with ten times as many jobs", async () => {
    const [few, many] = [await costsBeside(MANY / 10), await costsBeside(MANY)];
    for (const [name, { batches, steps }] of Object.entries(few)) {
      // The search for abandoned jobs halves ranges, so it grows with the logarithm.
      const factor = name === "take after a crash" ? 2.5 : 1;
      expect([
        name,
        many[name]!.batches <= factor * batches,
        many[name]!.steps <= factor * steps + 10,
      ]).toEqual([name, true, true]);
    }
  }, 120_000);

  /**
   * Returns the requests and the steps of the store for a page of 20 jobs, and for a pause, beside so many
   * jobs in one state.
   */
  async function operatorCosts(count: number, state: JobState): Promise<Record<string, [number, number]>> {
    const bench = new RecipeBench();
    const client = bench.client("operator");
    const { id: lease } = await bench.settled(client.grantLease(3600));
    const keysOf = (id: string, ofState: JobState): Operation[] =>
      ({
        waiting: [operation.put(`q/ready/${id}`, "")],
        delayed: [operation.put(`q/taken/${id}`, "9"), operation.put(`q/delayed/9000000000000000/${id}`, "")],
        running: [operation.put(`q/taken/${id}`, "", { lease })],
        dead: [] as Operation[],
      })[ofState].concat(operation.put(`q/${ofState === "dead" ? "dead" : "jobs"}/${id}`, ""));
    // The two newest jobs run.
    for (let first = 0; first < count + 2; first += 1000) {
      const numbers = Array.from({ length: Math.min(1000, count + 2 - first) }, (_, at) => first + at);
      const puts = numbers.flatMap((at) => keysOf(`${at}`.padStart(16, "0"), at < count ? state : "running"));
      await bench.settled(
        client
          .txn()
          .then(...puts)
          .commit(),
      );
    }
    const queue = client.queue("q");
    const operations = {
      ...Object.fromEntries(JOB_STATES.map((listed) => [listed, () => queue.list(listed, { limit: 20 })])),
      "a later page": () =>
        queue.list(state, { limit: 20, after: encodeCursor(state, `${count / 2}`.padStart(16, "0")) }),
      pause: () => queue.pause().then(() => queue.resume()),
    };
    const costs: Record<string, [number, number]> = {};
    // A member reads each part once, so the second pass counts.
    for (const [name, run] of [operations, operations].flatMap((pass) => Object.entries(pass))) {
      const { batches, view } = bench.cluster;
      const { steps } = view;
      await bench.settled<unknown>(run());
      costs[name] = [bench.cluster.batches - batches, view.steps - steps];
    }
    return costs;
  }

  it.each(JOB_STATES)(
    `of listing and pausing differs by at most a page of keys between 100 and ${LISTED_JOBS} jobs that are %s`,
    async (state) => {
      const few = await operatorCosts(100, state);
      expect(few[state]![1]).toBeGreaterThanOrEqual(20);
      const many = await operatorCosts(LISTED_JOBS, state);
      // The search for running jobs reads a page at each end, with one more key than the page has jobs.
      const otherEnd = 21;
      for (const [name, [requests, steps]] of Object.entries(few)) {
        expect([name, many[name]![0]]).toEqual([name, requests]);
        expect(many[name]![1]).toBeLessThanOrEqual(steps + otherEnd);
      }
    },
    600_000,
  );

  /** Lets each of the workers, which have clients of their own, take jobs and finish them. */
  function startWorkers(bench: RecipeBench, count: number): { readonly finished: Job[] } {
    const finished: Job[] = [];
    for (let at = 0; at < count; at += 1) {
      void bench
        .client(`worker${at}`)
        .queue("q")
        .work((job) => job.finish().then(() => finished.push(job)));
    }
    return { finished };
  }

  /** Counts the transactions that try to take a job. */
  function countTakes(bench: RecipeBench): { count: number } {
    const takes = { count: 0 };
    bench.cluster.beforeBatch = (calls) => {
      const texts = calls.map(({ bytes }) => Buffer.from(bytes).toString());
      takes.count += texts.filter((text) => /q\/ready\/0.*q\/taken\/0/s.test(text)).length;
    };
    return takes;
  }

  it("has few attempts for a job that 30 idle workers see", async () => {
    const bench = new RecipeBench();
    const { finished } = startWorkers(bench, 30);
    const queue = bench.client("producer").queue("q");
    const trickle = async (): Promise<void> => {
      for (let job = 0; job < JOBS; job += 1) {
        await bench.settled(queue.add("payload"));
        await bench.pass(50);
      }
    };
    await trickle(); // the workers learn that they are many
    const takes = countTakes(bench);
    const { batches } = bench.cluster;
    await trickle();
    expect(finished).toHaveLength(2 * JOBS);
    expect(takes.count / JOBS).toBeGreaterThanOrEqual(1);
    expect(takes.count / JOBS).toBeLessThan(2.5);
    expect((bench.cluster.batches - batches) / JOBS).toBeLessThan(12);
  });

  it("has few attempts for a job that 12 busy workers want", async () => {
    const bench = new RecipeBench();
    const queue = bench.client("producer").queue("q");
    await bench.settled(Promise.all(Array.from({ length: 120 }, () => queue.add("payload"))));
    const takes = countTakes(bench);
    const { finished } = startWorkers(bench, 12);
    await bench.pass(300);
    expect(finished).toHaveLength(120);
    expect(takes.count / 120).toBeLessThan(1.5);
  });
});
