import { decodeMessage, etcdserverpb } from "@quorate/protocol";
import { RecipeBench } from "../../testing/recipe-bench";
import { ClaimLostError } from "../recipes/claim";
import { prefix } from "../values/key-range";
import type { Job } from "./job";
import { UnknownAddError } from "./add-jobs";

function times<T>(count: number, make: (at: number) => T): T[] {
  return Array.from({ length: count }, (_, at) => make(at));
}

/** Messages take 1 ms, and promises take no time. */
class StepsBench extends RecipeBench {
  readonly worker = this.client("worker");
  readonly queue = this.worker.queue("q");

  constructor() {
    super(200);
    this.network.faults.setEverywhere({ delayMs: { min: 1, max: 1 } });
  }

  async add(count: number, payload = (at: number) => `${at}`): Promise<void> {
    await this.settled(Promise.all(times(count, (at) => this.queue.add(payload(at)))));
  }

  async taken(count: number): Promise<Job[]> {
    await this.add(count);
    return this.settled(Promise.all(times(count, () => this.queue.take())));
  }

  keysIn(part: string): string[] {
    return this.cluster.keys.filter((key) => key.startsWith(part));
  }

  /** Counts from now on. */
  count(): { batches: number; calls: number; bytes: number; puts: number } {
    const counts = { batches: 0, calls: 0, bytes: 0, puts: 0 };
    const putsIn = (txn: etcdserverpb.TxnRequest.$Properties): number =>
      (txn.success ?? []).reduce(
        (sum, op) => sum + (op.requestTxn ? putsIn(op.requestTxn) : op.requestPut ? 1 : 0),
        0,
      );
    this.cluster.beforeBatch = (calls) => {
      counts.batches += 1;
      for (const { kind, bytes } of calls) {
        counts.calls += 1;
        counts.bytes += bytes.length;
        if (kind === "txn")
          counts.puts += putsIn(decodeMessage("TxnRequest", etcdserverpb.TxnRequest, bytes));
      }
    };
    return counts;
  }
}

describe("jobs that share transactions", () => {
  it("are taken in order once the queue has been empty, although the worker had rivals before", async () => {
    const bench = new StepsBench();
    const rival = bench.client("rival").queue("q");
    const tenOf = (queue = bench.queue): Promise<Job[]> => Promise.all(times(10, () => queue.take()));
    await bench.add(200);
    for (let round = 0; round < 2; round += 1) await bench.settled(Promise.all([tenOf(rival), tenOf()]));
    await bench.settled(Promise.all(times(160, () => rival.take())));
    expect(await bench.settled(bench.queue.tryTake())).toBeUndefined();

    await bench.add(200);
    const ready = bench.keysIn("q/ready/");
    await bench.settled(tenOf());
    expect(bench.keysIn("q/ready/")).toEqual(ready.slice(10));
  });

  it("need few round trips, calls and writes: 1,000 jobs, 100 at a time", async () => {
    const bench = new StepsBench();
    const adds = bench.count();
    const adder = async (): Promise<void> => {
      for (let job = 0; job < 10; job += 1) await bench.queue.add("x".repeat(200));
    };
    await bench.settled(Promise.all(times(100, adder)));
    const [added, steps] = [{ ...adds }, bench.count()];
    const stop = new AbortController();
    let finished = 0;
    const handler = async (job: Job): Promise<void> => {
      await job.finish();
      if ((finished += 1) === 1000) stop.abort();
    };
    await bench.settled(bench.queue.work(handler, { concurrency: 100, signal: stop.signal }));
    expect(bench.keysIn("q/")).toEqual([]);
    // Each 100 jobs wait for a read and a write to be added, and for an offer, a take and a finish. One read
    // serves all rounds. Each job has two puts for its add, and two for its take. The other puts are markers.
    // Each take is a call, because it needs a revision of its own.
    expect([added, steps]).toEqual([
      { batches: 20, calls: 30, puts: 2020, bytes: expect.closeTo(290_000, -5) },
      { batches: 31, calls: 1041, puts: 2030, bytes: expect.closeTo(570_000, -5) },
    ]);
  });

  it("are finished beside one that was lost, or that writes the same key", async () => {
    const bench = new StepsBench();
    const jobs = await bench.taken(6);
    await bench.settled(bench.worker.delete(`q/taken/${jobs[1]!.id}`));
    const finishes = jobs.map((job, at) =>
      at < 3 ? job.finish() : job.finish((tx) => tx.put("last", job.text)),
    );
    const outcomes = await bench.settled(Promise.allSettled(finishes));
    expect(outcomes).toMatchObject(
      times(6, (at) =>
        at === 1 ? { reason: expect.any(ClaimLostError) as unknown } : { status: "fulfilled" },
      ),
    );
    expect(bench.keysIn("q/jobs/")).toEqual([`q/jobs/${jobs[1]!.id}`]);
    expect((await bench.settled(bench.worker.get("last")))!.version).toBe(3);
  });

  it("are finished beside one whose writes the cluster refuses", async () => {
    const bench = new StepsBench();
    const jobs = await bench.taken(3);
    const finishes = jobs.map((job, at) =>
      job.finish((tx) => tx.put(`done/${at}`, "", { lease: at === 1 ? 7n : 0n })),
    );
    const outcomes = await bench.settled(Promise.allSettled(finishes));
    expect(outcomes).toMatchObject([
      { status: "fulfilled" },
      { reason: { code: "NOT_FOUND" } },
      { status: "fulfilled" },
    ]);
    expect([bench.keysIn("done/"), jobs[1]!.isHeld]).toEqual([["done/0", "done/2"], true]);
  });

  it("don't share a finish that has read a key, since a neighbour may write it", async () => {
    const bench = new StepsBench();
    const jobs = await bench.taken(2);
    const finishes = jobs.map((job, at) =>
      job.finish(async (tx) => {
        if ((await tx.get(`on duty/${1 - at}`)) === undefined) tx.put(`on duty/${at}`, "");
      }),
    );
    await bench.settled(Promise.all(finishes));
    expect(bench.keysIn("on duty/")).toHaveLength(1);
  });

  it.each(["unanswered", "late"] as const)(
    "are each added, taken and finished once if any batch is %s",
    async (fault) => {
      for (let faulty = 0; faulty < 8; faulty += 1) {
        const bench = new StepsBench();
        bench.cluster.beforeBatch = () =>
          void (bench.cluster[fault] = bench.cluster.batches === faulty ? 1 : 0);
        const jobs = await bench.taken(20);
        await bench.settled(
          Promise.all(jobs.map((job) => job.finish((tx) => tx.put(`done/${job.text}`, `${job.attempt}`)))),
        );
        bench.cluster.deliverLate();
        bench.cluster.beforeBatch = undefined;
        const { keyValues } = await bench.settled(bench.worker.range(prefix("done/")));
        expect(keyValues.map(({ text, version }) => [text, version])).toEqual(times(20, () => ["1", 1]));
        expect(bench.keysIn("q/")).toEqual([]);
      }
    },
  );

  it("tell an aborted add whether it may have happened, and add the others", async () => {
    for (const isSent of [false, true]) {
      const bench = new StepsBench();
      const abort = new AbortController();
      // The first call of a client waits for the lease of its markers.
      if (isSent) await bench.add(1);
      let batches = 0;
      bench.cluster.beforeBatch = () => {
        if ((batches += 1) === (isSent ? 2 : 1)) bench.time.setTimer(isSent ? 0 : 2, () => abort.abort());
      };
      const adds = times(3, (at) => bench.queue.add("x", at === 1 ? { signal: abort.signal } : {}));
      const [first, aborted, last] = await bench.settled(Promise.allSettled(adds));
      expect([first!.status, last!.status]).toEqual(["fulfilled", "fulfilled"]);
      expect(aborted).toMatchObject({
        reason: { code: "CANCELLED", outcome: isSent ? "unknown" : "definite" },
      });
      expect((aborted as PromiseRejectedResult).reason instanceof UnknownAddError).toBe(isSent);
      expect(bench.keysIn("q/jobs/")).toHaveLength(isSent ? 4 : 2);
    }
  });

  it("go in smaller groups if the cluster has a lower limit for requests", async () => {
    const bench = new StepsBench();
    bench.cluster.requestBytesMax = 3000;
    for (let round = 0; round < 6; round += 1)
      await bench.settled(Promise.all((await bench.taken(60)).map((job) => job.finish())));
    const counts = bench.count();
    await bench.settled(Promise.all((await bench.taken(60)).map((job) => job.finish())));
    expect(bench.keysIn("q/")).toEqual([]);
    expect(counts.calls - 60).toBeLessThan(30); // without the takes
  });

  it.each([
    ["of this release", true, 4],
    ["whose ids tell no size", false, 32],
  ])(
    "are taken a few at a time if large ones follow small ones, from a producer %s",
    async (_, isSized, most) => {
      const bench = new StepsBench();
      const payloads = times(340, (at) => (at < 300 ? "small" : "x".repeat(600_000)));
      for (const [at, payload] of payloads.entries()) {
        const id = `${at}`.padStart(16, "0");
        const puts = () => [bench.worker.put(`q/jobs/${id}`, payload), bench.worker.put(`q/ready/${id}`, "")];
        await bench.settled<unknown>(isSized ? bench.queue.add(payload) : Promise.all(puts()));
      }
      const takesAt = new Map<number, number>();
      const handler = ({ value }: Job): void =>
        void (value.length > 5 && takesAt.set(bench.time.now(), (takesAt.get(bench.time.now()) ?? 0) + 1));
      void bench.queue.work(handler, { concurrency: 100 });
      await bench.pass(300);
      expect(bench.keysIn("q/")).toEqual([]);
      expect(Math.max(...takesAt.values())).toBeLessThanOrEqual(most);
    },
  );
});
