import { RecipeBench } from "../../testing/recipe-bench";
import { prefix } from "../values/key-range";
import type { Job } from "./job";
import type { Queue } from "./queue";

const ADD = `00-${"a".repeat(32)}-${"b".repeat(16)}-01`;

describe("the trace of an add", () => {
  let bench: RecipeBench;
  let producer: Queue;

  beforeEach(() => {
    bench = new RecipeBench();
    producer = bench.client("producer", { traceparent: () => ADD }).queue("q");
  });

  const done = <T>(promise: Promise<T>): Promise<T> => bench.settled(promise);
  const worker = (name: string): Queue =>
    bench.client(name).queue("q", { ttlSeconds: 2, onDead: () => undefined });
  const ENDINGS: Readonly<Record<string, (job: Job, owner: string) => Promise<unknown>>> = {
    "a failure": (job) => job.giveBack(),
    "a delay": (job) => job.release({ delayMs: 50 }),
    "a crash": (_job, owner) => Promise.resolve(bench.network.crash(owner)),
    "a retry of the dead job": (job) => job.giveUp().then(() => worker("operator").retry(job.id)),
  };
  const names = Object.keys(ENDINGS);

  it.each(names.flatMap((first) => names.map((second) => [first, second])))(
    "reaches another worker after %s and %s, and leaves no key behind",
    async (first, second) => {
      await done(producer.add("payload", { delayMs: 10 }));
      for (const [at, name] of [first, second].entries())
        await done(ENDINGS[name]!(await done(worker(`w${at}`).take()), `w${at}`));
      const job = await done(worker("last").take());
      expect(job).toMatchObject({ text: "payload", traceparent: ADD });
      await done(job.finish());
      expect((await done(bench.client("reader").range(prefix("q/")))).keyValues).toEqual([]);
    },
  );

  it("is given up if it is compacted before a crash is noticed, and the job goes on", async () => {
    await done(producer.add("payload"));
    await done(worker("first").take());
    bench.network.crash("first");
    bench.cluster.compactsAfterBatch = true;
    const job = await done(worker("second").take());
    expect([job.attempt, job.traceparent]).toEqual([2, undefined]);
  });
});
