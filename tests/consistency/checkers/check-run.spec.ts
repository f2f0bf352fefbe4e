import { checkRun } from "./check-run";
import type { Change, Operation } from "./history";
import { SEARCH_LIMITS } from "./linearizability/check-linearizable";
import { get, log, put, unknown, version } from "./operation-builders";
import { EMPTY_RUN } from "./recorded-run";

function linearizability(operations: Operation[], ...logs: Change[][]): string | undefined {
  const verdicts = checkRun({ ...EMPTY_RUN, operations, logs }, { ...SEARCH_LIMITS, stepsMax: 100 });
  return verdicts.find(({ checker }) => checker === "linearizability")?.kind;
}

describe("checkRun", () => {
  const lost = unknown(3, 0, { kind: "put", key: "a", value: "lost" });

  it("finds an order quickly among many writes that were lost", () => {
    const operations = [
      ...Array.from({ length: 200 }, (_, at) =>
        unknown(
          3,
          0,
          at % 2 === 0 ? { kind: "put", key: "a", value: `lost ${at}` } : { kind: "delete", key: "a" },
        ),
      ),
      put(1, [1, 5], "a", "1", 3),
      put(2, [2, 5], "a", "2", 2),
      get(1, [6, 7], "a", version("a", "1", 3), 3),
    ];
    expect(linearizability(operations)).toBe("not checked");
    expect(linearizability(operations, log("a=2", "a=1"))).toBe("kept");
  });

  it("judges linearizability alike if the log is wrong", () => {
    expect(linearizability([lost, get(1, [6, 7], "a", version("a", "lost", 2), 2)], log())).toBe("kept");
    const stale = [lost, put(1, [1, 2], "a", "1", 2), get(1, [6, 7], "a", undefined, 1)];
    expect(linearizability(stale, log())).toBe("broken");
  });
});
