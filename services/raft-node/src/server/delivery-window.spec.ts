import { around } from "@quorate/testing";
import * as fc from "fast-check";
import { DeliveryWindow, SENDERS_MAX, SEQUENCES_MAX } from "./delivery-window";

describe("DeliveryWindow", () => {
  it("lets each number of a sender pass once, in any order", async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat({ max: 50 }), { maxLength: 200 }), (sequences) => {
        const window = new DeliveryWindow();
        const seen = new Set<number>();
        for (const sequence of sequences) {
          expect(window.first(7n, sequence)).toBe(!seen.has(sequence));
          seen.add(sequence);
        }
      }),
    );
  });

  it("keeps senders apart", () => {
    const window = new DeliveryWindow();
    expect(window.first(1n, 5)).toBe(true);
    expect(window.first(2n, 5)).toBe(true);
    expect(window.first(1n, 5)).toBe(false);
  });

  it("counts a number far behind the newest one as a repetition", () => {
    const window = new DeliveryWindow();
    for (let sequence = 1; sequence <= 100_000; sequence += 1) window.first(1n, sequence);
    expect(window.first(1n, 3)).toBe(false);
    expect(window.first(1n, 100_000)).toBe(false);
    expect(window.first(1n, 100_001)).toBe(true);
  });

  it.each(around(SEQUENCES_MAX))("recognizes each of %i numbers, also forgotten ones", (count) => {
    const window = new DeliveryWindow();
    const sequences = Array.from({ length: count }, (_, at) => at + 1);
    expect(sequences.filter((sequence) => !window.first(1n, sequence))).toEqual([]);
    expect(sequences.filter((sequence) => window.first(1n, sequence))).toEqual([]);
    // A number older than the window counts as a repetition.
    expect(window.first(1n, 0)).toBe(count <= SEQUENCES_MAX);
    expect(window.first(1n, count + 1)).toBe(true);
  });

  it.each(around(SENDERS_MAX))("remembers the newest of %i senders", (count) => {
    const window = new DeliveryWindow();
    for (let sender = 0; sender < count; sender += 1) window.first(BigInt(sender), 1);
    expect(window.first(BigInt(count - 1), 1)).toBe(false);
    expect(window.first(0n, 1)).toBe(count > SENDERS_MAX);
  });

  it("forgets the sender that was silent longest when there are too many", () => {
    const window = new DeliveryWindow();
    window.first(0n, 1);
    for (let sender = 1n; sender <= 1023n; sender += 1n) window.first(sender, 1);
    window.first(0n, 2); // sender 0 is no longer the one that was silent longest
    window.first(9999n, 1);
    expect(window.first(0n, 1)).toBe(false);
    expect(window.first(1n, 1)).toBe(true);
  });
});
