import {
  peerResponses,
  begunResponse,
  EMPTY_RESPONSE,
  initialMemberStep,
} from "../../testing/empty-initial-member";
import {
  nextStepWithAdvice,
  queryStep,
  STORES_NEW_ID,
  EMPTY_DIRECTORY,
  FOLLOWER,
  joinStep,
  LEADER,
  memberListWith,
  listedMember,
  decideNext,
  NODE_WITHOUT_IDS,
  RAFT_NODE,
  matchesText,
} from "../../testing/starting-member";
import type { StartInput } from "../inputs";
import { NO_RECORD } from "../record";
import { decide } from "../start";

describe("an empty initial member", () => {
  it("says where the data are while the cluster doesn't serve", () => {
    const copy = { revision: 5, lastIndex: 9 };
    expect(
      initialMemberStep({
        ...peerResponses(begunResponse("lost", copy), begunResponse()),
        notices: [FOLLOWER],
      }),
    ).toMatchObject({
      ...{ kind: "wait", remedy: { kind: "restore-majority" }, isExpected: true },
      reason: { kind: "cluster-has-run", hasLostData: true, copies: [{ name: "m2", copy }, { name: "m3" }] },
      ...matchesText(/has lost its data. They are on m2 \(revision 5, raft index 9\), m3$/),
    });
    expect(
      initialMemberStep({ ...peerResponses(EMPTY_RESPONSE, EMPTY_RESPONSE), notices: [FOLLOWER] }),
    ).toMatchObject({
      reason: { kind: "cluster-has-run", hasLostData: false, copies: [] },
      ...matchesText(/none of its data$/),
    });
  });

  it("takes no listed id while an empty initial member responds in place of a running one", () => {
    const heard = {
      ...peerResponses(EMPTY_RESPONSE, begunResponse()),
      members: memberListWith(listedMember(1n, "m1", false)),
    };
    expect(initialMemberStep({ ...heard, notices: [LEADER] })).toMatchObject({ kind: "wait" });
    expect(initialMemberStep({ ...heard, notices: [{ ...LEADER, sender: 3n, leader: 3n }] })).toMatchObject(
      joinStep(1n),
    );
  });

  it.each<[string, string | undefined, object[], object]>([
    ["joins if it has never run", undefined, [listedMember(1n, "old", false)], joinStep(1n)],
    [
      "joins under the id with which it was added again",
      "lost",
      [listedMember(5n, "m1", false)],
      joinStep(5n),
    ],
    [
      "ends if it has run",
      undefined,
      [listedMember(1n, "m1", true)],
      { reason: { kind: "has-run-before", memberId: 1n }, remedy: { kind: "replace-member", id: "1" } },
    ],
    [
      "ends if it has lost its directory",
      "lost",
      [listedMember(1n, "m1", false)],
      { reason: { kind: "has-run-before", memberId: 1n }, remedy: { kind: "replace-member" } },
    ],
    [
      "ends if it is not listed",
      undefined,
      [],
      { reason: { kind: "not-listed" }, remedy: { kind: "add-member" }, ...matchesText(/does not know it/) },
    ],
  ])("beside a cluster that serves %s", (_, directory, members, expected) => {
    const heard = {
      ...peerResponses(begunResponse(directory), undefined),
      members: memberListWith(...members),
    };
    expect(initialMemberStep(heard)).toMatchObject(expected);
  });

  it.each<[string, string | undefined, object, object]>([
    ["joins if it has never run", undefined, listedMember(1n, "old", false), joinStep(1n)],
    ["joins if it was added again", "lost", listedMember(5n, "m1", false), joinStep(5n)],
    ["waits if it has lost its directory", "lost", listedMember(1n, "m1", false), { kind: "wait" }],
    ["waits if it has run", undefined, listedMember(1n, "m1", true), { kind: "wait" }],
    ["waits if another one is missing", undefined, listedMember(5n, "m5", false), { kind: "wait" }],
  ])("beside a cluster that needs one more voter %s", (_, directory, member, expected) => {
    const heard = peerResponses(begunResponse(directory), undefined);
    expect(initialMemberStep({ ...heard, members: undefined })).toEqual(queryStep("members"));
    expect(initialMemberStep({ ...heard, reports: undefined })).toEqual(queryStep("reports"));
    expect(
      initialMemberStep({
        ...heard,
        reports: [{ ...memberListWith(member), memberId: 2n, appliedIndex: 3 }],
      }),
    ).toMatchObject(expected);
  });

  it("as a raft-node is replaced only once the cluster has a leader", () => {
    const lost = peerResponses(begunResponse("lost"), begunResponse("lost", { hasLeader: false }));
    const healing = { ...RAFT_NODE, autoHeal: true };
    expect(initialMemberStep({ ...lost, notices: [FOLLOWER] }, healing)).toHaveProperty("kind", "wait");
    expect(initialMemberStep({ ...lost, notices: [FOLLOWER, LEADER] }, healing)).toMatchObject(STORES_NEW_ID);
    const led = peerResponses(begunResponse("lost"), begunResponse("lost", { hasLeader: true }));
    expect(initialMemberStep(led, RAFT_NODE)).toMatchObject({
      reason: { kind: "has-run-before", memberId: 1n },
      remedy: { id: "1" },
    });
  });
});

describe("an empty initial member that a recovered cluster has called", () => {
  it("asks again if the brokers have connected only after its question for the notices", () => {
    const initialMembers = [1n, 2n, 3n].map((id) => ({ id, name: `m${id}` }));
    const flags = { name: "m2", cluster: "c", whenEmpty: "found", hasOwnBroker: true, initialMembers };
    const brokers = { cluster: "c", brokerCluster: "c~9" };
    const facts = {
      flags: { ...flags, peerUrls: ["http://m2"], seedPeerUrls: [], without: [] },
      directory: { contents: "empty", record: { ...NO_RECORD, directoryId: "new" } },
      network: { ...brokers, ancestors: [], peers: [] },
      seenMembers: [],
      responses: {
        ...{
          serverInfos: [],
          callers: [brokers],
          notices: [],
          initialMembers: [initialMembers[0], initialMembers[2]],
        },
        members: { clusterId: 9n, members: [{ id: 7n, peerUrls: ["http://m1"], clientUrls: [] }] },
      },
    };
    expect(decide(facts as unknown as StartInput)).toEqual({ kind: "wait" });
  });
});

describe("a raft-node without data and ids", () => {
  it("waits for the response of an initial member that runs", () => {
    const initialMembers = [{ id: LEADER.sender, name: LEADER.name, response: undefined }];
    expect(
      decideNext(NODE_WITHOUT_IDS, EMPTY_DIRECTORY, {
        notices: [LEADER],
        initialMembers,
        reports: undefined,
      }),
    ).toMatchObject({
      kind: "wait",
    });
  });

  it("takes its id as a late initial member only if it has never run", () => {
    const reports = [{ clusterId: 8n, members: [{ id: 1n, peerUrls: [] }] }];
    const after = (runHistory: string) =>
      nextStepWithAdvice(NODE_WITHOUT_IDS, EMPTY_DIRECTORY, { notices: [LEADER], reports, runHistory });
    expect(after("unknown")).toMatchObject({ kind: "wait" });
    expect(after("never-ran")).toMatchObject({ record: { identity: { memberId: 1n, origin: "joined" } } });
    for (const runHistory of ["has-run", "has-founded"])
      expect(after(runHistory)).toMatchObject({
        reason: { kind: "has-run-before", memberId: 1n },
        ...matchesText(/has run before/),
      });
  });
});
