import {
  copyUpTo,
  greeting,
  IDENTITY,
  LINEAGE,
  next,
  RAFT_NODE,
  RUN,
  FLAGS,
} from "../testing/starting-member";
import { afterSuccession, awaitedFailover } from "./failover";
import type { Ancestor } from "./lineage";
import { review } from "./review";

const REPLACED: Ancestor = {
  clusterId: 8n,
  mark: 5,
  fork: { term: 2, index: 10, revision: 6 },
  replacedAt: 5000,
  isFailover: true,
};
const SUCCESSOR = { clusterId: 0x19n, ancestors: [REPLACED] };

describe("the source of a failover", () => {
  const record = {
    ...RUN,
    failoverOrder: { clusterId: 0x19n, orderedAt: 4000, held: { term: 2, index: 9, revision: 6 } },
  };
  const logAt = (readAt: number, index = 10) => ({
    log: { clusterId: 8n, last: { term: 2, index }, readAt },
  });

  it("forks at the end of its log", () => {
    expect(next({}, { record }, logAt(5000))).toEqual({
      kind: "write",
      record: { ...RUN, succession: { lineage: SUCCESSOR, isSource: true } },
    });
  });

  it.each([
    ["it has waited on a stopped machine", logAt(65_000)],
    ["the log has lost entries since", logAt(5000, 8)],
  ])("drops its order if %s", (_, heard) => {
    expect(next({}, { record }, heard)).toEqual({
      kind: "write",
      record: RUN,
      note: expect.stringContaining("dropped"),
    });
  });

  it("runs although the former voters, whom its state still lists, answer from the former cluster", () => {
    const own = { ...SUCCESSOR, revision: 6, lastIndex: 12, appliedIndex: 10, hasLeader: false };
    const founders = [2n, 3n, 4n].map((id) => ({
      id,
      name: `m${id}`,
      answer: { kind: "begun", agreement: undefined, copy: { ...own, ...LINEAGE } } as const,
    }));
    const facts = { flags: FLAGS, record: RUN, cluster: "c", memberId: 1n, members: [], metMs: 0 };
    expect(review({ ...facts, lineage: SUCCESSOR, own, heard: { founders } }).step).toBeUndefined();
  });

  it("keeps the first cluster among its ancestors, and not an abandoned one", () => {
    const lineage = {
      ...LINEAGE,
      ancestors: [...[4n, 3n, 1n].map((clusterId) => ({ ...REPLACED, clusterId })), { clusterId: 2n }],
    };
    expect(next({}, { record: { ...record, lineage } }, logAt(5000))).toMatchObject({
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
