import { RecipeBench } from "../../testing/recipe-bench";
import type { QuorateClient } from "../quorate-client";
import { ClaimLostError } from "../recipes/claim";
import type { Job } from "./job";
import { UnknownAddError } from "./add-jobs";
import type { Queue, QueueOptions } from "./queue";

describe("a queue", () => {
  let bench: RecipeBench;
  let client: QuorateClient;
  let queue: Queue;

  beforeEach(() => {
    bench = new RecipeBench();
    client = bench.client("producer");
    queue = client.queue("q");
  });

  const done = <T>(promise: Promise<T>): Promise<T> => bench.settled(promise);
  const worker = (name: string, options: QueueOptions = {}): Queue => bench.client(name).queue("q", options);
  const keys = (): string[] => bench.cluster.keys.filter((key) => !key.startsWith("quorate/"));
  const add = (...payloads: string[]): Promise<string[]> =>
    done(Promise.all(payloads.map((each) => queue.add(each))));
  const leaseOf = async (job: Job): Promise<bigint> => (await done(client.get(`q/taken/${job.id}`)))!.lease;

  async function drain(from = queue): Promise<string[]> {
    const texts: string[] = [];
    for (let job = await done(from.tryTake()); job !== undefined; job = await done(from.tryTake())) {
      texts.push(job.text);
      await done(job.finish());
    }
    return texts;
  }

  it("hands out jobs in the order in which any client added them, and leaves no key", async () => {
    const other = worker("other");
    await done(other.add("a"));
    await add("b", "c", "d");
    await done(other.add({ e: [1] }));
    await done(queue.add(Uint8Array.of(102)));
    expect(await done(queue.counts())).toEqual({ waiting: 6, taken: 0, dead: 0 });
    expect(await drain()).toEqual(["a", "b", "c", "d", '{"e":[1]}', "f"]);
    expect(keys()).toEqual([]);
  });

  it("finishes a job at one revision with its result and with new jobs", async () => {
    const [id] = await add("7");
    const job = await done(queue.take());
    expect(job).toMatchObject({ id, attempt: 1, isHeld: true });
    expect({ ...(job as object) }).toMatchObject({ id, text: "7" });
    expect(JSON.parse(JSON.stringify(job))).toEqual({
      id,
      value: "7",
      attempt: 1,
      fencingToken: job.fencingToken,
    });
    expect(await done(queue.counts())).toEqual({ waiting: 0, taken: 1, dead: 0 });
    const refused = job.finish((tx) => {
      tx.put("sum", "wrong");
      throw new Error("no");
    });
    await expect(done(refused)).rejects.toThrow("no");
    const next = await done(
      job.finish(async (tx) => {
        tx.put("sum", `${Number((await tx.get("sum"))?.text ?? 0) + Number(job.json())}`);
        return client.queue("next").in(tx).add("8");
      }),
    );
    const [sum, added] = await done(Promise.all([client.get("sum"), client.get(`next/jobs/${next}`)]));
    expect([sum?.text, added?.text, added?.modRevision]).toEqual(["7", "8", sum?.modRevision]);
    expect(keys()).toEqual([`next/jobs/${next}`, `next/ready/${next}`, "sum"]);
    await expect(done(job.finish())).rejects.toMatchObject({ code: "FAILED_PRECONDITION" });
    expect(job.lost.aborted).toBe(false);
  });

  it("gives the job of a dead worker to one that waits", async () => {
    await add("a");
    const dying = bench.client("dying");
    const first = await done(dying.queue("q", { ttlSeconds: 2 }).take());
    const waiting = queue.take();
    bench.network.disconnect("dying");
    const second = await done(waiting);
    expect(first.lost.reason).toBeInstanceOf(ClaimLostError);
    expect(second).toMatchObject({ id: first.id, text: "a", attempt: 2 });
    expect(second.fencingToken).toBeGreaterThan(first.fencingToken);
  });

  it.each(["before", "during"])("refuses a worker that has lost its job %s finish", async (when) => {
    await add("a");
    const slow = await done(worker("slow").take());
    const lease = await leaseOf(slow);
    let next: Job | undefined;
    const lose = async (): Promise<void> => {
      bench.cluster.revoke(lease);
      next ??= await queue.take();
    };
    if (when === "before") await done(lose());
    const finishing = slow.finish(async (tx) => {
      await lose();
      tx.put("result", "slow");
    });
    await expect(done(finishing)).rejects.toBeInstanceOf(ClaimLostError);
    expect(slow.lost.aborted).toBe(true);
    await done(next!.finish((tx) => tx.put("result", "next")));
    expect(await done(client.get("result"))).toMatchObject({ text: "next", version: 1 });
  });

  it("doesn't let a worker give back a job that another has by now", async () => {
    await add("a");
    const slow = await done(worker("slow").take());
    bench.cluster.revoke(await leaseOf(slow));
    await done(queue.take());
    await done(slow.giveBack());
    expect(await done(queue.counts())).toEqual({ waiting: 0, taken: 1, dead: 0 });
  });

  // Each batch of the whole way is lost in turn: its response, or the batch itself, which then arrives late.
  it.each(["unanswered", "late"] as const)(
    "adds, takes and finishes once if a batch is %s",
    async (fault) => {
      // An add, a read, a take, and the read and the commit of a finish.
      for (let batch = 0; batch < 5; batch += 1) {
        const before = bench.cluster.batches;
        bench.cluster.beforeBatch = () => {
          if (bench.cluster.batches === before + batch) bench.cluster[fault] = 1;
        };
        await add(`${batch}`);
        const job = await done(queue.take());
        await done(job.finish((tx) => tx.put(`done/${batch}`, `${job.attempt}`)));
        expect(bench.cluster.batches).toBeGreaterThan(before + 5);
        bench.cluster.deliverLate();
        expect(await done(client.get(`done/${batch}`))).toMatchObject({ text: "1", version: 1 });
        expect(keys().filter((key) => key.startsWith("q/"))).toEqual([]);
      }
    },
  );

  it("keeps the place of a job that is given back, until its last attempt", async () => {
    const dead: unknown[] = [];
    const strict = worker("strict", { attemptsMax: 2, onDead: (...report) => dead.push(report) });
    const [id] = await add("poison", "b");
    for (const attempt of [1, 2]) {
      const job = await done(strict.take());
      expect(job).toMatchObject({ id, attempt });
      await done(job[Symbol.asyncDispose]());
    }
    expect(dead).toEqual([[id, 2]]);
    expect(await done(queue.counts())).toEqual({ waiting: 1, taken: 0, dead: 1 });
    expect((await done(queue.dead().next())).value).toMatchObject({ id, text: "poison" });
    expect([await done(queue.retry(id!)), await done(queue.retry(id!))]).toEqual([true, false]);
    expect(await done(queue.take())).toMatchObject({ id, text: "poison", attempt: 1 });
  });

  it("gives up a job that kills its workers", async () => {
    const dead: string[] = [];
    const [id] = await add("poison", "b");
    bench.cluster.revoke(await leaseOf(await done(queue.take())));
    expect(await drain(worker("next", { attemptsMax: 1, onDead: (each) => dead.push(each) }))).toEqual(["b"]);
    expect(dead).toEqual([id]);
    expect((await done(client.get(`q/dead/${id}`)))?.text).toBe("poison");
  });

  it("finds the jobs of a worker that dies while those of another are returned", async () => {
    await add("a", "b");
    const leases = [
      await leaseOf(await done(worker("one").take())),
      await leaseOf(await done(worker("two").take())),
    ];
    bench.cluster.revoke(leases[0]!);
    // The next batch is the read after the first job was given up.
    bench.cluster.beforeBatch = () => {
      if (keys().some((key) => key.startsWith("q/dead/"))) bench.cluster.revoke(leases[1]!);
    };
    void worker("next", { attemptsMax: 1, onDead: () => undefined }).take();
    await bench.pass(100);
    expect(await done(queue.counts())).toEqual({ waiting: 0, taken: 0, dead: 2 });
  });

  it("names a job whose id isn't text", async () => {
    await done(client.put(Uint8Array.of(...Buffer.from("q/ready/"), 0xff), ""));
    await expect(done(queue.take())).rejects.toThrow("the id of a job must be UTF-8: q/ready/");
  });

  it("passes over a job whose payload somebody has deleted", async () => {
    const [id] = await add("a", "b");
    await done(client.delete(`q/jobs/${id}`));
    expect(await drain()).toEqual(["b"]);
    expect(keys()).toEqual([]);
  });

  it("waits without calls, also across a compaction, until its signal, its timeout or the end of the client", async () => {
    bench.cluster.compactsAfterBatch = true;
    const waiting = worker("waiting").take();
    await bench.pass(20);
    bench.cluster.compactsAfterBatch = false;
    await bench.pass(100);
    const { batches } = bench.cluster;
    await bench.pass(5000);
    expect(bench.cluster.batches).toBe(batches);
    await add("a");
    expect((await done(waiting)).text).toBe("a");

    const stop = new AbortController();
    const [aborted, closed] = [queue.take({ signal: stop.signal }), queue.take()];
    await expect(done(queue.take({ timeoutMs: 50 }))).rejects.toMatchObject({ code: "DEADLINE_EXCEEDED" });
    expect(await done(queue.tryTake())).toBeUndefined();
    stop.abort();
    await expect(done(aborted)).rejects.toMatchObject({ code: "CANCELLED" });
    await client.close();
    await expect(done(closed)).rejects.toMatchObject({ code: "CANCELLED" });
  });

  it("gives back a job that arrives after its caller has left", async () => {
    await add("a");
    const stop = new AbortController();
    const { batches } = bench.cluster;
    bench.cluster.beforeBatch = () => void (bench.cluster.batches === batches + 1 && stop.abort());
    const taking = worker("leaving", { attemptsMax: 1 }).take({ signal: stop.signal });
    await expect(done(taking)).rejects.toMatchObject({ code: "CANCELLED" });
    await bench.pass(50);
    expect(await done(queue.tryTake())).toMatchObject({ text: "a", attempt: 1 });
  });

  it("revokes its lease when it has had no job for a while", async () => {
    await add("a");
    const job = await done(queue.take());
    const lease = await leaseOf(job);
    await bench.pass(11_000);
    await done(job.finish());
    await bench.pass(10_100);
    expect(bench.cluster.leases).not.toContain(lease);
  });

  it("hands a delayed job to a waiting worker when its time has come, and the earlier one first", async () => {
    const waiting = worker("idle").take();
    await bench.pass(100);
    const startedAt = bench.time.now();
    await done(queue.add("late", { delayMs: 9000 }));
    await done(client.transact((tx) => queue.in(tx).add("soon", { delayMs: 3000 })));
    expect((await done(waiting)).text).toBe("soon");
    expect(Math.floor((bench.time.now() - startedAt) / 100)).toBe(30);
    expect(await done(queue.take())).toMatchObject({ text: "late", attempt: 1 });
  });

  it("adds a job with a chosen id once, at its place in the order, also after it was finished", async () => {
    const again = (): Promise<string> => done(queue.add("z", { id: "order/7" }));
    expect([await again(), await again()]).toEqual(["order/7", "order/7"]);
    await add("later");
    const strict = worker("strict", { attemptsMax: 1, onDead: () => undefined });
    const job = await done(strict.take());
    expect(job.id).toBe("order/7");
    await done(job.giveBack());
    expect(await done(queue.retry("order/7"))).toBe(true);
    expect(await drain()).toEqual(["z", "later"]);
    await again();
    expect(await drain()).toEqual([]);
  });

  it("names the id of a job whose add has an unknown outcome, with which the add can be repeated", async () => {
    bench.cluster.beforeBatch = ([call]) => (bench.cluster.unanswered = call?.kind === "txn" ? 1 : 0);
    const error: unknown = await done(
      queue.add("once", { timeoutMs: 500 }).catch((failure: unknown) => failure),
    );
    bench.cluster.beforeBatch = undefined;
    const { jobId } = JSON.parse(JSON.stringify(error)) as UnknownAddError;
    await done(queue.add("once", { id: jobId }));
    expect(await drain()).toEqual(["once"]);
  });

  it("stays in its namespace", async () => {
    const inner = client.namespace("shop/").queue("q");
    const id = await done(inner.add("a"));
    expect(keys()).toEqual([`shop/q/jobs/${id}`, `shop/q/ready/${id}`]);
    expect([await drain(), await drain(inner), keys()]).toEqual([[], ["a"], []]);
  });

  it("stops the workers of a namespace that is closed", async () => {
    const shop = client.namespace("shop/");
    const handler = jest.fn();
    const working = shop.queue("q").work(handler);
    await bench.pass(50);
    await done(shop.close());
    await done(working);
    await done(client.namespace("shop/").queue("q").add("late"));
    await bench.pass(50);
    expect(handler).not.toHaveBeenCalled();
  });

  describe("whose store fills while a handler runs", () => {
    async function workWith(
      finish: (job: Job) => Promise<unknown>,
      signal?: AbortSignal,
    ): Promise<unknown[]> {
      await add("a");
      const errors: unknown[] = [];
      const handler = (job: Job): Promise<unknown> => {
        bench.cluster.isFull = true;
        return finish(job);
      };
      const options = { timeoutMs: 500, signal, onError: (error: unknown) => errors.push(error) };
      void worker("w", { attemptsMax: 1, onDead: () => undefined }).work(handler, options);
      await bench.pass(3000);
      return errors;
    }

    it("finishes the job when there is room, also after the handler's time", async () => {
      const errors = await workWith((job) => job.finish((tx) => tx.put("done", "")));
      bench.cluster.isFull = false;
      await bench.pass(3000);
      expect([errors, keys()]).toEqual([[], ["done"]]);
    });

    it("keeps its lease until there is room for the end of a failed job", async () => {
      await workWith(() => Promise.reject(new Error("no such mailbox")));
      bench.cluster.isFull = false;
      await bench.pass(3000);
      expect((await done(queue.dead().next())).value).toMatchObject({ reason: "no such mailbox" });
    });

    it("gives the job back if the worker is stopped while it waits", async () => {
      const stop = new AbortController();
      const errors = await workWith((job) => job.finish(), stop.signal);
      bench.cluster.isFull = false;
      stop.abort();
      await bench.pass(50);
      expect([errors, await drain()]).toEqual([[], ["a"]]);
    });

    it.each([
      ["has a limit of its own", () => undefined, { attemptsMax: 1 }],
      ["fails in the caller's function", () => client.put("other", ""), {}],
    ])("doesn't repeat a finish that %s", async (_what, write, options) => {
      const run = jest.fn<unknown, []>(write);
      const errors = await workWith((job) => job.finish(run, options));
      expect(errors).toMatchObject([{ code: "RESOURCE_EXHAUSTED" }]);
      expect(run).toHaveBeenCalledTimes(1);
    });
  });

  it("refuses what it would store or do wrongly", async () => {
    const invalid = { code: "INVALID_ARGUMENT" };
    expect(() => client.queue("")).toThrow("needs a name");
    expect(() => client.queue("q", { attemptsMax: 0 })).toThrow("attemptsMax");
    for (const payload of [new Map(), Promise.resolve(), undefined, 7])
      await expect(queue.add(payload as object)).rejects.toMatchObject(invalid);
    await expect(queue.work(() => undefined, { concurrency: 0 })).rejects.toMatchObject(invalid);
    await add("a");
    await expect((await done(queue.take())).finish("result" as never)).rejects.toMatchObject(invalid);
  });

  describe("with a handler", () => {
    it("works on so many jobs at once, and waits for them when it is stopped", async () => {
      await add("a", "b", "c", "d");
      const stop = new AbortController();
      const running: (() => void)[] = [];
      const handler = (): Promise<void> => new Promise((resolve) => running.push(resolve));
      const working = queue.work(handler, { concurrency: 3, signal: stop.signal });
      await bench.pass(100);
      expect(running).toHaveLength(3);
      stop.abort();
      for (const end of running) end();
      await done(working);
      expect(await drain()).toEqual(["d"]);
    });

    it("tries a failed job again later, and does the others meanwhile", async () => {
      await add("poison", "b");
      const seen: string[] = [];
      const errors: unknown[] = [];
      const other = bench.client("worker");
      const handler = (job: Job): void => {
        seen.push(`${job.text} ${job.attempt}`);
        if (job.text === "poison") throw new Error("no");
      };
      const working = other
        .queue("q", { attemptsMax: 3, onDead: () => seen.push("dead") })
        .work(handler, { retryDelayMs: 200, onError: (error) => errors.push(error) });
      await bench.pass(500);
      expect(seen).toEqual(["poison 1", "b 1", "poison 2"]);
      await bench.pass(300);
      expect(seen.slice(3)).toEqual(["poison 3", "dead"]);
      expect(errors).toHaveLength(3);
      await done(other.close());
      await done(working);
    });

    it("doesn't finish a job without its result if the handler hides that finish has failed", async () => {
      await add("a");
      const stop = new AbortController();
      const handler = (job: Job): Promise<unknown> =>
        job.finish(() => Promise.reject(new Error("no"))).catch(String);
      await done(queue.work(handler, { signal: stop.signal, onError: () => stop.abort() }));
      await bench.pass(1000);
      expect(await drain()).toEqual(["a"]);
    });

    it("works on a healthy job behind hundreds that have failed, whose delays outlast the worker", async () => {
      await add(...Array<string>(150).fill("failing"), "healthy");
      const stop = new AbortController();
      const handler = (job: Job): void => {
        if (job.text === "failing") throw new Error("no");
        stop.abort();
      };
      const options = { concurrency: 4, retryDelayMs: 30_000, signal: stop.signal, onError: () => undefined };
      await done(queue.work(handler, options));
      expect(await drain(worker("next"))).toEqual([]);
      expect(await done(queue.counts())).toEqual({ waiting: 150, delayed: 150, taken: 0, dead: 0 });
      await bench.pass(30_000);
      expect(await drain(worker("later"))).toHaveLength(150);
      expect(keys()).toEqual([]);
    });

    it("lets a job outlast an outage of a minute by default", async () => {
      await add("a");
      const stop = new AbortController();
      const endsAt = bench.time.now() + 60_000;
      const handler = (): void => {
        if (bench.time.now() < endsAt) throw new Error("no");
        stop.abort();
      };
      const working = queue.work(handler, { signal: stop.signal, onError: () => undefined });
      await bench.pass(60_000);
      await done(working);
      expect(keys()).toEqual([]);
    });

    it.each(["handler", "finish"])(
      "ends an attempt whose %s takes too long, and keeps the reason",
      async (where) => {
        const [slowId] = await add("slow", "quick");
        const stop = new AbortController();
        let slow!: Job;
        const hang = (): Promise<void> => new Promise(() => undefined);
        const handler = (job: Job): unknown => {
          if (job.text === "quick") return stop.abort();
          slow = job;
          return where === "handler" ? hang() : job.finish(hang);
        };
        const options = { timeoutMs: 500, signal: stop.signal, onError: () => undefined };
        await done(worker("w", { attemptsMax: 1, onDead: () => undefined }).work(handler, options));
        expect(slow.lost.aborted).toBe(true);
        await expect(done(slow.finish())).rejects.toBeInstanceOf(ClaimLostError);
        expect((await done(queue.dead().next())).value).toMatchObject({
          id: slowId,
          reason: expect.stringContaining("more than 500 ms") as string,
          attempts: 1,
          time: expect.any(Date) as Date,
        });
        expect(await done(queue.retry(slowId!))).toBe(true);
        expect([await drain(), keys()]).toEqual([["slow"], []]);
      },
    );

    it("retries the jobs of a crashed worker apart, so that only the bad one dies", async () => {
      await add("a", "bad", "b", "c");
      const finished: string[] = [];
      for (let life = 0; life < 4; life += 1) {
        const process = bench.client(`life${life}`);
        const handler = async (job: Job): Promise<void> => {
          await new Promise<void>((resolve) => bench.time.setTimer(job.text === "bad" ? 20 : 100, resolve));
          if (job.text === "bad") return bench.network.crash(`life${life}`);
          await job.finish();
          finished.push(job.text);
        };
        const options = { concurrency: 4, onError: () => undefined };
        void process
          .queue("q", { ttlSeconds: 2, attemptsMax: 3, onDead: () => undefined })
          .work(handler, options);
        await bench.pass(5000);
      }
      expect(finished.sort()).toEqual(["a", "b", "c"]);
      expect((await done(queue.dead().next())).value).toMatchObject({ text: "bad", attempts: 3 });
    });

    it("lets no job wait for a crashed one, and no crashed one for ever, whose result a handler may need", async () => {
      await add("parent", "crashed child");
      const crashed = bench.client("crashed");
      const held = crashed.queue("q", { ttlSeconds: 2 });
      await done(Promise.all([held.take(), held.take()]));
      bench.network.crash("crashed");
      await bench.pass(4000);
      await add("healthy child");
      const begun: string[] = [];
      const handler = (job: Job): Promise<void> => new Promise(() => begun.push(job.text));
      void bench.client("next").queue("q").work(handler, { concurrency: 4 });
      await bench.pass(100);
      expect(begun).toEqual(["parent", "healthy child"]);
      await bench.pass(59_000);
      expect(begun).toHaveLength(2);
      await bench.pass(2000);
      expect(begun).toEqual(["parent", "healthy child", "crashed child"]);
    });

    it("keeps a slash of a chosen id out of its keys, where other languages would cut the id", async () => {
      await done(queue.add("x", { id: "order/7%2F" }));
      expect(bench.cluster.keys.find((key) => key.startsWith("q/ready/"))!.split("/")).toHaveLength(3);
      expect((await done(queue.take())).id).toBe("order/7%2F");
    });

    it("reports no error if a handler runs out of time after it has finished its job", async () => {
      await add("slow");
      const onError = jest.fn();
      void queue.work((job) => job.finish().then(() => new Promise(() => undefined)), {
        timeoutMs: 800,
        onError,
      });
      await bench.pass(2000);
      expect([onError.mock.calls, await done(queue.counts())]).toEqual([
        [],
        { waiting: 0, taken: 0, dead: 0 },
      ]);
    });
  });
});
