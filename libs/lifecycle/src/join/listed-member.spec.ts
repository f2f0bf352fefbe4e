import { roleOfLearnerFlag } from "@quorate/quorum";
import {
  nextStepWithAdvice,
  queryStep,
  STORES_NEW_ID,
  EMPTY_DIRECTORY,
  emptyDirectoryWith,
  FLAGS,
  FOLLOWER,
  IDENTITY,
  joinStep,
  LEADER,
  LINEAGE,
  memberListWith,
  listedMember,
  decideNext,
  RAFT_NODE,
  matchesText,
  UNUSED_DIRECTORY,
} from "../../testing/starting-member";
import type { QueryResponses, MemberReport } from "../inputs";
import { reportForAwaitedVoter } from "./listed-member";

/**
 * `members` has a letter for each member: "s" is the one that asks, "t" has never run either, and a capital
 * is a learner.
 */
function report(from: string, members: string, appliedIndex = 5): MemberReport {
  const idOf = (name: string) => BigInt(name.toLowerCase().charCodeAt(0));
  const entries = Array.from(members, (name) => ({
    id: idOf(name),
    peerUrls: [],
    clientUrls: "st".includes(name) ? [] : ["http://client:1"],
    role: roleOfLearnerFlag(name < "a"),
  }));
  return { clusterId: 1n, memberId: idOf(from), appliedIndex, members: entries };
}

const chosen = (reports: MemberReport[]) =>
  reportForAwaitedVoter(reports, ({ id }) => id === BigInt("s".charCodeAt(0)));

describe("a new voter without a confirmed list of members", () => {
  it.each([
    ["as", "a", true],
    ["abs", "a", true],
    ["abs", "ab", false],
    ["abcs", "ab", true],
    ["abcs", "a", false],
    ["abcds", "ab", true],
    ["abcds", "abc", false],
    ["abcst", "a", true],
    ["abcst", "at", true],
    ["abcdst", "a", false],
    ["aS", "a", false],
    ["abS", "a", false],
    ["abCs", "c", false],
    ["ab", "a", false],
    ["as", "s", false],
    ["as", "", false],
  ])("among %s, of which %s answer, starts: %s", (members, responding, starts) => {
    expect(chosen(Array.from(responding, (from) => report(from, members))) !== undefined).toBe(starts);
  });

  it("goes by the member that has applied most", () => {
    expect(chosen([report("a", "abc", 4), report("b", "abcs", 5)])?.appliedIndex).toBe(5);
    expect(chosen([report("a", "abc", 6), report("b", "abcs", 5)])).toBeUndefined();
  });
});

describe("an empty member that a person has added", () => {
  const added = { whenEmpty: "added" } as const;

  it("waits for the list of members, and takes the id at its peer URLs, in any order", () => {
    expect(decideNext(added, EMPTY_DIRECTORY, { members: undefined })).toEqual(queryStep("members"));
    expect(nextStepWithAdvice(added, EMPTY_DIRECTORY)).toMatchObject({
      kind: "wait",
      reason: { kind: "member-id-unknown" },
      remedy: { kind: "restore-majority" },
    });
    const members = memberListWith({ ...listedMember(4n, "", false), peerUrls: ["c", "a", "b"] });
    expect(decideNext({ ...added, peerUrls: ["b", "c", "a"] }, EMPTY_DIRECTORY, { members })).toMatchObject(
      joinStep(4n),
    );
  });

  it.each([
    [[], "write"],
    [["http://m1:2379"], "refuse"],
  ])("takes that id only if it has never run: %j", (clientUrls, kind) => {
    const members = {
      clusterId: 8n,
      members: [{ id: 4n, peerUrls: FLAGS.peerUrls, clientUrls, role: "voter" }],
    };
    expect(decideNext({ whenEmpty: "added" }, EMPTY_DIRECTORY, { members, notices: [LEADER] }).kind).toBe(
      kind,
    );
  });

  it("is admitted without being listed only with --auto-heal, or by a recovered cluster", () => {
    const members = memberListWith();
    expect(decideNext(added, EMPTY_DIRECTORY, { members, notices: undefined })).toEqual(queryStep("notices"));
    expect(nextStepWithAdvice(added, EMPTY_DIRECTORY, { members })).toMatchObject({
      reason: { kind: "not-listed" },
      ...matchesText(/no member has the peer URL http:..m1/),
    });
    expect(decideNext({ ...added, autoHeal: true }, EMPTY_DIRECTORY, { members })).toMatchObject(
      STORES_NEW_ID,
    );
    const notices = [{ ...LEADER, lineage: { ...LINEAGE, ancestors: [{ clusterId: 3n }] } }];
    expect(decideNext(added, EMPTY_DIRECTORY, { members, notices })).toMatchObject(STORES_NEW_ID);
    const network = { cluster: "c", brokerCluster: "c~9", ancestors: [], peers: [] };
    expect(decideNext(added, EMPTY_DIRECTORY, { members, notices: [LEADER] }, { network }).kind).toBe(
      "refuse",
    );
  });

  describe("as a raft-node", () => {
    const node = { ...RAFT_NODE, ...added };
    const healing = { ...node, autoHeal: true };
    const stranger = { ...LEADER, sender: 9n, lineage: { clusterId: 9n, ancestors: [] } };

    it("asks the members of its own cluster for its past", () => {
      expect(decideNext(node, UNUSED_DIRECTORY, { notices: undefined })).toEqual(queryStep("notices"));
      expect(nextStepWithAdvice(node, UNUSED_DIRECTORY)).toMatchObject({
        reason: { kind: "cluster-silent", seesOtherCluster: false },
        remedy: { kind: "restore-majority" },
        isExpected: true,
      });
      expect(nextStepWithAdvice(node, UNUSED_DIRECTORY, { notices: [stranger] })).toMatchObject({
        reason: { kind: "cluster-silent", seesOtherCluster: true },
        remedy: { kind: "choose-cluster" },
      });
      expect(decideNext(node, UNUSED_DIRECTORY, { notices: [stranger, LEADER] })).toEqual(
        queryStep("runHistory", { self: 1n, peerIds: [2n], clusterIdentity: { clusterId: 8n } }),
      );
    });

    it("repeats a first start unless it has run elsewhere since", () => {
      const begun = emptyDirectoryWith({ identity: { ...IDENTITY, hasRun: false, origin: "joined" } });
      expect(decideNext(healing, begun, { notices: [LEADER], runHistory: "never-ran" })).toMatchObject(
        joinStep(1n),
      );
      expect(nextStepWithAdvice(node, begun, { notices: [LEADER], runHistory: "has-run" })).toMatchObject({
        reason: { kind: "has-run-before", memberId: 1n },
        remedy: { id: "1" },
      });
    });

    it("begins if the initial members may have agreed on this directory", () => {
      expect(
        decideNext(node, EMPTY_DIRECTORY, { notices: [LEADER], runHistory: "has-founded" }),
      ).toMatchObject(joinStep(1n));
      expect(
        nextStepWithAdvice(node, UNUSED_DIRECTORY, { notices: [LEADER], runHistory: "has-run" }),
      ).toMatchObject({
        reason: { kind: "has-run-before", memberId: 1n },
        remedy: { id: "1" },
      });
    });

    it.each([
      [undefined, queryStep("dryRun", { request: { id: 77n, requestedRole: "return", clusterId: 8n } })],
      [{ kind: "granted" }, STORES_NEW_ID],
      [{ kind: "refused" }, joinStep(1n)],
      [{ kind: "expired" }, joinStep(1n)],
    ])("with --auto-heal asks the leader whether it has had a later id: %j", (dryRun, expected) => {
      expect(
        decideNext(healing, UNUSED_DIRECTORY, {
          notices: [FOLLOWER, LEADER],
          runHistory: "never-ran",
          dryRun,
        }),
      ).toMatchObject(expected);
    });
  });
});

describe("an empty raft-node that a person has added", () => {
  const flags = {
    whenEmpty: "added",
    hasOwnBroker: false,
    isSeparateNode: true,
    explicitIds: { memberId: 3n, clusterId: 8n },
  } as const;
  const leaderless = { ...LEADER, leader: undefined };
  const begins = { kind: "write", record: { identity: { memberId: 3n }, lineage: LINEAGE } };

  it.each<readonly [string, boolean, Partial<QueryResponses>, object]>([
    ["waits while no member tells it the mark", false, {}, { kind: "wait" }],
    ["begins if nobody knows its past", false, { notices: [LEADER], runHistory: "unknown" }, begins],
    ["ends if it has run before", false, { notices: [LEADER], runHistory: "has-run" }, { kind: "refuse" }],
    [
      "ends if it was a founder in another directory",
      false,
      { notices: [leaderless, LEADER], runHistory: "has-founded" },
      { kind: "refuse" },
    ],
    ["begins if the majority needs it", true, { notices: [leaderless], runHistory: "never-ran" }, begins],
    [
      "waits for a leader if nobody knows its past",
      true,
      { notices: [leaderless], runHistory: "unknown" },
      { kind: "wait" },
    ],
  ])("%s", (_, autoHeal, heard, step) => {
    expect(decideNext({ ...flags, autoHeal }, UNUSED_DIRECTORY, heard)).toMatchObject(step);
  });
});
