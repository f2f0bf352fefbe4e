import { randomPick, seededPrng } from "@quorate/base";
import { JOB_STATES, type JobState } from "@quorate/queue";
import { RecipeBench } from "../../testing/recipe-bench";
import { operation, type Operation } from "../kv/transaction";
import type { QuorateClient } from "../quorate-client";
import type { FoundJob } from "./found-job";
import type { Queue } from "./queue";

describe("the list of a queue's jobs", () => {
  let bench: RecipeBench;
  let client: QuorateClient;
  let queue: Queue;

  beforeEach(() => {
    bench = new RecipeBench();
    client = bench.client("operator");
    queue = client.queue("q", { onDead: () => undefined });
  });

  const done = <T>(promise: Promise<T>): Promise<T> => bench.settled(promise);
  const write = (puts: readonly Operation[]): Promise<unknown> =>
    done(
      client
        .txn()
        .then(...puts)
        .commit(),
    );

  async function pagesOf(state: JobState, limit: number): Promise<FoundJob[][]> {
    const pages: FoundJob[][] = [];
    let after: string | undefined;
    do {
      const page = await done(queue.list(state, { after, limit }));
      pages.push([...page.jobs]);
      after = page.next;
    } while (after !== undefined);
    return pages;
  }

  it("shows each job as get does", async () => {
    for (const id of ["dead", "running", "waiting"]) await done(queue.add(`{"is":"${id}"}`, { id }));
    await done(queue.add('{"is":"delayed"}', { id: "delayed", delayMs: 60_000 }));
    await done((await done(queue.take())).giveUp(new Error("no mailbox")));
    await done(queue.take());
    for (const state of JOB_STATES) {
      const page = await done(queue.list(state));
      expect(page).toEqual({ jobs: [await done(queue.get(state))] });
      const [job] = page.jobs as [FoundJob];
      expect([job.state, job.id, job.json()]).toEqual([state, state, { is: state }]);
      expect(await done(queue.get(job.uniqueId))).toEqual(job);
    }
  });

  // Goal: the pages of a state hold exactly its jobs, in order. Method: jobs in random states, and pages of
  // several sizes.
  it.each([
    [1, ["ready", "abandoned", "delayed", "running", "dead"]],
    [2, ["abandoned", "abandoned", "abandoned", "ready"]],
    [3, [...Array<string>(40).fill("delayed"), "running", "abandoned"]],
  ])("has each job once, in the order of its state (seed %i)", async (seed, kinds) => {
    const prng = seededPrng(seed);
    const { id: lease } = await done(client.grantLease(3600));
    const jobs = Array.from({ length: 600 }, (_, at) => ({
      id: `${at}`.padStart(16, "0"),
      kind: randomPick(prng, kinds),
      time: `${9e15 - at}`,
    }));
    await write(
      jobs.flatMap(({ id, kind, time }) => [
        operation.put(`q/${kind === "dead" ? "dead" : "jobs"}/${id}`, id),
        ...(kind === "ready" ? [operation.put(`q/ready/${id}`, "")] : []),
        ...(kind === "running" ? [operation.put(`q/taken/${id}`, "", { lease })] : []),
        ...(kind === "delayed"
          ? [operation.put(`q/taken/${id}`, time), operation.put(`q/delayed/${time}/${id}`, "")]
          : []),
      ]),
    );
    await done(client.queue("q/jobs").add("a job of another queue"));
    for (const state of JOB_STATES) {
      const ofState = state === "waiting" ? ["ready", "abandoned"] : [state];
      const ids = jobs.filter(({ kind }) => ofState.includes(kind)).map(({ id }) => id);
      if (state === "delayed") ids.reverse();
      for (const limit of [7, 1000]) {
        const pages = await pagesOf(state, limit);
        expect(pages.flat().map((job) => [job.state, job.text])).toEqual(ids.map((id) => [state, id]));
        expect(pages).toHaveLength(Math.max(1, Math.ceil(ids.length / limit)));
      }
    }
  });

  it("ends a page after 4 MiB of payloads", async () => {
    for (let job = 0; job < 7; job += 1) await done(queue.add(new Uint8Array(900_000)));
    expect((await pagesOf("waiting", 100)).map(({ length }) => length)).toEqual([5, 2]);
  });

  it("shows one revision, although its jobs end while it is read", async () => {
    await done(queue.add("x"));
    const job = await done(bench.client("worker").queue("q").take());
    const listed = queue.list("running");
    await done(job.finish());
    expect((await done(listed)).jobs).toMatchObject([{ id: job.id, state: "running", attempts: 1 }]);
  });

  it("goes on behind a job whose payload somebody has deleted", async () => {
    const ids = [await done(queue.add("a")), await done(queue.add("b"))];
    await done(client.delete(`q/jobs/${ids[0]}`));
    expect((await pagesOf("waiting", 1)).flat()).toMatchObject([{ text: "b" }]);
  });

  it("refuses a cursor that is cut, made up or of another state", async () => {
    for (const payload of ["a", "b"]) await done(queue.add(payload, { id: `${payload}:${payload}` }));
    const { next } = await done(queue.list("waiting", { limit: 1 }));
    expect((await done(queue.list("waiting", { after: next }))).jobs).toMatchObject([{ text: "b" }]);
    const refusal = {
      code: "INVALID_ARGUMENT",
      message: expect.stringContaining("not a position") as string,
    };
    for (const after of [next!.slice(0, -1), "junk", ""])
      await expect(done(queue.list("waiting", { after }))).rejects.toMatchObject(refusal);
    await expect(done(queue.list("dead", { after: next }))).rejects.toMatchObject(refusal);
  });

  it("refuses an unknown state, and a page that is too long", async () => {
    await expect(queue.list("failed" as JobState)).rejects.toThrow('running, dead, not "failed"');
    await expect(queue.list("dead", { limit: 1001 })).rejects.toThrow("from 1 to 1000");
  });
});
