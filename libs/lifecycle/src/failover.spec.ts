import { copyUpTo, greeting, IDENTITY, LINEAGE, next, RAFT_NODE, RUN } from "../testing/starting-member";
import { afterSuccession, awaitedFailover } from "./failover";
import type { Ancestor } from "./lineage";

const REPLACED: Ancestor = {
  clusterId: 8n,
  mark: 5,
  fork: { term: 2, index: 10, revision: 6 },
  replacedAt: 5000,
  isFailover: true,
};
const SUCCESSOR = { clusterId: 0x19n, ancestors: [REPLACED] };

describe("the source of a failover", () => {
  const record = { ...RUN, failoverOrder: { clusterId: 0x19n, orderedAt: 4000 } };
  const copyAt = (measuredAt: number) => ({ copy: { ...copyUpTo(10), committedRevision: 6, measuredAt } });

  it("forks at the end of its log", () => {
    expect(next({}, { record }, copyAt(5000))).toEqual({
      kind: "write",
      record: { ...RUN, succession: { lineage: SUCCESSOR, isSource: true } },
    });
  });

  it("drops an order that has waited on a stopped machine", () => {
    expect(next({}, { record }, copyAt(65_000))).toEqual({
      kind: "write",
      record: RUN,
      note: expect.stringContaining("dropped"),
    });
  });

  it("keeps the first cluster among its ancestors", () => {
    const lineage = { ...LINEAGE, ancestors: [4n, 3n, 2n, 1n].map((clusterId) => ({ clusterId })) };
    expect(next({}, { record: { ...record, lineage } }, copyAt(5000))).toMatchObject({
      record: {
        succession: { lineage: { ancestors: [8n, 4n, 3n, 1n].map((clusterId) => ({ clusterId })) } },
      },
    });
  });
});

describe("a member that hears of a failover", () => {
  const stepWith = (index: number, isLearner: boolean, ancestors = [REPLACED]) =>
    next(
      {},
      {},
      {
        greetings: [greeting("m2", { brokerCluster: "c~19", ancestors })],
        copy: { ...copyUpTo(index), isLearner, ledAt: 9000 },
      },
    );

  it.each([9, 10])("keeps the log of a learner that ends at entry %i", (index) => {
    expect(stepWith(index, true)).toMatchObject({
      record: { succession: { lineage: SUCCESSOR, isSource: false } },
    });
  });

  it("retires and reports a log that passes the fork, although it has been served since", () => {
    expect(stepWith(12, true)).toMatchObject({
      record: { retirement: { kept: { fromRevision: 7, toRevision: 8 } } },
    });
  });

  it("retires the log of a voter, and a log that the successor has begun anew", () => {
    for (const step of [stepWith(10, false), stepWith(10, true, [{ clusterId: 7n }, REPLACED])])
      expect(step).toMatchObject({ record: { retirement: { cause: "replaced" } } });
  });

  it("takes no part until it has an entry of the new cluster", () => {
    expect(awaitedFailover(SUCCESSOR, { term: 2, index: 10 })).toEqual({ term: 3, index: 0 });
    expect(awaitedFailover(SUCCESSOR, { term: 3, index: 11 })).toBeUndefined();
  });

  it("runs as a raft-node whose flags have the former id", () => {
    expect(next(RAFT_NODE, { record: afterSuccession(RUN, SUCCESSOR) })).toMatchObject({
      kind: "run",
      lineage: SUCCESSOR,
    });
  });

  it("gives way as a raft-node that still has --force-new-cluster", () => {
    expect(
      next({ ...RAFT_NODE, forceNewCluster: true }, { record: { ...RUN, successor: SUCCESSOR } }),
    ).toMatchObject({ record: { retirement: { cause: "replaced" } } });
  });

  it("isn't forced again by a flag that was left in place", () => {
    const record = afterSuccession(
      { ...RUN, identity: { ...IDENTITY, forced: { clusterId: 8n, token: undefined } } },
      SUCCESSOR,
    );
    expect(next({ forceNewCluster: true }, { record })).toMatchObject({ kind: "run", data: "open" });
  });
});
