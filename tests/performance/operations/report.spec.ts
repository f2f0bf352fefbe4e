import type { Outcome } from "./measure-row";
import { resultLine, summary, type RowResult } from "./report";

describe("the report of the operations benchmark", () => {
  const took = (name: string, ...times: number[]): Outcome => ({
    name,
    rounds: times.map((ms) => ({ ms, cpuMs: 2 * ms })),
  });
  const ahead: RowResult = {
    name: "ahead",
    isBasic: true,
    outcomes: [took("quorate", 10, 20, 90), took("etcd", 80, 160, 90)],
  };
  const behind: RowResult = {
    name: "behind",
    isBasic: false,
    outcomes: [took("quorate", 40), took("etcd", 20)],
  };
  const failed: RowResult = {
    name: "failed",
    isBasic: true,
    outcomes: [{ ...took("quorate", 1), failure: "no end" }, took("etcd", 20, 20)],
  };
  const words = (text: string): string => text.trim().replaceAll(/ +/g, " ");

  it("begins a line with the median of the rounds' speed ratios", () => {
    expect(words(resultLine(ahead))).toBe("8.00 ahead quorate 20 ms (CPU 40) | etcd 90 ms (CPU 180)");
  });

  it("gives no ratio to a row that has failed in a later round", () => {
    expect(words(resultLine(failed))).toBe("- failed quorate FAILED: no end | etcd 20 ms (CPU 40)");
  });

  it("gives geometric means, counts the failed rows, and lists the worst first", () => {
    expect(summary([ahead, failed, behind], 1, "etcd").split("\n").map(words)).toEqual([
      "Compared with etcd",
      "basic rows: geometric mean 8.00, ahead in 1 of 1, without 1 that failed",
      "all rows: geometric mean 2.00, ahead in 1 of 2, without 1 that failed",
      "ratio worst rows",
      "----- ----------",
      "0.50 behind",
      "8.00 ahead",
    ]);
  });
});
