import { everyKey, prefix } from "../values/key-range";
import { QuorateError } from "../errors";
import { RecipeBench } from "../../testing/recipe-bench";
import type { KeyHistory } from "./key-history";

function linesOf({ versions }: KeyHistory): string[] {
  return versions.map(({ type, revision, keyValue, isNew }) =>
    [revision, type, keyValue.text, isNew ? "new" : ""].join(" ").trim(),
  );
}

describe("history", () => {
  it("returns all versions of a key, newest first, with its deletes", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    for (const value of ["1", "2"]) await bench.settled(client.put("k", value));
    await bench.settled(client.put("other", "x"));
    await bench.settled(client.delete("k"));
    await bench.settled(client.put("k", "3"));
    const history = await bench.settled(client.history("k"));
    expect(linesOf(history)).toEqual(["6 put 3 new", "5 delete", "3 put 2", "2 put 1 new"]);
    expect(history).toMatchObject({ revision: 6, compactRevision: 0, more: false });
    const newest = await bench.settled(client.history("k", { limit: 2 }));
    expect(linesOf(newest)).toEqual(["6 put 3 new", "5 delete"]);
    expect(newest.more).toBe(true);
  });

  it("ends for keys that were deleted or never existed", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a").namespace("app/");
    await bench.settled(client.put("k", "1"));
    await bench.settled(client.delete("k"));
    await bench.settled(client.put("other", "x"));
    const history = await bench.settled(client.history("k"));
    expect(linesOf(history)).toEqual(["3 delete", "2 put 1 new"]);
    expect(history.versions[0]!.keyValue.keyText).toBe("k");
    expect(linesOf(await bench.settled(client.history("never")))).toEqual([]);
  });

  it("begins with the version at the last compaction, and says where that was", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    for (const value of ["1", "2"]) await bench.settled(client.put("k", value));
    bench.cluster.compactsAfterBatch = true;
    await bench.settled(client.put("other", "x"));
    bench.cluster.compactsAfterBatch = false;
    await bench.settled(client.put("k", "3"));
    const history = await bench.settled(client.history("k"));
    expect(history.compactRevision).toBe(6);
    expect(linesOf(history)).toEqual(["7 put 3", "3 put 2"]);
  });

  it("ends with its time, its signal and the client", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    await bench.settled(client.put("k", "1"));
    const aborted = client.history("k", { signal: AbortSignal.abort() });
    await expect(bench.settled(aborted)).rejects.toMatchObject({ code: "CANCELLED" });
    bench.network.faults.cut("a", "cluster");
    const late = client.history("k", { timeoutMs: 100 });
    await expect(bench.settled(late)).rejects.toMatchObject({ code: "DEADLINE_EXCEEDED" });
    const closed = client.history("k").catch((error: unknown) => error);
    await bench.settled(client.close());
    expect(await bench.settled(closed)).toBeInstanceOf(QuorateError);
  });
});

describe("deletedKeys", () => {
  it("returns the keys that don't exist now, last deleted first, with their last values", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    for (const key of ["j/1", "j/2", "j/3", "k"]) await bench.settled(client.put(key, `value of ${key}`));
    await bench.settled(client.delete("k"));
    await bench.settled(client.delete("j/3"));
    await bench.settled(client.put("j/3", "again"));
    await bench.settled(client.delete("j/2"));
    await bench.settled(client.delete("j/1"));
    const deleted = await bench.settled(client.deletedKeys(prefix("j/")));
    expect(deleted.keys.map(({ revision, previous }) => [revision, previous?.text])).toEqual([
      [10, "value of j/1"],
      [9, "value of j/2"],
    ]);
    expect(deleted).toMatchObject({ compactRevision: 0, more: false });
    const names = await bench.settled(client.deletedKeys(prefix("j/"), { keysOnly: true }));
    expect(names.keys).toEqual(deleted.keys.map((one) => ({ ...one, previous: undefined })));
    const last = await bench.settled(client.deletedKeys(prefix("j/"), { limit: 1 }));
    expect(last).toMatchObject({ keys: [{ revision: 10 }], more: true });
    const later = (after: number) => bench.settled(client.deletedKeys(prefix("j/"), { after }));
    expect((await later(9)).keys).toEqual(deleted.keys.slice(0, 1));
    expect(await later(10)).toMatchObject({ keys: [], lastRevision: 0 });
  });

  it("names the last deletion even if its keys exist again, and looks up a deleted range at once", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    for (let n = 10; n < 40; n += 1) await bench.settled(client.put(`j/${n}`, "v"));
    await bench.settled(client.deleteRange(prefix("j/")));
    await bench.settled(client.put("j/9", "v"));
    const { revision } = await bench.settled(client.delete("j/9").then(() => client.put("j/9", "again")));
    expect((await bench.settled(client.deletedKeys("j/9"))).lastRevision).toBe(revision - 1);
    await bench.settled(client.delete("j/9"));
    const range = jest.spyOn(client, "range");
    const { keys } = await bench.settled(client.deletedKeys(prefix("j/"), { limit: 20 }));
    expect(keys.map(({ previous }) => previous?.keyText).slice(0, 3)).toEqual(["j/9", "j/21", "j/22"]);
    expect(range).toHaveBeenCalledTimes(2);
  });

  it("knows only deletions that are not compacted", async () => {
    const bench = new RecipeBench();
    const client = bench.client("a");
    await bench.settled(client.put("a", "1"));
    await bench.settled(client.delete("a"));
    bench.cluster.compactsAfterBatch = true;
    await bench.settled(client.put("b", "2"));
    bench.cluster.compactsAfterBatch = false;
    await bench.settled(client.delete("b"));
    const { keys, compactRevision } = await bench.settled(client.deletedKeys(everyKey()));
    expect(keys.map(({ previous }) => previous?.text)).toEqual(["2"]);
    expect(compactRevision).toBeGreaterThan(3);
  });
});
