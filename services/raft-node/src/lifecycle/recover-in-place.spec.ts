import { ACTIVE_RECORD, type MemberRecord } from "@quorate/lifecycle";
import type { LogStorage } from "@quorate/storage";
import { applyRecoveryIntent } from "./recover-in-place";

const [FORMER, NEW] = [8n, 0x19n];
const FORK = { term: 2, index: 10, revision: 6 };
const LINEAGE = {
  clusterId: NEW,
  ancestors: [{ clusterId: FORMER, fork: FORK, replacedAt: 5000, isFailover: true, isInPlace: true }],
};

describe("a stored failover order without a revision", () => {
  it.each([
    ["is finished if the log has its entry", NEW, undefined, LINEAGE],
    ["is dropped if the log is unchanged", FORMER, "late", undefined],
  ])("%s", async (_what, clusterId, obstacle, lineage) => {
    const order = { lineage: LINEAGE, isSource: true };
    let record: MemberRecord = { ...ACTIVE_RECORD, recovery: { state: "applying", order, next: "none" } };
    const log = { start: { identity: { clusterId }, hardState: { term: 2 } } } as unknown as LogStorage;
    const outcome = await applyRecoveryIntent(
      log,
      { read: () => record, write: (changed) => Promise.resolve(void (record = changed)) },
      {
        ...{ readIntent: () => undefined, removeIntent: () => undefined, corruption: () => undefined },
        logEnd: () => ({ memberId: 1n, cluster: "c", clusterId, last: FORK, readAt: 5000 }),
        reanchor: () => undefined,
      },
    );
    expect([outcome?.obstacle, record.recovery.state, record.lineage]).toEqual([obstacle, "none", lineage]);
  });
});
