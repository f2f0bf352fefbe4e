import {
  copyUpTo,
  FENCE,
  FORK,
  LEADER,
  greeting,
  IDENTITY,
  LINEAGE,
  next,
  RAFT_NODE,
  RUN,
  FLAGS,
} from "../testing/starting-member";
import { awaitedRecovery, lossIndexOf, type Ancestor } from "./lineage";
import { review } from "./review";
import { afterSuccession, obstacleTo, successionOf } from "./succession";

const REPLACED: Ancestor = {
  clusterId: 8n,
  mark: 5,
  fork: { term: 2, index: 10, revision: 6 },
  replacedAt: 5000,
  isFailover: true,
};
const SUCCESSOR = { clusterId: 0x19n, ancestors: [REPLACED] };

const FOLLOWING = { lineage: SUCCESSOR, isSource: false };

describe("the source of a recovery", () => {
  const request = { clusterId: 0x19n, source: LINEAGE, fork: FORK, others: [], at: 5000, revision: 1000 };
  const obstacle = (isFailover: boolean, log: object = {}, folder: object = {}) =>
    obstacleTo(
      successionOf({ ...request, isFailover }),
      { record: RUN, ...folder },
      { memberId: 1n, cluster: "c", clusterId: 8n, last: FORK, readAt: 6000, ...log },
    );

  it("carries its order out, also a second time after a crash", () => {
    expect(obstacle(true)).toBeUndefined();
    expect(
      obstacle(true, { clusterId: 0x19n, last: { term: 3, index: 12 }, readAt: 900_000 }),
    ).toBeUndefined();
  });

  it.each([
    ["its log has lost entries", { last: { term: 2, index: 9 } }, {}],
    ["its log has grown", { last: { term: 2, index: 11 } }, {}],
    ["its data are of another cluster", { clusterId: 6n }, {}],
    ["its data are damaged", {}, { fence: FENCE }],
  ])("drops its order if %s", (_, log, folder) => {
    expect(obstacle(false, log, folder)).toEqual(expect.any(String));
  });

  it("drops a failover that has waited on a stopped machine, but finishes quorate recover", () => {
    expect(obstacle(true, { readAt: 66_000 })).toContain("more than 60 s ago");
    expect(obstacle(false, { readAt: 66_000 })).toBeUndefined();
  });

  it("finishes the order that an earlier build has stored", () => {
    const failoverOrder = { clusterId: 0x19n, orderedAt: 5000, held: FORK };
    expect(next({}, { record: { ...RUN, failoverOrder } })).toMatchObject({
      record: { failoverOrder: undefined, succession: { lineage: SUCCESSOR, isSource: true } },
    });
  });

  it("ends the leases up to the fork, unless an earlier build has done the recovery", () => {
    expect(lossIndexOf(successionOf({ ...request, isFailover: false }).lineage)).toBe(10);
    expect(lossIndexOf(SUCCESSOR)).toBe(0);
    expect(lossIndexOf({ ...SUCCESSOR, restoredIndex: 40 })).toBe(40);
  });

  it("runs although the former voters, whom its state still lists, answer from the former cluster", () => {
    const own = { ...SUCCESSOR, revision: 6, lastIndex: 12, appliedIndex: 10, hasLeader: false };
    const founders = [2n, 3n, 4n].map((id) => ({
      id,
      name: `m${id}`,
      answer: { kind: "begun", agreement: undefined, copy: { ...own, ...LINEAGE } } as const,
    }));
    const writes = { after: 0, isUnused: true, lacks: () => false };
    const facts = { flags: FLAGS, record: RUN, cluster: "c", memberId: 1n, members: [], metMs: 0 };
    expect(review({ ...facts, lineage: SUCCESSOR, own, writes, heard: { founders } }).step).toBeUndefined();
  });

  it("keeps the first cluster among its ancestors, and not an abandoned one", () => {
    const lineage = {
      ...LINEAGE,
      ancestors: [...[4n, 3n, 1n].map((clusterId) => ({ ...REPLACED, clusterId })), { clusterId: 2n }],
    };
    expect(successionOf({ ...request, source: lineage, isFailover: true }).lineage.ancestors).toMatchObject(
      [8n, 4n, 3n, 1n].map((clusterId) => ({ clusterId })),
    );
  });
});

describe("a member that hears of a failover", () => {
  const stepWith = (index: number, isLearner: boolean, ancestors = [REPLACED]) =>
    next(
      {},
      {},
      {
        greetings: [greeting("m2", { brokerCluster: "c~19", ancestors })],
        copy: { ...copyUpTo(index), isLearner, wroteAt: 4000 },
      },
    );

  it.each([9, 10])("keeps the log of a learner that ends at entry %i", (index) => {
    expect(stepWith(index, true)).toMatchObject({
      record: { succession: { lineage: SUCCESSOR, isSource: false } },
    });
  });

  it("retires and reports a log that passes the fork", () => {
    expect(stepWith(12, true)).toMatchObject({
      record: { retirement: { kept: { fromRevision: 7, toRevision: 8 } } },
    });
  });

  it("retires a log that the successor has begun anew", () => {
    expect(stepWith(10, true, [{ clusterId: 7n }, REPLACED])).toMatchObject({
      record: { retirement: { cause: "replaced" } },
    });
  });

  it("keeps the log of a voter, which then asks for its place, and joins anew if it was removed", () => {
    expect(stepWith(10, false)).toMatchObject({ record: { succession: { mayBeUnlisted: true } } });
    const record = afterSuccession(RUN, { ...FOLLOWING, mayBeUnlisted: true });
    const after = (verdict: object) =>
      next(
        {},
        { record },
        { notices: [{ ...LEADER, lineage: SUCCESSOR }], verdict: { ...verdict, askedId: 1n } },
      );
    expect(after({ kind: "wait", why: "" })).toMatchObject({ kind: "wait" });
    expect(after({ kind: "granted" })).toEqual({
      kind: "write",
      record: { ...record, mayBeUnlisted: undefined },
    });
    expect(after({ kind: "expired" })).toMatchObject({ record: { retirement: { cause: "replaced" } } });
  });

  it("takes no part until it has an entry of the new cluster", () => {
    expect(awaitedRecovery(SUCCESSOR, { term: 2, index: 10 })).toEqual({ term: 3, index: 0 });
    expect(awaitedRecovery(SUCCESSOR, { term: 3, index: 11 })).toBeUndefined();
  });

  it("runs as a raft-node whose flags have the former id", () => {
    expect(next(RAFT_NODE, { record: afterSuccession(RUN, FOLLOWING) })).toMatchObject({
      kind: "run",
      lineage: SUCCESSOR,
    });
  });

  it("warns as a raft-node that has given way, and still has --force-new-cluster", () => {
    expect(
      next({ ...RAFT_NODE, forceNewCluster: true }, { record: afterSuccession(RUN, FOLLOWING) }),
    ).toMatchObject({ data: "open", warnings: [expect.stringMatching(/no effect.*Remove it/)] });
  });

  it("gives way as a raft-node that still has --force-new-cluster", () => {
    expect(
      next({ ...RAFT_NODE, forceNewCluster: true }, { record: { ...RUN, successor: SUCCESSOR } }),
    ).toMatchObject({ record: { succession: FOLLOWING } });
  });

  it("isn't forced again by a flag that was left in place", () => {
    const record = afterSuccession(
      { ...RUN, identity: { ...IDENTITY, forced: { clusterId: 8n, token: undefined } } },
      FOLLOWING,
    );
    expect(next({ forceNewCluster: true }, { record })).toMatchObject({ kind: "run", data: "open" });
  });
});
