import {
  advised,
  AGREEMENT,
  STORES_NEW_ID,
  EMPTY,
  emptyWith,
  IDENTITY,
  joinsAs,
  next,
  NODE_WITHOUT_IDS,
  RAFT_NODE,
  says,
  UNUSED,
} from "../../testing/starting-member";
import type { Flags } from "../facts";

describe("a first start", () => {
  it.each<[string, Partial<Flags>, boolean]>([
    ["a founder", {}, true],
    ["an added raft-node", { ...RAFT_NODE, whenEmpty: "added" }, true],
    ["an added member", { whenEmpty: "added" }, false],
    ["a member with --join", { mustJoin: true }, false],
  ])("refuses --force-new-cluster for %s: %p", (_, flags, isRefused) => {
    expect(next({ ...flags, forceNewCluster: true }, EMPTY).kind === "refuse").toBe(isRefused);
  });

  it.each<[string, Partial<Flags>, boolean]>([
    ["a founder", {}, false],
    ["a raft-node", RAFT_NODE, true],
    ["an added member", { whenEmpty: "added" }, true],
    ["a member with --join", { whenEmpty: "added", mustJoin: true }, false],
  ])("refuses a directory with other files for %s: %p", (_, flags, isRefused) => {
    expect(next(flags, { ...EMPTY, contents: "other-files" }).kind === "refuse").toBe(isRefused);
  });

  it("refuses another token only for an initial member whose id depends on it", () => {
    const identity = { ...IDENTITY, hasRun: false, cluster: "d" };
    expect(advised({}, emptyWith({ identity }))).toMatchObject({
      reason: { kind: "other-cluster-name", stored: "d" },
      ...says(/of the cluster d, not of c/),
    });
    expect(next({}, emptyWith({ identity: { ...identity, cluster: "c" } })).kind).toBe("write");
    expect(next({}, emptyWith({ identity: { ...identity, origin: "joined" } })).kind).toBe("wait");
    expect(next(RAFT_NODE, emptyWith({ identity })).kind).toBe("write");
  });

  it("takes the directory of an existing raft-node for lost, unless a first start has begun in it", () => {
    const existing = { ...RAFT_NODE, whenEmpty: "lost" } as const;
    const healing = { ...existing, autoHeal: true };
    expect(advised(existing, UNUSED)).toMatchObject({
      reason: { kind: "empty-but-existing" },
      ...says(/must not come back under its id/),
    });
    expect(next(existing, { ...UNUSED, hasQuarantined: true })).toMatchObject(STORES_NEW_ID);
    expect(next(existing, EMPTY)).toHaveProperty("record.agreement");
    expect(next(healing, UNUSED)).toMatchObject(STORES_NEW_ID);
    expect(next(healing, emptyWith({ agreement: AGREEMENT }))).toHaveProperty("record.identity.memberId", 1n);
    const identity = { ...IDENTITY, hasRun: false, origin: "joined" } as const;
    expect(next(healing, emptyWith({ identity }))).toMatchObject(joinsAs(1n));
    expect(next(healing, emptyWith({ identity: { ...identity, memberId: 4n } }))).toMatchObject(STORES_NEW_ID);
  });

  it("begins no cluster where data were quarantined", () => {
    expect(next({}, { ...EMPTY, hasQuarantined: true })).toMatchObject({
      record: { membership: { state: "joining", memberId: 77n } },
    });
  });
});

describe("a raft-node without data and ids", () => {
  it.each([false, true])("refuses a directory with other files (--join: %s)", (mustJoin) => {
    expect(advised({ ...NODE_WITHOUT_IDS, mustJoin }, { ...EMPTY, contents: "other-files" })).toMatchObject({
      reason: { kind: "other-files" },
      ...says(/other files/),
    });
  });
});
