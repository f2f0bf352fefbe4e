import { FairQueue } from "./fair-queue";

describe("FairQueue", () => {
  it("serves its clients in turn", () => {
    const queue = new FairQueue<string>({ entriesMax: 10, clientEntriesMax: 4 });
    for (const entry of ["a1", "a2", "a3", "b1", "c1", "b2"]) queue.push(entry[0]!, entry);
    const served = Array.from({ length: 7 }, () => queue.shift());
    expect(served).toEqual(["a1", "b1", "c1", "a2", "b2", "a3", undefined]);
  });

  it("counts all places of a large entry until it is served", () => {
    const queue = new FairQueue<number>({ entriesMax: 10, clientEntriesMax: 4 });
    expect([3, 2, 1].map((places) => queue.push("a", 0, places))).toEqual([true, false, true]);
    queue.shift();
    expect([queue.size, queue.push("a", 0, 3)]).toEqual([1, true]);
  });

  it("leaves places to other clients, up to its end", () => {
    const queue = new FairQueue<number>({ entriesMax: 3, clientEntriesMax: 2 });
    expect(["a", "a", "a", "b", "c"].map((client) => queue.push(client, 0))).toEqual([
      ...[true, true, false, true, false],
    ]);
    queue.shift();
    expect([queue.size, queue.push("c", 0), queue.size]).toEqual([2, true, 3]);
  });
});
