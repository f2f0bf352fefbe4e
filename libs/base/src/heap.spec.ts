import * as fc from "fast-check";
import { Heap } from "./heap";

describe("Heap", () => {
  it("has the least item first after any additions, moves and deletions", async () => {
    const step = fc.tuple(fc.nat(15), fc.option(fc.nat(30)));
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 200, size: "max" }), (steps) => {
        const items = Array.from({ length: 16 }, () => ({ order: 0, heapIndex: -1 }));
        const heap = new Heap<(typeof items)[number]>((a, b) => a.order < b.order);
        const held = new Set<(typeof items)[number]>();
        for (const [at, order] of steps) {
          const item = items[at]!;
          if (order === null) {
            heap.delete(item);
            held.delete(item);
          } else {
            item.order = order;
            heap.set(item);
            held.add(item);
          }
          expect(heap.items).toHaveLength(held.size);
          expect(heap.items[0]?.order ?? Infinity).toBe(Math.min(...[...held].map((one) => one.order)));
        }
      }),
    );
  });
});
