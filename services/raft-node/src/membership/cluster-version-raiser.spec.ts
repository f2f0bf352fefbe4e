import type { MemberId, Role } from "@quorate/raft";
import { EMPTY_MEMBERSHIP, type Membership } from "@quorate/state-machine";
import { ClusterVersionRaiser } from "./cluster-version-raiser";
import type { RaftMessage } from "../messages/raft-messages";

const [SELF, VOTER, LEARNER] = [1n as MemberId, 2n as MemberId, 3n as MemberId];
const MEMBERSHIP: Membership = {
  ...EMPTY_MEMBERSHIP,
  isBootstrapped: true,
  clusterVersion: 12,
  configuration: { incoming: [SELF, VOTER], outgoing: [], learners: [LEARNER] },
};

function build(membership = MEMBERSHIP) {
  const told: RaftMessage[] = [];
  const heard = new Map<MemberId, number>();
  const responding = new Set<MemberId>([VOTER, LEARNER]);
  const status: { role: Role; established: boolean } = { role: "leader", established: true };
  const raise = new ClusterVersionRaiser(
    { memberId: SELF, clusterVersionMax: 14 },
    {
      raft: { tell: (message) => told.push(message) },
      status: () => {
        const peers = [VOTER, LEARNER].map((member) => ({ member, active: responding.has(member) }));
        return { ...status, peers };
      },
      reportedVersion: (member) => heard.get(member),
      membership,
    },
  );
  const raised = (): RaftMessage | undefined => {
    raise.tick();
    return told.pop();
  };
  return { raise, raised, heard, responding, status };
}

describe("ClusterVersionRaiser", () => {
  it("raises to the highest version that all members can apply, including learners", () => {
    const { raised, heard } = build();
    heard.set(VOTER, 14);
    heard.set(LEARNER, 13);
    expect(raised()).toEqual({ kind: "raise-cluster-version", version: 13 });
    heard.set(LEARNER, 15);
    expect(raised()).toEqual({ kind: "raise-cluster-version", version: 14 });
  });

  it("waits for members that have not sent anything yet, or do not answer now", () => {
    const { raised, heard, responding } = build();
    heard.set(VOTER, 14);
    expect(raised()).toBeUndefined();
    heard.set(LEARNER, 14);
    responding.delete(LEARNER);
    expect(raised()).toBeUndefined();
    responding.add(LEARNER);
    expect(raised()).toBeDefined();
  });

  it.each([
    ["", true],
    ["started", false],
  ])("passes over a silent member with the name %j: %s", (name, isRaised) => {
    const members = [{ id: LEARNER, name, peerUrls: [], clientUrls: [] }];
    const { raised, heard, responding } = build({ ...MEMBERSHIP, members });
    heard.set(VOTER, 14);
    responding.delete(LEARNER);
    expect(raised() !== undefined).toBe(isRaised);
  });

  it("waits while a member can apply no higher version", () => {
    const { raised, heard } = build();
    heard.set(VOTER, 14);
    heard.set(LEARNER, 12);
    expect(raised()).toBeUndefined();
  });

  it("runs only on an established leader of a founded cluster", () => {
    const { raised, heard, status } = build();
    for (const member of [VOTER, LEARNER]) heard.set(member, 14);
    expect(raised()).toBeDefined();
    status.established = false;
    expect(raised()).toBeUndefined();
    status.role = "follower";
    status.established = true;
    expect(raised()).toBeUndefined();
    const unfounded = build(EMPTY_MEMBERSHIP);
    expect(unfounded.raised()).toBeUndefined();
  });

  it("does nothing once the version is applied, and counts members that were added meanwhile", () => {
    const { raise, raised, heard } = build();
    for (const member of [VOTER, LEARNER]) heard.set(member, 14);
    raise.applied({ ...MEMBERSHIP, clusterVersion: 14 });
    expect(raised()).toBeUndefined();
    const learners = [LEARNER, 4n as MemberId];
    raise.applied({ ...MEMBERSHIP, configuration: { ...MEMBERSHIP.configuration, learners } });
    expect(raised()).toBeUndefined();
  });
});
