import { AnswerBudget, type AnswerClaim } from "./answer-budget";

/** Collects the result of each call of `grow`, in order. */
function growing() {
  const results: string[] = [];
  const grow = (name: string, claim: AnswerClaim, bytes: number): void =>
    claim.grow(bytes, (refusal) => results.push(`${name} ${refusal ?? "ok"}`));
  return { results, grow };
}

describe("AnswerBudget", () => {
  it("gives out memory up to the limit, then lets responses wait in order", () => {
    const budget = new AnswerBudget({ bytesMax: 100 });
    const { results, grow } = growing();
    const [a, b, c] = [budget.open(), budget.open(), budget.open()];
    grow("a", a, 80);
    grow("c", c, 30);
    grow("b", b, 90);
    expect([results, budget.held]).toEqual([["a ok"], 80]);
    a.release();
    expect([results, budget.held]).toEqual([["a ok", "b ok"], 90]);
    b.release();
    expect(results).toEqual(["a ok", "b ok", "c ok"]);
  });

  it("refuses a response above the limit at once", () => {
    const budget = new AnswerBudget({ bytesMax: 100 });
    const { results, grow } = growing();
    const claim = budget.open();
    grow("a", claim, 60);
    grow("a", claim, 41);
    expect(results).toEqual(["a ok", "a answer-too-large"]);
  });

  it("refuses the youngest response if all of them wait for each other", () => {
    const budget = new AnswerBudget({ bytesMax: 100 });
    const { results, grow } = growing();
    const [a, b, c] = [budget.open(), budget.open(), budget.open()];
    grow("a", a, 40);
    grow("b", b, 30);
    grow("c", c, 30);
    grow("b", b, 10);
    grow("c", c, 10);
    expect(results).toHaveLength(3);
    grow("a", a, 20);
    expect(results.slice(3)).toEqual(["c too-many-requests", "a ok", "b ok"]);
    a.release();
    b.release();
    expect(budget.held).toBe(0);
  });

  it("drops a response that is released while it waits", () => {
    const budget = new AnswerBudget({ bytesMax: 100 });
    const { results, grow } = growing();
    const [a, b] = [budget.open(), budget.open()];
    grow("a", a, 100);
    grow("b", b, 50);
    b.release();
    b.release();
    a.release();
    expect([results, budget.held]).toEqual([["a ok"], 0]);
  });

  it("never refuses a whole response, and lets one above the limit wait until it is alone", () => {
    const budget = new AnswerBudget({ bytesMax: 100 });
    const { results, grow } = growing();
    const [a, whole, b] = [budget.open(), budget.open(), budget.open()];
    grow("a", a, 1);
    whole.takeAll(101, () => results.push("whole ok"));
    grow("b", b, 1);
    expect(results).toEqual(["a ok"]);
    a.release();
    expect([results, budget.held]).toEqual([["a ok", "whole ok"], 101]);
    whole.release();
    expect(results).toEqual(["a ok", "whole ok", "b ok"]);
  });
});
