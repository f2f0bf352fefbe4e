import { randomInteger, seededPrng } from "@quorate/base";
import {
  ClaimLostError,
  operation,
  type Job,
  type Queue,
  type QueueOptions,
  type QuorateClient,
} from "../../../../libs/client/src/index";
import { collectWarnings } from "../../../../libs/client/testing/warnings";
import { after, bench, client, done, itemsOf, passSeconds, times } from "./fixture";

const warnings = collectWarnings();
let queue: Queue;

beforeEach(() => {
  queue = client.queue("q");
});

const ignore = (): void => undefined;
const fail = (): Promise<void> => Promise.reject(new Error("no"));
const worker = (name: string, options?: QueueOptions): Queue => bench.client(name).queue("q", options);
/** The payload of each job is its place in the queue. */
const add = (count = 1): Promise<string[]> => done(Promise.all(times(count, (at) => queue.add(`${at}`))));

describe("a take", () => {
  it("of each job has a fencing token of its own: the revision of the take, which rises for the job", async () => {
    await add(40);
    const takes: Job[] = [];
    const handler = (job: Job): unknown => (takes.push(job), job.attempt === 1 && job.giveBack());
    for (const name of ["a", "b"]) void worker(name).work(handler, { concurrency: 10 });
    await bench.pass(3000);
    expect(takes).toHaveLength(80);
    expect(new Set(takes.map(({ fencingToken }) => fencingToken)).size).toBe(80);
    for (const { id, attempt, fencingToken: revision } of takes) {
      expect(await done(client.get(`q/taken/${id}`, { revision }))).toMatchObject({ modRevision: revision });
      if (attempt === 2)
        expect(revision).toBeGreaterThan(takes.find((first) => first.id === id)!.fencingToken);
    }
  });

  it("gets jobs in the order in which they were added, also among three busy workers", async () => {
    const [workers, concurrency] = [3, 10];
    await add(600);
    bench.network.faults.setEverywhere({ delayMs: { min: 1, max: 3 } });
    const begun: number[] = [];
    // The bench's own ids count up, so a worker that chose a place by chance would always choose the front.
    const prng = seededPrng(1);
    const randomId = (): bigint => BigInt(randomInteger(prng, 0, 2 ** 31));
    for (const busy of times(workers, (at) => bench.client(`worker${at}`, { randomId })))
      void busy.queue("q").work((job) => begun.push(Number(job.text)), { concurrency });
    await bench.pass(10_000);
    expect(begun).toHaveLength(600);
    // The responses to takes that are under way together may overtake each other.
    expect(Math.max(...begun.map((added, place) => added - place))).toBeLessThan(workers * concurrency);
  });

  it("gets a released job, and one that is rescheduled to now, at its old place", async () => {
    const delayed = await done(queue.add("delayed", { delayMs: 60_000 }));
    await add(2);
    await done((await done(queue.take())).release());
    await done(queue.reschedule(delayed, { delayMs: 0 }));
    for (const text of ["delayed", "0", "1"]) expect((await done(queue.take())).text).toBe(text);
  });

  it("waits through an outage, in which tryTake fails", async () => {
    await add();
    bench.network.disconnect("client");
    const taking = queue.take();
    await expect(done(queue.tryTake())).rejects.toMatchObject({ outcome: "definite" });
    await passSeconds(60);
    bench.network.reconnect("client");
    expect(await done(taking)).toMatchObject({ text: "0", attempt: 1 });
  });

  it("gets the job of a dead worker at most a second after the default TTL of 10 s", async () => {
    await add();
    await done(worker("dying").take());
    bench.network.crash("dying");
    const diedAt = bench.time.now();
    await done(queue.take());
    expect(bench.time.now() - diedAt).toBeGreaterThan(9900);
    expect(bench.time.now() - diedAt).toBeLessThan(11_100);
  });
});

describe("the first close with a held job", () => {
  const options = { attemptsMax: 1, onDead: ignore };
  const holders: Record<string, (from: QuorateClient) => Promise<Job>> = {
    take: (from) => from.queue("q", options).take(),
    work: (from) =>
      new Promise((hold) => void from.queue("q", options).work((job) => (hold(job), new Promise(ignore)))),
  };

  it.each([
    ["take", "new"],
    ["take", "released"],
    ["work", "new"],
    ["work", "released"],
  ])("releases it and uses no attempt: from %s, a %s job", async (way, past) => {
    const [id] = await add();
    if (past === "released") await done((await done(queue.take())).release());
    const closing = bench.client("closing");
    await done(holders[way]!(closing));
    await done(closing.close());
    bench.network.crash("closing");
    expect(await done(worker("next", options).tryTake())).toMatchObject({ id, attempt: 1 });
  });
});

describe("a job", () => {
  it("has a guard that holds only during its own take", async () => {
    await add();
    const passes = async ({ guard }: Job): Promise<boolean> =>
      (await done(client.txn().if(guard).then(operation.put("step", "")).commit())).succeeded;
    const first = await done(queue.take());
    expect(await passes(first)).toBe(true);
    await done(first.giveBack());
    expect(await passes(first)).toBe(false);
    const second = await done(queue.take());
    expect([await passes(first), await passes(second)]).toEqual([false, true]);
    await done(second.finish());
    expect(await passes(second)).toBe(false);
  });

  it("is given back in an outage by the end of its lease, and giveBack returns then", async () => {
    const [id] = await add();
    const job = await done(worker("cut", { ttlSeconds: 2 }).take());
    bench.network.disconnect("cut");
    await done(job.giveBack());
    expect(job.isHeld).toBe(false);
    expect(await done(queue.take())).toMatchObject({ id, attempt: 2 });
  });

  it("counts as waiting once its worker has died", async () => {
    const [id] = await add();
    await done(worker("dying", { ttlSeconds: 2 }).take());
    bench.network.crash("dying");
    await bench.pass(2100);
    expect(await done(queue.counts())).toEqual({ waiting: 1, taken: 0, dead: 0 });
    expect(await done(queue.get(id!))).toMatchObject({ state: "waiting" });
  });

  it.each(["giveBack", "release", "giveUp"] as const)(
    "that is finished doesn't come back by %s",
    async (end) => {
      await add();
      const job = await done(queue.take());
      await done(job.finish());
      await done(job[end]());
      expect(await done(queue.counts())).toEqual({ waiting: 0, taken: 0, dead: 0 });
    },
  );

  it("is finished in one attempt of its function, although a job that is finished with it was lost", async () => {
    await add(2);
    const [lost, held] = await done(Promise.all([queue.take(), queue.take()]));
    const finishing = [lost, held].map((job) =>
      job.finish(
        async (tx) => {
          await client.delete(`q/taken/${lost.id}`);
          tx.put(`done/${job.text}`, "");
        },
        { attemptsMax: 1 },
      ),
    );
    expect(await done(Promise.allSettled(finishing))).toMatchObject([
      { status: "rejected" },
      { status: "fulfilled" },
    ]);
    expect(bench.cluster.keys.filter((key) => key.startsWith("done/"))).toEqual([`done/${held.text}`]);
  });

  it("that was lost is finished by nobody when its handler returns, and onError is told", async () => {
    const [id] = await add();
    const [stop, onError] = [new AbortController(), jest.fn()];
    const handler = (): Promise<unknown> => (stop.abort(), client.delete(`q/taken/${id}`));
    await done(worker("w").work(handler, { signal: stop.signal, onError }));
    expect(onError).toHaveBeenCalledWith(expect.any(ClaimLostError), expect.objectContaining({ id }));
    expect(await done(queue.take())).toMatchObject({ id });
  });
});

describe("adding", () => {
  it("in a transaction adds the job only if that commits, and once", async () => {
    const refused = client.transact((tx) => queue.in(tx).add("never").then(fail));
    await expect(done(refused)).rejects.toThrow("no");
    const id = await done(
      client.transact(async (tx) => {
        if ((await tx.get("changed")) === undefined) await client.put("changed", "");
        return queue.in(tx).add("once");
      }),
    );
    expect(await done(queue.tryTake())).toMatchObject({ id, text: "once" });
    expect(await done(queue.tryTake())).toBeUndefined();
  });

  it.each([0, 5])(
    "remembers the id of a finished job for an hour, and for its delay of %d hours",
    async (hours) => {
      const delayMs = hours * 3_600_000;
      await done(queue.add("first", { id: "7", delayMs }));
      if (hours > 0) await done(queue.reschedule("7", { delayMs: 0 }));
      await done((await done(queue.take())).finish());
      await passSeconds(11); // the worker gives up its lease
      bench.time.advance(Math.max(delayMs, 3_600_000) - 12_000);
      await done(queue.add("second", { id: "7" }));
      expect(await done(queue.tryTake())).toBeUndefined();
    },
  );

  it("takes an id of up to 256 characters", async () => {
    const id = "/".repeat(256);
    await expect(queue.add("x", { id: `${id}x` })).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    await done(queue.add("x", { id }));
    expect((await done(queue.take())).id).toBe(id);
  });
});

describe("work", () => {
  it("gives a job five attempts, and warns of each failure and of its death, by default", async () => {
    const [id] = await add();
    void queue.work(fail, { retryDelayMs: 1 });
    await bench.pass(1000);
    expect(await done(queue.counts())).toEqual({ waiting: 0, taken: 0, dead: 1 });
    expect(warnings()).toEqual(times(6, () => expect.stringContaining(id!) as string));
  });

  it.each([
    ["retryDelayMs, doubling up to a minute", 20_000, [20, 40, 60, 60]],
    ["a retryDelayMs above a minute, which doesn't grow", 90_000, [90, 90]],
    ["1 s, growing fourfold up to 15 minutes, by default", undefined, [1, 4, 16, 64, 256, 900]],
  ])("retries after %s", async (_promise, retryDelayMs, seconds) => {
    await add();
    const begunAt: number[] = [];
    const handler = (): Promise<void> => (begunAt.push(bench.time.now()), fail());
    const retrying = worker("w", { attemptsMax: seconds.length + 1, onDead: ignore });
    void retrying.work(handler, { retryDelayMs, onError: ignore });
    await passSeconds(seconds.reduce((sum, each) => sum + each + 1, 1));
    expect(begunAt.slice(1).map((at, before) => Math.floor((at - begunAt[before]!) / 1000))).toEqual(seconds);
  });

  it("runs one job at a time by default, and finishes it after a stop before it resolves", async () => {
    await add(3);
    const stop = new AbortController();
    const handler = jest.fn(() => after(500));
    bench.time.setTimer(200, () => stop.abort());
    await done(worker("w").work(handler, { signal: stop.signal }));
    bench.network.crash("w");
    expect(handler).toHaveBeenCalledTimes(1);
    expect(await done(queue.counts())).toEqual({ waiting: 2, taken: 0, dead: 0 });
  });

  it("ends with the error of onError", async () => {
    await add();
    const onError = (): never => {
      throw new RangeError("of onError");
    };
    await expect(done(queue.work(fail, { concurrency: 2, onError }))).rejects.toThrow("of onError");
  });
});

describe("dead jobs", () => {
  async function addDead(count: number): Promise<string[]> {
    const ids = await add(count);
    const strict = worker("strict", { attemptsMax: 1, onDead: ignore });
    const jobs = await done(Promise.all(times(count, () => strict.take())));
    for (const job of jobs.reverse()) await done(job.giveBack());
    return ids;
  }

  it("are listed oldest first, and each stays until its key NAME/dead/ID is deleted", async () => {
    const [first, second, third] = await addDead(3);
    await done(client.delete(`q/dead/${second}`));
    expect((await itemsOf(queue.dead())).map(({ id }) => id)).toEqual([first, third]);
    expect(await done(queue.retry(second!))).toBe(false);
    expect(await done(queue.counts())).toEqual({ waiting: 0, taken: 0, dead: 2 });
  });

  it("can be cancelled, but not rescheduled", async () => {
    const [id] = await addDead(1);
    expect(await done(queue.reschedule(id!, { delayMs: 0 }))).toBe(false);
    expect([await done(queue.cancel(id!)), await itemsOf(queue.dead())]).toEqual([true, []]);
  });

  it("keep 1000 characters of their reason", async () => {
    await add();
    const error = new Error("r".repeat(5000));
    void worker("w", { attemptsMax: 1, onDead: ignore }).work(() => Promise.reject(error), {
      onError: ignore,
    });
    await bench.pass(100);
    expect(await itemsOf(queue.dead())).toMatchObject([{ reason: "r".repeat(1000) }]);
  });
});
