import { IDENTITY } from "../../testing/starting-member";
import type { QueriedInitialMember, InitialMemberResponse } from "../inputs";
import { NO_RECORD } from "../record";
import { decideBootstrap, initialMemberResponse, type BootstrapDecision } from "./agreement";

const [A, B, C] = [1n, 2n, 3n];
const NAMES = new Map([
  [A, "a"],
  [B, "b"],
  [C, "c"],
]);

const empty = (directoryId: string, ...without: bigint[]): InitialMemberResponse => ({
  kind: "empty",
  directoryId,
  without,
});

/** @param known The directories of the initial members when the cluster began. */
function begun(known: Readonly<Record<string, string>> | undefined, revision = 6): InitialMemberResponse {
  const directories = new Map(Object.entries(known ?? {}).map(([id, directory]) => [BigInt(id), directory]));
  return {
    kind: "begun",
    agreement: known && { clusterId: 7n, directories },
    copy: { clusterId: 7n, revision, lastIndex: 9, appliedIndex: 9, hasLeader: false },
  };
}

/**
 * Returns the decision of `self`, whose disk is empty. The id of a new cluster shows the directories from
 * which it was made.
 */
function decide(
  responses: Readonly<Record<string, InitialMemberResponse | undefined>>,
  { self = A, without = [] as readonly bigint[] } = {},
): BootstrapDecision {
  const others: QueriedInitialMember[] = [...NAMES]
    .filter(([id]) => id !== self)
    .map(([id, name]) => ({ id, name, response: responses[name] }));
  const clusterIdOf = (directories?: ReadonlyMap<bigint, string>): bigint => BigInt(directories?.size ?? 0);
  return decideBootstrap({
    self,
    directoryId: `${NAMES.get(self)}1`,
    without,
    others,
    deriveClusterId: clusterIdOf,
  });
}

describe("an initial member with an empty disk", () => {
  it("agrees on a cluster with a backup if any initial member has one", () => {
    const c = { kind: "empty", directoryId: "c1", without: [], hasInitialBackup: true } as const;
    expect(decide({ b: empty("b1"), c })).toMatchObject({ agreement: { hasInitialBackup: true } });
  });

  it("begins when every other initial member has answered that it is empty", () => {
    expect(decide({ b: empty("b1"), c: empty("c1") })).toEqual({
      kind: "begin",
      agreement: {
        clusterId: 3n,
        directories: new Map([
          [A, "a1"],
          [B, "b1"],
          [C, "c1"],
        ]),
      },
      isNew: true,
    });
  });

  it("waits for initial members that have not answered, even if a majority is empty", () => {
    expect(decide({ b: empty("b1") })).toEqual({ kind: "wait", missing: ["c"] });
    expect(decide({})).toEqual({ kind: "wait", missing: ["b", "c"] });
  });

  it("leaves the decision to the initial member with the lowest id", () => {
    expect(decide({ a: empty("a1"), c: empty("c1") }, { self: B })).toEqual({ kind: "wait", missing: [] });
  });

  it("follows an initial member that has begun with this very disk, even if others are away", () => {
    const response = begun({ 1: "a1", 2: "b1", 3: "c1" });
    expect(decide({ c: response })).toEqual({
      kind: "begin",
      agreement: expect.objectContaining({ clusterId: 7n }),
      isNew: false,
    });
  });

  it("never begins once the cluster has run, and reports whether it was part of it", () => {
    const copies = [{ name: "c", copy: expect.objectContaining({ revision: 6 }) }];
    const lost = begun({ 1: "a0", 2: "b1", 3: "c1" });
    expect(decide({ b: empty("b2"), c: lost })).toEqual({ kind: "has-run", hasLostData: true, copies });
    expect(decide({ b: empty("b2"), c: begun(undefined) })).toEqual({
      kind: "has-run",
      hasLostData: false,
      copies,
    });
    expect(decide({ b: empty("b2"), c: begun({ 2: "b1", 3: "c1" }) })).toMatchObject({ hasLostData: false });
  });

  it("begins without an initial member that any of them was told to leave out, but never without a majority", () => {
    const without = { without: [C] };
    expect(decide({ b: empty("b1") }, without)).toMatchObject({
      kind: "begin",
      agreement: { clusterId: 2n },
    });
    expect(decide({ b: empty("b1", C) })).toMatchObject({ kind: "begin" });
    expect(decide({}, without)).toEqual({ kind: "wait", missing: ["b", "c"] });
    expect(decide({ c: begun(undefined) }, without)).toMatchObject({ kind: "has-run" });
  });

  it("does not decide for the others if it is left out itself", () => {
    expect(decide({ b: empty("b1", A), c: empty("c1") })).toEqual({ kind: "wait", missing: [] });
    expect(decide({ a: empty("a1"), c: empty("c1") }, { self: B, without: [A] })).toMatchObject({
      kind: "begin",
    });
  });
});

it("an initial member says that it is empty until it has agreed, or knows who it is", () => {
  const flags = { without: [3n], hasInitialBackup: true };
  const record = { ...NO_RECORD, directoryId: "d" };
  const agreement = { clusterId: 8n, directories: new Map() };
  const empty = { kind: "empty", directoryId: "d", ...flags };
  expect(initialMemberResponse(record, flags)).toEqual({ ...empty, awaitsTarget: true });
  expect(initialMemberResponse(record, flags, { initialBackup: "allowed" })).toEqual(empty);
  expect(initialMemberResponse({ ...record, agreement }, flags)).toEqual({ kind: "begun", agreement });
  expect(initialMemberResponse({ ...record, identity: IDENTITY }, flags)).toEqual({ kind: "begun" });
});
