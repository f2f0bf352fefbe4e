import { utf8 } from "@quorate/base";
import { RecipeBench } from "../../testing/recipe-bench";
import { collectWarnings } from "../../testing/warnings";
import { KeyValue } from "../values/key-value";
import { planTakeOutcome } from "./take-outcome";
import type { Job } from "./job";
import type { Queue, QueueOptions } from "./queue";
import { QueueKeys } from "./queue-keys";

describe("an attempt", () => {
  let bench: RecipeBench;
  let queue: Queue;
  const warnings = collectWarnings();

  beforeEach(() => {
    bench = new RecipeBench();
    queue = worker("producer");
  });

  const done = <T>(promise: Promise<T>): Promise<T> => bench.settled(promise);
  const worker = (name: string, options: QueueOptions = {}): Queue =>
    bench.client(name).queue("q", { ttlSeconds: 2, attemptsMax: 1, onDead: () => undefined, ...options });
  const add = (count = 1): Promise<string[]> =>
    done(Promise.all(Array.from({ length: count }, (_, at) => queue.add(`${at}`))));
  const aborted = (signal: AbortSignal): Promise<unknown> =>
    new Promise((resolve) => signal.addEventListener("abort", resolve));
  const hang = (): Promise<void> => new Promise(() => undefined);

  it("is not used by a stop at any moment, and work ends only when nothing is taken", async () => {
    await add(400);
    let handled = 0;
    for (let ms = 0; ms < 25; ms += 1) {
      const stop = new AbortController();
      const working = worker(`w${ms}`).work(() => (handled += 1), { concurrency: 4, signal: stop.signal });
      await bench.pass(ms);
      stop.abort();
      await done(working);
      bench.network.crash(`w${ms}`);
      expect(await done(queue.counts())).toEqual({ waiting: 400 - handled, taken: 0, dead: 0 });
    }
    expect(handled).toBeGreaterThan(0);
    expect(await done(queue.take())).toMatchObject({ attempt: 1 });
  });

  it.each<[string, (job: Job, stop: AbortSignal) => unknown]>([
    ["giveBack", (job) => job.giveBack()],
    ["release", (job) => job.release()],
    ["throwing the reason of the stop", (_job, stop) => stop.throwIfAborted()],
    ["a call that the stop has ended", (_job, signal) => queue.take({ signal })],
  ])("is not used by a handler that ends at a stop by %s", async (_way, end) => {
    const [id] = await add();
    for (let deployments = 0; deployments < 3; deployments += 1) {
      const stop = new AbortController();
      const handler = (job: Job): unknown => (stop.abort(), end(job, stop.signal));
      await done(worker(`w${deployments}`).work(handler, { signal: stop.signal }));
      expect(await done(queue.get(id!))).toMatchObject({ state: "waiting", attempts: 0 });
    }
    await done((await done(queue.take())).finish());
    expect(bench.cluster.keys.filter((key) => key.startsWith("q/"))).toEqual([]);
  });

  it("is used by closing the client with a job from take from the second time on, unless the job is being released", async () => {
    await add(2);
    const attempts: number[][] = [];
    for (let life = 0; life < 4; life += 1) {
      const client = bench.client(`life${life}`);
      const closing = client.queue("q", { ttlSeconds: 2 });
      await bench.pass(2500);
      const [job, released] = await done(Promise.all([closing.take(), closing.take()]));
      await done(Promise.all([released.release(), client.close()]));
      expect(job.lost.reason).toMatchObject({ name: "ClaimLostError" });
      attempts.push([job.attempt, released.attempt]);
    }
    expect(attempts).toEqual([1, 1, 2, 3].map((attempt) => [attempt, 1]));
  });

  it.each([
    ["lacks the take", { modRevision: 5, version: 1 }, undefined],
    ["has used its revision for another take, which is excused", { modRevision: 12, version: 2 }, 1],
  ])("is not given back after a restore whose store %s", (_, fields, takes) => {
    const stored = (text: string, more: object) =>
      new KeyValue({
        key: utf8("k"),
        value: utf8(text),
        createRevision: 5,
        modRevision: 13,
        version: 1,
        lease: 0n,
        ...more,
      });
    const excused = takes === 0 ? undefined : stored(JSON.stringify({ takes, revisions: [12] }), {});
    const found = {
      jobs: stored("", fields),
      ready: stored("", {}),
      excused,
      taken: undefined,
      dead: undefined,
      causes: undefined,
    };
    const facts = { keys: new QueueKeys("q"), attemptsMax: 5, now: 0, isQuotaFull: false };
    const ending = { kind: "excused", delayMs: 0, isSuspect: false } as const;
    expect(planTakeOutcome(ending, { id: "7", revision: 9 }, found, facts)).toBeUndefined();
  });

  it.each([
    ["never, if work was stopped before", true, [1, 1, 1, 1]],
    ["from the second time on, if work was not stopped", false, [1, 1, 2, 3]],
  ])("is used by closing the client during a handler %s", async (_when, isStopped, expected) => {
    await add();
    const attempts: number[] = [];
    for (let life = 0; life < expected.length; life += 1) {
      const [client, stop] = [bench.client(`life${life}`), new AbortController()];
      const begun = new Promise<Job>((resolve) => {
        const handler = (job: Job): Promise<void> => (resolve(job), hang());
        void client.queue("q", { ttlSeconds: 2 }).work(handler, { signal: stop.signal });
      });
      attempts.push((await done(begun)).attempt);
      if (isStopped) stop.abort();
      await done(client.close());
    }
    expect(attempts).toEqual(expected);
  });

  it("is not used by release, which may delay the job", async () => {
    await add();
    await done((await done(queue.take())).release({ delayMs: 3000 }));
    await bench.pass(2900);
    expect(await done(queue.tryTake())).toBeUndefined();
    expect(await done(queue.take())).toMatchObject({ attempt: 1 });
  });

  it.each([0, 20])(
    "of a later job is not kept waiting by jobs that are released again and again for %d ms",
    async (delayMs) => {
      await add(30);
      const finished: string[] = [];
      void queue.work(async (job) => {
        await new Promise<void>((resolve) => bench.time.setTimer(50, resolve));
        if (Number(job.text) % 10 < 9 && finished.length < 3) return job.release({ delayMs });
        finished.push(job.text);
      });
      await bench.pass(10_000);
      expect(finished.slice(0, 3)).toEqual(["9", "19", "29"]);
      expect(finished).toHaveLength(30);
    },
  );

  it.each([
    ["returned", 3, "waiting", 1],
    ["taken again", 3, "running", 2],
    ["given up", 2, "waiting", 1],
  ])(
    "is excused by a worker that was cut off, after its job was %s",
    async (fate, attemptsMax, state, attempts) => {
      const [id] = await add();
      const [cut, other] = [worker("cut", { attemptsMax }), worker("other", { attemptsMax, ttlSeconds: 60 })];
      await done((await done(cut.take())).giveBack());
      await done(cut.take());
      bench.network.disconnect("cut");
      await bench.pass(3000);
      const again = await done(other.tryTake());
      if (fate === "returned") await done(again!.release());
      expect(await done(queue.get(id!))).toMatchObject({ attempts: attempts + 1 });
      bench.network.reconnect("cut");
      await bench.pass(3000);
      expect(await done(queue.get(id!))).toMatchObject({ state, attempts });
    },
  );

  it("is used by a handler that blocks its process until the lease is over", async () => {
    const [id] = await add();
    let blockedMs = 0;
    const clock = { now: () => bench.time.now() + blockedMs, setTimer: bench.time.setTimer.bind(bench.time) };
    await done(bench.client("blocked", { clock }).queue("q", { ttlSeconds: 2 }).take());
    bench.cluster.revoke((await done(bench.client("reader").get(`q/taken/${id}`)))!.lease);
    blockedMs = 3000;
    await bench.pass(3000);
    await done(queue.tryTake());
    expect(await done(queue.get(id!))).toMatchObject({ state: "dead", reason: "its worker ended or froze" });
  });

  it.each([0, 100])(
    "of each good job costs a few releases, also behind 40 jobs that are always released for %d ms",
    async (delayMs) => {
      await add(60);
      const releasesBefore: number[] = [];
      let releases = 0;
      const stop = new AbortController();
      const handler = async (job: Job): Promise<void> => {
        await new Promise<void>((resolve) => bench.time.setTimer(20, resolve));
        if (Number(job.text) < 40) return ((releases += 1), job.release({ delayMs }));
        if (releasesBefore.push(releases) === 20) stop.abort();
      };
      await done(queue.work(handler, { signal: stop.signal }));
      expect(releasesBefore.at(-1)! - releasesBefore[0]!).toBeLessThanOrEqual(2 * 20);
    },
  );

  it.each(["before", "inside"])(
    "is not used by a handler whose time ends in an outage that begins %s finish",
    async (when) => {
      const [id] = await add();
      const cutOff = jest.fn().mockImplementationOnce(() => bench.network.disconnect("slow"));
      const handler = (job: Job): Promise<void> => {
        if (when === "before") cutOff();
        return job.finish(async (tx) => {
          cutOff();
          tx.put("result", (await tx.get("input"))?.text ?? "");
        });
      };
      void worker("slow", { ttlSeconds: 10 }).work(handler, { timeoutMs: 500, onError: () => undefined });
      await bench.pass(2000);
      bench.network.reconnect("slow");
      await bench.pass(5000);
      expect([await done(queue.get(id!)), bench.cluster.keys.includes("result")]).toEqual([undefined, true]);
    },
  );

  it("is used by a timeout, even if the handler answers it with a release", async () => {
    const [id] = await add();
    const handler = (job: Job): Promise<void> => (
      job.lost.addEventListener("abort", () => void job.release()),
      hang()
    );
    void queue.work(handler, { timeoutMs: 100, onError: () => undefined });
    await bench.pass(1000);
    expect(await done(queue.get(id!))).toMatchObject({ state: "dead" });
  });

  it("is used by a timeout inside the function of finish", async () => {
    const [id] = await add();
    const never = bench.client("other").queue("empty");
    void queue.work((job) => job.finish(() => never.take({ timeoutMs: 5 }), { attemptsMax: 1 }), {
      onError: () => undefined,
    });
    await bench.pass(500);
    expect(await done(queue.get(id!))).toMatchObject({ state: "dead" });
  });

  it("is not used by a take whose response is lost after another worker got its job", async () => {
    await add(2);
    const [one, other] = [worker("one"), worker("other")];
    let takes = 0;
    bench.cluster.beforeBatch = ([call]) => {
      const isTake = /q\/ready\/0.*q\/taken\/0/s.test(Buffer.from(call!.bytes).toString());
      if (isTake && (takes += 1) === 2) bench.cluster.unanswered = 1;
    };
    const jobs = await done(Promise.all([one.take(), other.take()]));
    // The third transaction finds out what the second has done, and the fourth takes the next job.
    expect([takes, ...jobs.map(({ text, attempt }) => `${text} ${attempt}`).sort()]).toEqual([
      4,
      "0 1",
      "1 1",
    ]);
  });

  it("is not used by a take whose response is lost until another worker has given the job up", async () => {
    const [id] = await add();
    const cut = worker("cut");
    bench.cluster.beforeBatch = ([call]) => {
      if (Buffer.from(call!.bytes).includes(`q/taken/${id}`)) bench.network.disconnect("cut");
    };
    const taking = cut.take();
    await bench.pass(100);
    bench.cluster.beforeBatch = undefined;
    for (let more = 0; more < 20; more += 1) await done(bench.client(`writer${more}`).put("other", ""));
    await bench.pass(2500);
    expect([await done(queue.tryTake()), (await done(queue.get(id!)))?.state]).toEqual([undefined, "dead"]);
    bench.network.reconnect("cut");
    expect(await done(taking)).toMatchObject({ id, attempt: 1 });
  });

  it("is the last one if the handler gives the job up", async () => {
    const [id] = await add();
    void worker("w", { attemptsMax: 5 }).work((job) => job.giveUp(new Error("no such mailbox")));
    await bench.pass(100);
    expect(await done(queue.get(id!))).toMatchObject({
      state: "dead",
      attempts: 1,
      reason: "no such mailbox",
    });
  });

  it("fails, and the worker lives, whatever the handler throws", async () => {
    const { proxy, revoke } = Proxy.revocable({}, {});
    revoke();
    const noText = Object.defineProperty(new Error(), "message", { get: () => Symbol("no text") });
    const thrown: unknown[] = [Object.create(null), proxy, noText, Symbol("s"), undefined, null, 1n];
    await add(thrown.length);
    void queue.work((job) => {
      throw thrown[Number(job.text)];
    });
    await bench.pass(500);
    expect(await done(queue.counts())).toEqual({ waiting: 0, taken: 0, dead: thrown.length });
    expect(warnings()).toHaveLength(thrown.length);
  });

  it("of each job is excused after an outage, and the workers go on at full concurrency", async () => {
    await add(40);
    const running = new Set<Job>();
    const handler = async (job: Job): Promise<void> => {
      running.add(job);
      await aborted(job.lost);
      running.delete(job);
    };
    const onDead = jest.fn();
    for (const name of ["a", "b"])
      void worker(name, { onDead }).work(handler, { concurrency: 10, onError: () => undefined });
    await bench.pass(500);
    for (const name of ["a", "b"]) bench.network.disconnect(name);
    await bench.pass(6000);
    expect(running.size).toBe(0);
    bench.network.reconnect("a");
    await bench.pass(2000);
    bench.network.reconnect("b");
    await bench.pass(6000);
    expect([...running].map(({ attempt }) => attempt)).toEqual(Array<number>(20).fill(1));
    expect(onDead).not.toHaveBeenCalled();
  });

  it("of a healthy job begins at once behind hundreds of suspects", async () => {
    await add(301);
    const crashing = worker("crashing");
    await done(Promise.all(Array.from({ length: 300 }, () => crashing.take())));
    bench.network.crash("crashing");
    await bench.pass(2500);
    const begun: string[] = [];
    void worker("next", { attemptsMax: 5 }).work((job) => (begun.push(job.text), hang()), { concurrency: 4 });
    await bench.pass(200);
    expect(begun).toEqual(["0", "300"]);
  });

  describe("of a job just below the size limit", () => {
    const LIMIT = 20_000;
    const options = { retryDelayMs: 10, onError: () => undefined };
    const fail = (): Promise<void> => Promise.reject(new Error("no"));
    let id: string;
    let text: string;

    beforeEach(async () => {
      bench.cluster.requestBytesMax = LIMIT;
      for (let bytes = LIMIT, added: string | undefined; added === undefined; bytes -= 4) {
        text = "x".repeat(bytes);
        added = await done(queue.add(text)).catch(() => undefined);
        id = added!;
      }
    });

    it.each<[string, (job: Job) => unknown, string]>([
      ["throws", fail, "no"],
      ["gives it back", (job) => job.giveBack(), "the job was given back"],
      ["gives it up", (job) => job.giveUp("r".repeat(1000)), "r".repeat(1000)],
    ])("is its last if the handler %s, and the job can be retried", async (_way, handler, reason) => {
      const [ended, onDead] = [jest.fn(), jest.fn()];
      const stop = new AbortController();
      const working = worker("w", { attemptsMax: 2, onDead }).work(handler, {
        ...options,
        signal: stop.signal,
      });
      working.then(ended, ended);
      await bench.pass(500);
      expect([ended.mock.calls, onDead.mock.calls.length]).toEqual([[], 1]);
      expect(await done(queue.get(id))).toMatchObject({ state: "dead", reason, text });
      stop.abort();
      await done(working);
      expect(await done(queue.retry(id))).toBe(true);
      const job = await done(queue.take());
      expect(job).toMatchObject({ attempt: 1, text });
      await done(job.finish());
      expect(bench.cluster.keys.filter((key) => key.startsWith("q/"))).toEqual([]);
    });

    it("ends when its worker is cut off, and that worker goes on afterwards", async () => {
      const cut = worker("cut");
      await done(cut.take());
      bench.network.disconnect("cut");
      await bench.pass(3000);
      expect(await done(queue.tryTake())).toBeUndefined();
      bench.network.reconnect("cut");
      await bench.pass(3000);
      expect(await done(queue.get(id))).toMatchObject({ state: "dead", text });
      await add();
      expect(await done(cut.take())).toMatchObject({ text: "0" });
    });

    it("begins although its retry has stopped after the copy", async () => {
      await done((await done(queue.take())).giveUp());
      await done(bench.client("operator").put(`q/jobs/${id}`, text));
      expect(await done(queue.take())).toMatchObject({ attempt: 1, text });
      expect(await done(queue.counts())).toEqual({ waiting: 0, taken: 1, dead: 0 });
    });

    it("is followed by a delay and a warning if the limit was lowered", async () => {
      bench.cluster.requestBytesMax = LIMIT / 2;
      await add();
      void queue.work((job) => job.id === id && fail(), options);
      await bench.pass(500);
      expect(await done(queue.counts())).toEqual({ waiting: 1, delayed: 1, taken: 0, dead: 0 });
      expect(warnings()).toEqual([expect.stringContaining("--max-request-bytes")]);
    });
  });
});
