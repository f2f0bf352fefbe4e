import {
  nextStepWithAdvice,
  AGREEMENT,
  STORES_NEW_ID,
  EMPTY_DIRECTORY,
  emptyDirectoryWith,
  IDENTITY,
  joinStep,
  decideNext,
  NODE_WITHOUT_IDS,
  RAFT_NODE,
  matchesText,
  UNUSED_DIRECTORY,
} from "../../testing/starting-member";
import type { Flags } from "../inputs";

describe("a first start", () => {
  it.each<[string, Partial<Flags>, boolean]>([
    ["a founder", {}, true],
    ["an added raft-node", { ...RAFT_NODE, whenEmpty: "added" }, true],
    ["an added member", { whenEmpty: "added" }, false],
    ["a member with --join", { mustJoin: true }, false],
  ])("refuses --force-new-cluster for %s: %p", (_, flags, isRefused) => {
    expect(decideNext({ ...flags, forceNewCluster: true }, EMPTY_DIRECTORY).kind === "refuse").toBe(
      isRefused,
    );
  });

  it.each<[string, Partial<Flags>, boolean]>([
    ["a founder", {}, false],
    ["a raft-node", RAFT_NODE, true],
    ["an added member", { whenEmpty: "added" }, true],
    ["a member with --join", { whenEmpty: "added", mustJoin: true }, false],
  ])("refuses a directory with other files for %s: %p", (_, flags, isRefused) => {
    expect(decideNext(flags, { ...EMPTY_DIRECTORY, contents: "other-files" }).kind === "refuse").toBe(
      isRefused,
    );
  });

  it("refuses another token only for an initial member whose id depends on it", () => {
    const identity = { ...IDENTITY, hasRun: false, cluster: "d" };
    expect(nextStepWithAdvice({}, emptyDirectoryWith({ identity }))).toMatchObject({
      reason: { kind: "other-cluster-name", stored: "d" },
      ...matchesText(/of the cluster d, not of c/),
    });
    expect(decideNext({}, emptyDirectoryWith({ identity: { ...identity, cluster: "c" } })).kind).toBe(
      "write",
    );
    expect(decideNext({}, emptyDirectoryWith({ identity: { ...identity, origin: "joined" } })).kind).toBe(
      "wait",
    );
    expect(decideNext(RAFT_NODE, emptyDirectoryWith({ identity })).kind).toBe("write");
  });

  it("takes the directory of an existing raft-node for lost, unless a first start has begun in it", () => {
    const existing = { ...RAFT_NODE, whenEmpty: "lost" } as const;
    const healing = { ...existing, autoHeal: true };
    expect(nextStepWithAdvice(existing, UNUSED_DIRECTORY)).toMatchObject({
      reason: { kind: "empty-but-existing" },
      ...matchesText(/must not come back under its id/),
    });
    expect(decideNext(existing, { ...UNUSED_DIRECTORY, hasQuarantined: true })).toMatchObject(STORES_NEW_ID);
    expect(decideNext(existing, EMPTY_DIRECTORY)).toHaveProperty("record.agreement");
    expect(decideNext(healing, UNUSED_DIRECTORY)).toMatchObject(STORES_NEW_ID);
    expect(decideNext(healing, emptyDirectoryWith({ agreement: AGREEMENT }))).toHaveProperty(
      "record.identity.memberId",
      1n,
    );
    const identity = { ...IDENTITY, hasRun: false, origin: "joined" } as const;
    expect(decideNext(healing, emptyDirectoryWith({ identity }))).toMatchObject(joinStep(1n));
    expect(
      decideNext(healing, emptyDirectoryWith({ identity: { ...identity, memberId: 4n } })),
    ).toMatchObject(STORES_NEW_ID);
  });

  it("begins no cluster where data were quarantined", () => {
    expect(decideNext({}, { ...EMPTY_DIRECTORY, hasQuarantined: true })).toMatchObject({
      record: { membership: { state: "joining", memberId: 77n } },
    });
  });
});

describe("a raft-node without data and ids", () => {
  it.each([false, true])("refuses a directory with other files (--join: %s)", (mustJoin) => {
    expect(
      nextStepWithAdvice({ ...NODE_WITHOUT_IDS, mustJoin }, { ...EMPTY_DIRECTORY, contents: "other-files" }),
    ).toMatchObject({
      reason: { kind: "other-files" },
      ...matchesText(/other files/),
    });
  });
});
