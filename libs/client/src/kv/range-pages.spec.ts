import { everyKey, prefix } from "../values/key-range";
import { RecipeBench } from "../../testing/recipe-bench";

describe("the list of a range", () => {
  it("has every key of one revision once, also while others write", async () => {
    const bench = new RecipeBench();
    const client = bench.client("reader");
    const names = Array.from({ length: 70 }, (_, at) => `k/${String(at).padStart(2, "0")}`);
    await bench.settled(Promise.all(names.map((key) => client.put(key, key))));
    const listed: string[] = [];
    const list = client.list(prefix("k/"));
    for (let next = await bench.settled(list.next()); !next.done; next = await bench.settled(list.next())) {
      listed.push(next.value.keyText);
      if (listed.length === 1) {
        await bench.settled(client.put("k/99", ""));
        await bench.settled(client.delete("k/69"));
      }
    }
    expect(listed).toEqual(names);
  });

  it("comes in pages that fit the size of the values", async () => {
    const bench = new RecipeBench();
    const client = bench.client("reader");
    const value = new Uint8Array(100 * 1024);
    for (let at = 10; at < 60; at += 1) await bench.settled(client.put(`${at}`, value));
    const pages = client.pages(everyKey());
    const sizes: number[] = [];
    const revisions = new Set<number>();
    for (let next = await bench.settled(pages.next()); !next.done; next = await bench.settled(pages.next())) {
      sizes.push(next.value.keyValues.length);
      revisions.add(next.value.revision);
      await bench.settled(client.put("other", ""));
    }
    expect(sizes).toEqual([32, 10, 8]);
    expect(revisions.size).toBe(1);
  });
});
