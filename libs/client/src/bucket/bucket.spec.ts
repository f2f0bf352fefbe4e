import { z } from "zod";
import { KeyConflictError } from "../errors";
import { prefix } from "../values/key-range";
import type { QuorateClient } from "../quorate-client";
import { RecipeBench } from "../../testing/recipe-bench";
import { InvalidValueError } from "./bucket-entry";

const jobSchema = z.object({ state: z.enum(["new", "done"]), due: z.coerce.date().optional() });

/** Has only `parse`. */
const numberSchema = {
  parse(value: unknown): number {
    if (typeof value !== "number") throw new TypeError(`${typeof value} is no number`);
    return value;
  },
};

async function bucketOfJobs() {
  const bench = new RecipeBench();
  const client: QuorateClient = bench.client("a");
  await bench.settled(client.put("jobs", "outside"));
  return { bench, client, jobs: client.bucket("jobs/", jobSchema) };
}

describe("Bucket", () => {
  it("reads, writes and deletes typed values", async () => {
    const { bench, client, jobs } = await bucketOfJobs();
    const due = new Date(0);
    const { revision } = await bench.settled(jobs.create("7", { state: "new", due }));
    const job = await bench.settled(jobs.get("7"));
    expect(job).toEqual({
      key: "7",
      value: { state: "new", due },
      revision,
      createRevision: revision,
      version: 1,
      lease: 0n,
    });
    expect((await bench.settled(client.get("jobs/7")))?.json()).toEqual({ state: "new", due: due.toJSON() });
    await bench.settled(jobs.update("7", { ...job!.value, state: "done" }, job!.revision));
    const late = jobs.update("7", job!.value, job!.revision);
    await expect(bench.settled(late)).rejects.toBeInstanceOf(KeyConflictError);
    await expect(bench.settled(jobs.create("7", job!.value))).rejects.toBeInstanceOf(KeyConflictError);
    await bench.settled(jobs.put("8", { state: "new" }));
    await bench.settled(jobs.delete("7"));
    expect(await bench.settled(jobs.get("7"))).toBeUndefined();
    expect(bench.cluster.keys).toEqual(["jobs", "jobs/8"]);
  });

  it("refuses to write what a reader couldn't read", async () => {
    const { bench, client, jobs } = await bucketOfJobs();
    const wrong = { state: "lost" } as unknown as { state: "new" };
    for (const write of [
      () => jobs.put("7", wrong),
      () => jobs.create("7", wrong),
      () => jobs.update("7", wrong, 1),
    ]) {
      const error = await bench.settled(write()).catch((reason: unknown) => reason);
      expect(error).toBeInstanceOf(InvalidValueError);
      expect(error).toMatchObject({ code: "INVALID_ARGUMENT", key: "jobs/7", revision: 0 });
      expect(String(error)).toContain(
        `Cannot store the value of "jobs/7": its JSON doesn't fit the schema: state: `,
      );
    }
    const numbers = client.bucket("numbers/", numberSchema);
    for (const value of [NaN, undefined, 5n] as number[])
      await expect(bench.settled(numbers.put("n", value))).rejects.toBeInstanceOf(InvalidValueError);
    await bench.settled(numbers.put("n", 5));
    expect((await bench.settled(numbers.get("n")))?.value).toBe(5);
    expect(bench.cluster.keys).toEqual(["jobs", "numbers/n"]);
  });

  it("names the key of a stored value that doesn't fit", async () => {
    const { bench, client, jobs } = await bucketOfJobs();
    for (const value of ["no JSON", '{"state":"lost"}']) {
      const { revision } = await bench.settled(client.put("jobs/7", value));
      const error = await bench.settled(jobs.get("7")).catch((reason: unknown) => reason);
      expect(error).toMatchObject({ code: "FAILED_PRECONDITION", key: "jobs/7", revision });
      expect(String(error)).toContain(`Cannot read the value of "jobs/7" at revision ${revision}`);
    }
  });

  it("lists and watches values, with or without those that don't fit", async () => {
    const { bench, client, jobs } = await bucketOfJobs();
    for (const [key, state] of [
      ["1", "new"],
      ["2", "lost"],
      ["3", "done"],
    ] as const)
      await bench.settled(client.put(`jobs/${key}`, JSON.stringify({ state })));
    await bench.settled(jobs.delete("1"));

    const read = async (source: AsyncIterable<{ key: string }>, count: number): Promise<string[]> => {
      const keys: string[] = [];
      for await (const { key } of source) if (keys.push(key) === count) break;
      return keys;
    };
    await expect(bench.settled(read(jobs.list(), 9))).rejects.toMatchObject({ key: "jobs/2" });
    const watch = jobs.watch(undefined, { fromRevision: 3 });
    await expect(bench.settled(read(watch, 9))).rejects.toMatchObject({ key: "jobs/2" });
    expect(await bench.settled(watch.next())).toEqual({ done: true, value: undefined });

    const errors: string[] = [];
    const invalid = ({ key }: InvalidValueError): void => void errors.push(key);
    expect(await bench.settled(read(jobs.list(undefined, { invalid }), 9))).toEqual(["3"]);
    expect(await bench.settled(read(jobs.watch(prefix(""), { fromRevision: 3, invalid }), 3))).toEqual([
      "1",
      "3",
      "1",
    ]);
    expect(errors).toEqual(["jobs/2", "jobs/2"]);
  });

  it("takes part in transactions", async () => {
    const { bench, client, jobs } = await bucketOfJobs();
    await bench.settled(jobs.put("7", { state: "new" }));
    const state = await bench.settled(
      client.transact(async (tx) => {
        const job = await jobs.in(tx).get("7");
        await jobs.in(tx).put("8", { state: "done" });
        jobs.in(tx).delete("7");
        return job?.state;
      }),
    );
    expect(state).toBe("new");
    expect(bench.cluster.keys.slice(0, 2)).toEqual(["jobs", "jobs/8"]);
    const forgetful = client.transact(
      (tx) =>
        void jobs
          .in(tx)
          .put("9", { state: "new" })
          .catch(() => undefined),
    );
    await expect(bench.settled(forgetful)).rejects.toMatchObject({ code: "FAILED_PRECONDITION" });
    const wrong = client.transact((tx) => jobs.in(tx).put("9", { state: "lost" } as never));
    await expect(bench.settled(wrong)).rejects.toBeInstanceOf(InvalidValueError);
  });

  it("keeps the fields of a newer schema in update and in a transaction that has read them, and not in put", async () => {
    const { bench, client, jobs } = await bucketOfJobs();
    const stored = async (): Promise<unknown> => (await bench.settled(client.get("jobs/7")))?.json();
    const { revision } = await bench.settled(client.put("jobs/7", '{"state":"new","owner":"ann"}'));
    await bench.settled(jobs.update("7", { state: "done" }, revision));
    expect(await stored()).toEqual({ state: "done", owner: "ann" });
    await bench.settled(
      client.transact(async (tx) => jobs.in(tx).put("7", { ...(await jobs.in(tx).get("7")), state: "new" })),
    );
    expect(await stored()).toEqual({ state: "new", owner: "ann" });
    await bench.settled(jobs.put("7", { state: "new", password: "p" } as never));
    expect(await stored()).toEqual({ state: "new" });
  });

  it("writes a key in the order of the calls, also with a slow schema", async () => {
    const { bench, client } = await bucketOfJobs();
    const validate = (value: unknown) =>
      new Promise<{ value: unknown }>((resolve) =>
        bench.time.setTimer(Number(value), () => resolve({ value })),
      );
    const slow = client.bucket("slow/", { "~standard": { validate } });
    const numbers = client.bucket("numbers/", numberSchema);
    const writes = [slow.put("a", 50), slow.put("a", 5), slow.put("b", 5), slow.delete("b")];
    await bench.settled(Promise.all([...writes, numbers.put("n", 1), client.put("numbers/n", "2")]));
    const read = await bench.settled(
      Promise.all(["slow/a", "slow/b", "numbers/n"].map((key) => client.get(key))),
    );
    expect(read.map((keyValue) => keyValue?.text)).toEqual(["5", undefined, "2"]);
  });

  it("refuses a key that is no text in a transaction", async () => {
    const { bench, client, jobs } = await bucketOfJobs();
    const put = client.transact((tx) => jobs.in(tx).put(undefined as never, { state: "new" }));
    await expect(bench.settled(put)).rejects.toThrow("Cannot use undefined as key");
  });

  it("shares no keys with a queue of its connection", () => {
    const client = new RecipeBench().client("a");
    client.bucket("app/inv/", numberSchema);
    expect(() => client.namespace("app/").queue("inv")).toThrow(
      'would share keys with the bucket "app/inv/"',
    );
    client.queue("mails");
    for (const taken of ["mails/", "mails/jobs/x/"])
      expect(() => client.bucket(taken, numberSchema)).toThrow('would share keys with the queue "mails"');
    expect(() => client.bucket("mails/templates/", numberSchema)).not.toThrow();
  });

  it("refuses a schema that can't check anything, and a missing prefix", () => {
    const client = new RecipeBench().client("a");
    expect(() => client.bucket("jobs/", {} as typeof numberSchema)).toThrow("needs a schema");
    expect(() => client.bucket(undefined as never, numberSchema)).toThrow("Cannot use undefined as prefix");
  });
});
