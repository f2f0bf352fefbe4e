import { NO_PRESSURE } from "@quorate/memory";
import * as fc from "fast-check";
import type { FlowKey } from "@quorate/protocol";
import { ResponseBudget, type MemoryReservation } from "./response-budget";

const ONE: FlowKey = ["one", ""];
const OTHER: FlowKey = ["other", ""];

/** Collects the result of each call of `grow`, in order. */
function growing() {
  const results: string[] = [];
  const grow = (name: string, claim: MemoryReservation, bytes: number, isLast = false): void =>
    claim.grow(bytes, (refusal) => results.push(`${name} ${refusal ?? "ok"}`), isLast);
  return { results, grow };
}

describe("ResponseBudget", () => {
  it("gives out memory up to the limit, then lets responses wait in order", () => {
    const budget = new ResponseBudget({ bytesMax: 100 });
    const { results, grow } = growing();
    const [a, b, c] = [budget.open(ONE), budget.open(ONE), budget.open(ONE)];
    grow("a", a, 80);
    grow("b", b, 90);
    grow("c", c, 30);
    expect([results, budget.usedBytes]).toEqual([["a ok"], 80]);
    a.release();
    expect([results, budget.usedBytes]).toEqual([["a ok", "b ok"], 90]);
    b.release();
    expect(results).toEqual(["a ok", "b ok", "c ok"]);
  });

  it("refuses a response above the limit at once", () => {
    const budget = new ResponseBudget({ bytesMax: 100 });
    const { results, grow } = growing();
    const claim = budget.open(ONE);
    grow("a", claim, 60);
    grow("a", claim, 41);
    expect(results).toEqual(["a ok", "a answer-too-large"]);
  });

  it("takes the memory of the youngest response if all of them wait for each other", () => {
    const budget = new ResponseBudget({ bytesMax: 100, behindFraction: 1 });
    const { results, grow } = growing();
    const [a, b, c] = [budget.open(ONE), budget.open(ONE), budget.open(ONE)];
    grow("a", a, 40);
    grow("b", b, 30);
    grow("c", c, 30);
    grow("b", b, 10);
    grow("c", c, 10);
    expect(results).toHaveLength(3);
    grow("a", a, 20);
    expect(results.slice(3)).toEqual(["c gave-way", "a ok", "b ok"]);
    a.release();
    b.release();
    expect(budget.usedBytes).toBe(0);
  });

  it("lets responses behind the first one hold a quarter, so that little work can be lost", () => {
    const budget = new ResponseBudget({ bytesMax: 100 });
    const { results, grow } = growing();
    const [a, b] = [budget.open(ONE), budget.open(ONE)];
    grow("a", a, 10);
    grow("b", b, 20);
    grow("b", b, 20);
    grow("a", a, 40);
    expect(results).toEqual(["a ok", "b ok", "a ok"]);
    grow("a", a, 5, true);
    expect([results.slice(3), budget.usedBytes]).toEqual([["a ok", "b ok"], 95]);
  });

  it("serves another client before the many responses of one, and a short response at once", () => {
    const budget = new ResponseBudget({ bytesMax: 100 });
    const { results, grow } = growing();
    const many = Array.from({ length: 100 }, () => budget.open(ONE));
    for (const claim of many) grow("one", claim, 100, true);
    grow("other", budget.open(OTHER), 100, true);
    grow("short", budget.open(ONE), 3, true);
    expect(results).toEqual(["one ok", "short ok"]);
    // The turn of the second began before the other client came. The third is even with it, and came earlier.
    for (const claim of many.slice(0, 3)) claim.release();
    expect(results.slice(2)).toEqual(["one ok", "one ok", "other ok"]);
  });

  it("completes all responses within the limit, whatever their sizes and order", async () => {
    const sizes = fc.array(fc.array(fc.integer({ min: 1, max: 25 }), { minLength: 1, maxLength: 4 }), {
      maxLength: 8,
    });
    await fc.assert(
      fc.property(
        sizes,
        fc.iterator(fc.nat(), { minLength: Infinity }),
        fc.boolean(),
        (responses, picks, isShort) => {
          const budget = new ResponseBudget({ bytesMax: 100 }, { ...NO_PRESSURE, isUnderPressure: isShort });
          const ready: (() => void)[] = [];
          let sent = 0;
          const read = (parts: readonly number[], claim: MemoryReservation, at: number): void => {
            const isLast = at === parts.length - 1;
            const next = (refusal: string | undefined) => (): void => {
              if (refusal !== undefined) return read(parts, budget.open(OTHER), 0);
              if (!isLast) return read(parts, claim, at + 1);
              sent += 1;
              claim.release();
            };
            claim.grow(parts[at]!, (refusal) => ready.push(next(refusal)), isLast);
          };
          for (const parts of responses) read(parts, budget.open(ONE), 0);
          for (let steps = 0; ready.length > 0 && steps < 1000; steps += 1) {
            expect(budget.usedBytes).toBeLessThanOrEqual(112);
            ready.splice((picks.next().value as number) % ready.length, 1)[0]!();
          }
          expect([sent, budget.usedBytes, budget.hasWaiting]).toEqual([responses.length, 0, false]);
        },
      ),
      { numRuns: 300 },
    );
  });

  it("drops a response that is released while it waits", () => {
    const budget = new ResponseBudget({ bytesMax: 100 });
    const { results, grow } = growing();
    const [a, b] = [budget.open(ONE), budget.open(ONE)];
    grow("a", a, 100);
    grow("b", b, 50);
    b.release();
    b.release();
    a.release();
    expect([results, budget.usedBytes]).toEqual([["a ok"], 0]);
  });

  it("never refuses a whole response, and lets one above the limit wait until it is alone", () => {
    const budget = new ResponseBudget({ bytesMax: 100 });
    const { results, grow } = growing();
    const [a, whole, b] = [budget.open(ONE), budget.open(ONE), budget.open(ONE)];
    grow("a", a, 4);
    whole.takeAll(101, () => results.push("whole ok"));
    grow("b", b, 4);
    expect(results).toEqual(["a ok"]);
    a.release();
    expect([results, budget.usedBytes]).toEqual([["a ok", "whole ok"], 101]);
    whole.release();
    expect(results).toEqual(["a ok", "whole ok", "b ok"]);
  });
});
