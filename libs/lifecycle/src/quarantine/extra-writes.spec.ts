import {
  NEW_LINEAGE,
  OLD_LINEAGE,
  SUCCESSOR_RECOVERY_ID,
  REPLACED_ANCESTOR,
} from "../../testing/recovered-cluster";
import { dataUpTo, FORK, IDENTITY, decideNext, USED_RECORD } from "../../testing/starting-member";
import type { MemberRecord } from "../record";

describe("a member of a cancelled recovery, which a leader would admit", () => {
  const record: MemberRecord = {
    ...{ ...USED_RECORD, identity: { ...IDENTITY, clusterId: 9n }, addresses: { rejoin: ["http://m2"] } },
    retirement: { state: "replaced", clusterId: 9n },
    cancellation: { state: "cancelled", recovery: SUCCESSOR_RECOVERY_ID },
  };
  const recoveredAt = (index: number) => ({
    clusterId: 11n,
    ancestors: [{ ...REPLACED_ANCESTOR, fork: { ...FORK, index } }],
  });

  it.each([
    ["the former cluster", OLD_LINEAGE, false, [REPLACED_ANCESTOR]],
    [
      "the former cluster, after a repeated failover",
      OLD_LINEAGE,
      false,
      [{ ...REPLACED_ANCESTOR, clusterId: 7n }, REPLACED_ANCESTOR],
    ],
    ["another recovery from the same entry", recoveredAt(FORK.index), false, [REPLACED_ANCESTOR]],
    ["a recovery from an earlier entry", recoveredAt(FORK.index - 1), true, [REPLACED_ANCESTOR]],
    ["a restored cluster", { ...OLD_LINEAGE, mark: 6 }, true, [REPLACED_ANCESTOR]],
  ])("to %s, reports quarantined writes only if that may lack some", (_, lineage, isReported, ancestors) => {
    const notices = [{ sender: 2n, name: "m2", term: 3, leader: 2n, lineage }];
    const heard = { notices, dryRun: { kind: "granted", clusterId: 8n }, ownData: dataUpTo(12) } as const;
    const network = { cluster: "c", brokerCluster: "c", ancestors: [], peers: [] };
    expect(
      decideNext({}, { record: { ...record, lineage: { ...NEW_LINEAGE, ancestors } } }, heard, { network }),
    ).toMatchObject(
      isReported
        ? { record: { retirement: { extraWrites: { toRevision: dataUpTo(12).revision } } } }
        : { kind: "quarantine" },
    );
  });
});
