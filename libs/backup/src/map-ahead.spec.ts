import { mapAhead } from "./map-ahead";

async function* upTo(count: number, end?: Error): AsyncGenerator<number> {
  for (let at = 0; at < count; at += 1) yield at;
  if (end) throw end;
}

async function gather(results: AsyncIterable<number>): Promise<unknown[]> {
  const found: unknown[] = [];
  try {
    for await (const result of results) found.push(result);
  } catch (error) {
    found.push((error as Error).message);
  }
  return found;
}

describe("overlapped", () => {
  it("keeps the order, and begins so many items ahead", async () => {
    let begun = 0;
    const seen: number[][] = [];
    const work = async (item: number): Promise<number> => ((begun += 1), item);
    for await (const result of mapAhead(upTo(5), work, 2)) seen.push([result, begun]);
    expect(seen).toEqual([
      [0, 3],
      [1, 4],
      [2, 5],
      [3, 5],
      [4, 5],
    ]);
  });

  it("throws a failure only after the results before it", async () => {
    const failing = async (item: number): Promise<number> => {
      if (item >= 2) throw new Error(`work ${item}`);
      return item;
    };
    expect(await gather(mapAhead(upTo(9), failing, 3))).toEqual([0, 1, "work 2"]);
    expect(await gather(mapAhead(upTo(2, new Error("items")), failing, 3))).toEqual([0, 1, "items"]);
  });
});
