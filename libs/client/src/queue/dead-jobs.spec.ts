import { RecipeBench } from "../../testing/recipe-bench";
import { operation } from "../kv/transaction";
import type { Queue } from "./queue";
import type { DeadChange } from "./stored-jobs";

describe("all dead jobs of a queue", () => {
  let bench: RecipeBench;
  let queue: Queue;

  beforeEach(() => {
    bench = new RecipeBench(50);
    queue = bench.client("operator").queue("q", { onDead: () => undefined });
  });

  const done = <T>(promise: Promise<T>): Promise<T> => bench.settled(promise);
  const keys = (): string[] => bench.cluster.keys.filter((key) => key.startsWith("q/"));
  const idAt = (at: number): string => `${at}`.padStart(16, "0");

  async function store(count: number, payload = "x"): Promise<void> {
    const puts = Array.from({ length: count }, (_, at) => [
      operation.put(`q/dead/${idAt(at)}`, payload),
      operation.put(`q/causes/${idAt(at)}`, '{"reason":"no"}'),
    ]);
    const txn = bench.client("writer").txn();
    await done(txn.then(...puts.flat()).commit());
  }

  async function changeAll(change: DeadChange, onChanged?: () => void): Promise<number[]> {
    const steps: number[] = [];
    const options = { timeoutMs: 1000, onChanged: (jobs: number) => (steps.push(jobs), onChanged?.()) };
    await done(queue.changeAllDead(change, options));
    return steps;
  }

  it.each([
    ["retry", ["jobs", "ready"]],
    ["deleteDead", []],
  ] as const)("share transactions for %s, also while the history is compacted", async (change, parts) => {
    await store(132);
    bench.cluster.compactsAfterBatch = true;
    const { batches } = bench.cluster;
    expect(await changeAll(change)).toEqual([25, 7, 25, 25, 25, 25]);
    expect(bench.cluster.batches - batches).toBe(6);
    expect(keys()).toEqual(
      parts.flatMap((part) => Array.from({ length: 132 }, (_, at) => `q/${part}/${idAt(at)}`)),
    );
  });

  it("keep their chosen ids and get all attempts again, or free their ids", async () => {
    const giveUpBoth = async (): Promise<void> => {
      for (const id of ["a", "b"]) {
        const job = await done(queue.take());
        expect(job).toMatchObject({ id, text: id, attempt: 1 });
        await done(job.giveUp());
      }
    };
    for (const id of ["a", "b"]) await done(queue.add(id, { id }));
    await giveUpBoth();
    expect(await changeAll("retry")).toEqual([2]);
    expect(await done(queue.get("b"))).toMatchObject({ state: "waiting", attempts: 0 });
    await giveUpBoth();
    expect([await changeAll("deleteDead"), keys()]).toEqual([[2], []]);
  });

  it("don't include a job that somebody else has retried after it was read", async () => {
    await store(3);
    const other = bench.client("other");
    await done(other.put("warm", ""));
    const { batches } = bench.cluster;
    bench.cluster.beforeBatch = () => {
      if (bench.cluster.batches !== batches) return;
      const moved = [operation.delete(`q/dead/${idAt(1)}`), operation.put(`q/jobs/${idAt(1)}`, "x")];
      void other
        .txn()
        .then(...moved)
        .commit();
    };
    expect(await changeAll("deleteDead")).toEqual([1, 1]);
    expect(keys()).toEqual([`q/causes/${idAt(1)}`, `q/jobs/${idAt(1)}`]);
  });

  it("don't include a job that dies later", async () => {
    await store(40);
    const other = bench.client("other");
    bench.cluster.beforeBatch = () => {
      bench.cluster.beforeBatch = undefined;
      void other.put(`q/dead/${idAt(99)}`, "late");
    };
    expect([await changeAll("deleteDead"), keys()]).toEqual([[25, 7, 8], [`q/dead/${idAt(99)}`]]);
  });

  it("go one by one if the cluster refuses a batch, and end with the error of a single job", async () => {
    await store(3, "x".repeat(1000));
    bench.cluster.requestBytesMax = 2000;
    expect(await changeAll("retry")).toEqual([1, 1, 1]);
    bench.cluster.requestBytesMax = Infinity;
    await done((await done(queue.take())).giveUp());
    bench.cluster.isFull = true;
    await expect(changeAll("deleteDead")).rejects.toMatchObject({ code: "RESOURCE_EXHAUSTED" });
  });
});
