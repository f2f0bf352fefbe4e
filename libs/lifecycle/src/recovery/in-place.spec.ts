import { lossIndexOf } from "@quorate/lineage";
import { FAILED_OVER, REQUEST } from "../../testing/recovered-cluster";
import { CORRUPTION, FORK, LINEAGE, USED_RECORD } from "../../testing/starting-member";
import { RECOVERY_OBSTACLE_TEXTS } from "../advice";
import type { DiskState } from "../inputs";
import { recordAfterRecovery, findIntentObstacle, createSourceIntent, type IntentObstacle } from "./in-place";

describe("the source of a recovery", () => {
  const obstacle = (isFailover: boolean, log: object = {}, directory: Partial<DiskState> = {}) =>
    findIntentObstacle(
      createSourceIntent({ ...REQUEST, isFailover }),
      { record: USED_RECORD, ...directory },
      { memberId: 1n, cluster: "c", clusterId: 8n, last: FORK, readAt: 6000, ...log },
    );

  it("carries its order out, also a second time after a crash", () => {
    expect(obstacle(true)).toBeUndefined();
    expect(
      obstacle(true, { clusterId: 0x19n, last: { term: 3, index: 12 }, readAt: 900_000 }),
    ).toBeUndefined();
  });

  it.each<[string, object, Partial<DiskState>, IntentObstacle]>([
    ["its log has lost entries", { last: { term: 2, index: 9 } }, {}, "log-changed"],
    ["its log has grown", { last: { term: 2, index: 11 } }, {}, "log-changed"],
    ["its data are of another cluster", { clusterId: 6n }, {}, "other-cluster"],
    ["its data are corrupt", {}, { corruption: CORRUPTION }, "corrupt"],
  ])("drops its order if %s", (_, log, directory, expected) => {
    expect(obstacle(false, log, directory)).toBe(expected);
  });

  it("drops a failover that has waited on a stopped machine, but finishes quorate recover", () => {
    expect(obstacle(true, { readAt: 66_000 })).toBe("late");
    expect(RECOVERY_OBSTACLE_TEXTS.late).toContain("more than 60 s ago");
    expect(obstacle(false, { readAt: 66_000 })).toBeUndefined();
  });

  it("keeps the first cluster among its ancestors, and not an abandoned one", () => {
    const lineage = {
      ...LINEAGE,
      ancestors: [...[4n, 3n, 1n].map((clusterId) => ({ ...FAILED_OVER, clusterId })), { clusterId: 2n }],
    };
    expect(
      createSourceIntent({ ...REQUEST, source: lineage, isFailover: true }).lineage.ancestors,
    ).toMatchObject([8n, 4n, 3n, 1n].map((clusterId) => ({ clusterId })));
  });
});

describe("a member after a recovery in place", () => {
  it("is no longer on its way back from a cancelled recovery", () => {
    const cancellation = { state: "cancelled", recovery: { clusterId: 8n, orderedAt: 1000 } } as const;
    const record = recordAfterRecovery(
      { ...USED_RECORD, cancellation },
      createSourceIntent({ ...REQUEST, isFailover: false }),
    );
    expect(record.cancellation).toEqual({ state: "none" });
  });
});

it("a recovery in place ends the leases up to the fork", () => {
  expect(lossIndexOf(createSourceIntent({ ...REQUEST, isFailover: false }).lineage)).toBe(FORK.index);
});
