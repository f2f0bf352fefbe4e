import { boundaryValues } from "@quorate/testing";
import * as fc from "fast-check";
import { DeliveryWindow, SENDERS_MAX, SEQUENCES_MAX } from "./delivery-window";

describe("DeliveryWindow", () => {
  it("lets each number of a sender pass once, in any order", async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat({ max: 50 }), { maxLength: 200 }), (sequences) => {
        const window = new DeliveryWindow();
        const seen = new Set<number>();
        for (const sequence of sequences) {
          expect(window.recordDelivery(7n, sequence)).toBe(!seen.has(sequence));
          seen.add(sequence);
        }
      }),
    );
  });

  it("keeps senders apart", () => {
    const window = new DeliveryWindow();
    expect(window.recordDelivery(1n, 5)).toBe(true);
    expect(window.recordDelivery(2n, 5)).toBe(true);
    expect(window.recordDelivery(1n, 5)).toBe(false);
  });

  it("counts a number far behind the newest one as a repetition", () => {
    const window = new DeliveryWindow();
    for (let sequence = 1; sequence <= 100_000; sequence += 1) window.recordDelivery(1n, sequence);
    expect(window.recordDelivery(1n, 3)).toBe(false);
    expect(window.recordDelivery(1n, 100_000)).toBe(false);
    expect(window.recordDelivery(1n, 100_001)).toBe(true);
  });

  it.each(boundaryValues(SEQUENCES_MAX))("recognizes each of %i numbers, also forgotten ones", (count) => {
    const window = new DeliveryWindow();
    const sequences = Array.from({ length: count }, (_, at) => at + 1);
    expect(sequences.filter((sequence) => !window.recordDelivery(1n, sequence))).toEqual([]);
    expect(sequences.filter((sequence) => window.recordDelivery(1n, sequence))).toEqual([]);
    // A number older than the window counts as a repetition.
    expect(window.recordDelivery(1n, 0)).toBe(count <= SEQUENCES_MAX);
    expect(window.recordDelivery(1n, count + 1)).toBe(true);
  });

  it.each(boundaryValues(SENDERS_MAX))("remembers the newest of %i senders", (count) => {
    const window = new DeliveryWindow();
    for (let sender = 0; sender < count; sender += 1) window.recordDelivery(BigInt(sender), 1);
    expect(window.recordDelivery(BigInt(count - 1), 1)).toBe(false);
    expect(window.recordDelivery(0n, 1)).toBe(count > SENDERS_MAX);
  });

  it("forgets the sender that was silent longest when there are too many", () => {
    const window = new DeliveryWindow();
    window.recordDelivery(0n, 1);
    for (let sender = 1n; sender <= 1023n; sender += 1n) window.recordDelivery(sender, 1);
    window.recordDelivery(0n, 2); // sender 0 is no longer the one that was silent longest
    window.recordDelivery(9999n, 1);
    expect(window.recordDelivery(0n, 1)).toBe(false);
    expect(window.recordDelivery(1n, 1)).toBe(true);
  });
});
