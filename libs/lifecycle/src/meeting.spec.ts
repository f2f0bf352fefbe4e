import {
  copyUpTo,
  FLAGS,
  FORK,
  greeting,
  IDENTITY,
  next,
  REPLACED_AT,
  RUN,
} from "../testing/starting-member";
import type { Claim, MeasuredCopy, Notice } from "./facts";
import {
  KEEP_GRACE_MS,
  orderedAt,
  supersedes,
  withLossConfirmed,
  type Ancestor,
  type Lineage,
} from "./lineage";
import type { MemberRecord } from "./record";
import { review, watchedUrls } from "./review";
import type { RunningFacts } from "./running-facts";

const OLD: Lineage = { clusterId: 8n, mark: 5, ancestors: [] };
const REPLACED: Ancestor = {
  ...{ clusterId: 8n, mark: 5, fork: FORK, replacedAt: REPLACED_AT },
  ...{ isInPlace: true, nextRevision: 1000 },
};
const NEW: Lineage = { clusterId: 9n, ancestors: [REPLACED] };
const ORDER = { clusterId: 9n, orderedAt: REPLACED_AT };
const OUTLIVING = { ...OLD, outlived: [ORDER] };
const HELD = { clusterId: 8n, rival: { ...ORDER, nextRevision: 1000 }, isHeld: true };
const greetingOf = ({ ancestors }: Lineage) => greeting("m2", { brokerCluster: "c~9", ancestors });
const claim = (kind: Claim["kind"]): Claim =>
  kind === "used"
    ? { kind, from: 9n, about: 8n, orderedAt: 0 }
    : { kind, from: 8n, about: 9n, orderedAt: REPLACED_AT };

describe("a starting member of a predecessor", () => {
  const late = { ...copyUpTo(12), wroteAt: REPLACED_AT + 1 };
  const met = (copy: MeasuredCopy, record: Partial<MemberRecord> = {}, successor = NEW) =>
    next({}, { record: { ...RUN, ...record } }, { greetings: [greetingOf(successor)], copy });

  it.each([9, 10])("follows with its data if its log ends at %i, within the successor's", (index) => {
    expect(met(copyUpTo(index))).toHaveProperty("record.succession", {
      lineage: NEW,
      isSource: false,
      formerPeers: ["http://m2"],
      mayBeUnlisted: true,
    });
  });

  it("quarantines the writes up to the order, and names them", () => {
    expect(met({ ...late, wroteAt: REPLACED_AT })).toHaveProperty("record.retirement.kept", {
      fromRevision: 7,
      toRevision: 8,
    });
  });

  it("outlives the successor with a later write, and then runs", () => {
    expect(met(late)).toEqual({ kind: "write", record: { ...RUN, lineage: OUTLIVING } });
    expect(met(late, { lineage: OUTLIVING }).kind).toBe("run");
  });

  it("is held if the successor has begun with entries that it lacks", () => {
    expect(met({ ...late, lacksFork: true })).toHaveProperty("record.split", HELD);
    expect(met(late, { split: HELD }).kind).toBe("run");
  });

  it("gives up the writes that --keep has confirmed, and stays held for later ones", () => {
    const kept = withLossConfirmed(NEW, REPLACED, 9000);
    const until = 9000 + KEEP_GRACE_MS;
    const after = (wroteAt: number, split = HELD) => met({ ...late, wroteAt }, { split }, kept);
    expect(after(until)).toHaveProperty("record.retirement.cause", "replaced");
    const split = { ...HELD, rival: { ...HELD.rival, orderedAt: until } };
    expect(after(until + 1)).toHaveProperty("record.split", split);
    expect(after(until + 1, split).kind).toBe("run");
  });
});

describe("a starting member of a successor that is outlived", () => {
  const identity = { ...IDENTITY, clusterId: 9n };
  const record = { ...RUN, identity, lineage: NEW, outlivedBy: ["http://m3"] };
  const started = (isUnused: boolean) => next({}, { record }, { copy: { ...copyUpTo(12), isUnused } });

  it("goes back if its data show no write", () => {
    expect(started(true)).toMatchObject({
      record: { retirement: { cause: "replaced" }, rejoin: ["http://m3"], cancelled: ORDER },
    });
  });

  it("stays if a write has come before it stopped", () => {
    expect(started(false)).toEqual({
      kind: "write",
      record: { ...RUN, identity, lineage: NEW, isUsed: true },
    });
  });
});

describe("a member of a cancelled recovery, which a leader would admit", () => {
  const record = {
    ...{ ...RUN, identity: { ...IDENTITY, clusterId: 9n }, lineage: NEW, cancelled: ORDER },
    ...({ retirement: { cause: "replaced", clusterId: 9n }, rejoin: ["http://m2"] } as const),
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
    const heard = { notices, trial: { kind: "granted", clusterId: 8n }, copy: copyUpTo(12) } as const;
    const network = { cluster: "c", brokerCluster: "c", ancestors: [], peers: [] };
    expect(
      next({}, { record: { ...record, lineage: { ...NEW, ancestors } } }, heard, { network }),
    ).toMatchObject(
      isReported
        ? { record: { retirement: { kept: { toRevision: copyUpTo(12).revision } } } }
        : { kind: "set-aside" },
    );
  });
});

function reviewed(lineage: Lineage, more: Partial<RunningFacts>, hasLeader = true) {
  const { clusterId } = lineage;
  return review({
    flags: { ...FLAGS, brokersOf: (cluster, id) => (id === 8n ? cluster : `${cluster}~${id}`) },
    own: { clusterId, revision: 5, lastIndex: 9, appliedIndex: 9, hasLeader },
    ...{ record: RUN, cluster: "c", lineage, memberId: 1n, members: [], heard: {}, metMs: 0 },
    writes: { after: 0, isUnused: false, lacks: () => false },
    ...more,
  });
}

describe("a running member of a predecessor", () => {
  const heard = { greetings: [greetingOf(NEW)] };
  const writes = { after: REPLACED_AT + 1, isUnused: false, lacks: () => false };

  it("restarts to read its log, and lets that start find the successor", () => {
    expect(reviewed(OLD, { heard }).step).toEqual({ kind: "restart", changes: {} });
    expect(reviewed(OLD, { heard, record: { hasBegun: true } }).step).toEqual({
      kind: "restart",
      changes: { formerPeers: ["http://m2"] },
    });
  });

  it("goes on without a restart if it has certainly written since the order", () => {
    expect(reviewed(OLD, { heard, writes }).step).toEqual({
      kind: "change",
      changes: { lineage: OUTLIVING },
    });
  });

  it.each([
    [true, "outlived", "cancelling"],
    [false, "leaderless", "held"],
  ] as const)("tells the successor whether it has a leader: %p", (hasLeader, kind, split) => {
    expect(reviewed(OUTLIVING, { heard }, hasLeader)).toMatchObject({
      claim: claim(kind),
      claimTo: ["http://m2"],
      otherCluster: { split },
    });
  });

  it("stops serving once the successor is in use, and no longer ranks above it", () => {
    expect(reviewed(OUTLIVING, { heard: { ...heard, claims: [claim("used")] } }).step).toEqual({
      kind: "restart",
      changes: { split: HELD, lineage: OLD },
    });
  });

  it("stops with a fellow that is held, and stays so while the successor is silent", () => {
    const notices: Notice[] = [{ sender: 2n, name: "m2", term: 1, leader: 1n, claim: claim("held") }];
    expect(reviewed(OLD, { heard: { notices } }).step).toHaveProperty("changes.split.isHeld", true);
    expect(reviewed(OLD, { record: { ...RUN, split: HELD } })).toMatchObject({
      otherCluster: { split: "held" },
      claim: claim("held"),
    });
  });

  it("notes where the rival's revisions begin, which the claim of a fellow doesn't say", () => {
    const record = { ...RUN, split: { ...HELD, rival: ORDER } };
    expect(reviewed(OLD, { heard, record }).step).toHaveProperty("changes.split", HELD);
  });

  it("is held by a successor of an earlier build if it has a leader", () => {
    const greetings = [greetingOf({ ...NEW, ancestors: [{ clusterId: 8n, mark: 5 }] })];
    expect(reviewed(OLD, { heard: { greetings } }).step).toHaveProperty("changes.split.isHeld", true);
    expect(reviewed(OLD, { heard: { greetings } }, false).step).toEqual({ kind: "restart", changes: {} });
  });
});

describe("a running member of a successor", () => {
  const unused = { writes: { after: 0, isUnused: true, lacks: () => false } };
  const hearing = (kind: Claim["kind"]) => ({ greetings: [greeting("m3")], claims: [claim(kind)] });
  const split = { clusterId: 9n, rival: { clusterId: 8n, orderedAt: 0 }, isHeld: false };

  it("stops to go back if it is unused", () => {
    expect(reviewed(NEW, { ...unused, heard: hearing("outlived") }).step).toEqual({
      kind: "restart",
      changes: { outlivedBy: ["http://m3"] },
    });
  });

  it.each(["leaderless", "held"] as const)("doesn't go back to a predecessor that is %s", (kind) => {
    expect(reviewed(NEW, { ...unused, heard: hearing(kind) }).step).toEqual({
      kind: "change",
      changes: { split },
    });
  });

  it("tells only its fellows that it stays, if it is unused and the other side is held", () => {
    const heard = hearing("held");
    expect(reviewed(NEW, { ...unused, heard })).toMatchObject({ claim: claim("used"), claimTo: [] });
    // On shared brokers the other side would read the notice too.
    const flags = { ...FLAGS, hasOwnBroker: false };
    expect(reviewed(NEW, { ...unused, heard, flags })).not.toHaveProperty("claim");
  });

  it.each([
    ["a third cluster", { url: "http://m9", isUnrelated: true }, { url: "http://m9" }],
    ["the held side", { url: "http://m3", isUnrelated: true }, { split: "serving", mayBeIdle: true }],
    ["an earlier predecessor", { url: "http://m9" }, { split: "serving", mayBeIdle: true }],
  ])("reports only an unrelated cluster before the split brain, if a fellow meets %s", (_, met, reported) => {
    const rival = { ...met, isSuccessor: false };
    const notices: Notice[] = [{ sender: 2n, name: "m2", term: 1, leader: 1n, lineage: NEW, rival }];
    expect(reviewed(NEW, { heard: { ...hearing("held"), notices } })).toMatchObject({
      otherCluster: reported,
      claim: claim("used"),
    });
  });

  it("serves on and says so if it or a fellow has a write", () => {
    const notices: Notice[] = [{ sender: 2n, name: "m2", term: 1, leader: 1n, lineage: NEW }];
    for (const facts of [
      { heard: hearing("outlived") },
      { ...unused, heard: { ...hearing("outlived"), notices } },
    ])
      expect(reviewed(NEW, facts)).toMatchObject({
        claim: claim("used"),
        claimTo: ["http://m3"],
        otherCluster: { split: "serving", mayBeIdle: true },
      });
  });

  it("looks for the predecessor at addresses that it no longer lists", () => {
    const identity = { ...IDENTITY, clusterId: 9n, peers: [] };
    const record = { ...RUN, identity, predecessorPeers: ["http://m3"] };
    expect(watchedUrls({ record, members: [] })).toEqual([]);
    expect(watchedUrls({ record: { ...record, split }, members: [] })).toEqual(["http://m3"]);
  });

  it("ends the split brain when the claim is about an earlier order", () => {
    const kept = withLossConfirmed(NEW, REPLACED, 9000);
    expect(reviewed(kept, { record: { ...RUN, split }, heard: hearing("held") }).step).toEqual({
      kind: "change",
      changes: { split: undefined },
    });
  });
});

it("--keep ranks a successor above a predecessor that has outlived it, even by a slow clock", () => {
  expect(supersedes(OUTLIVING, NEW)).toBe(true);
  const kept = withLossConfirmed(NEW, REPLACED, -1e6);
  expect(orderedAt(kept)).toBe(REPLACED_AT + 1);
  expect([supersedes(kept, OUTLIVING), supersedes(OUTLIVING, kept)]).toEqual([true, false]);
});
