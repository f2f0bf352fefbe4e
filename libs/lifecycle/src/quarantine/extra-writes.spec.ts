import { NEW, OLD, SUCCESSOR_RECOVERY_ID, REPLACED } from "../../testing/recovered-cluster";
import { dataUpTo, FORK, IDENTITY, next, RUN } from "../../testing/starting-member";
import type { MemberRecord } from "../record";

describe("a member of a cancelled recovery, which a leader would admit", () => {
  const record: MemberRecord = {
    ...{ ...RUN, identity: { ...IDENTITY, clusterId: 9n }, addresses: { rejoin: ["http://m2"] } },
    retirement: { state: "replaced", clusterId: 9n },
    cancellation: { state: "cancelled", recovery: SUCCESSOR_RECOVERY_ID },
  };
  const recoveredAt = (index: number) => ({
    clusterId: 11n,
    ancestors: [{ ...REPLACED, fork: { ...FORK, index } }],
  });

  it.each([
    ["the former cluster", OLD, false, [REPLACED]],
    ["the former cluster, after a repeated failover", OLD, false, [{ ...REPLACED, clusterId: 7n }, REPLACED]],
    ["another recovery from the same entry", recoveredAt(FORK.index), false, [REPLACED]],
    ["a recovery from an earlier entry", recoveredAt(FORK.index - 1), true, [REPLACED]],
    ["a restored cluster", { ...OLD, mark: 6 }, true, [REPLACED]],
  ])("to %s, reports quarantined writes only if that may lack some", (_, lineage, isReported, ancestors) => {
    const notices = [{ sender: 2n, name: "m2", term: 3, leader: 2n, lineage }];
    const heard = { notices, dryRun: { kind: "granted", clusterId: 8n }, ownData: dataUpTo(12) } as const;
    const network = { cluster: "c", brokerCluster: "c", ancestors: [], peers: [] };
    expect(
      next({}, { record: { ...record, lineage: { ...NEW, ancestors } } }, heard, { network }),
    ).toMatchObject(
      isReported
        ? { record: { retirement: { extraWrites: { toRevision: dataUpTo(12).revision } } } }
        : { kind: "quarantine" },
    );
  });
});
