import type { LogIndex, MemberId, PeerStatus, Raft, Term } from "@quorate/raft";
import { EMPTY_MEMBERSHIP, type MembershipChange } from "@quorate/state-machine";
import { decodeMembershipEntry } from "@quorate/wire";
import { MembershipChanges, transferTarget } from "./membership-changes";
import { Proposals } from "./proposals";

const idOf = (id: number): MemberId => BigInt(id) as MemberId;
const index = (value: number): LogIndex => value as LogIndex;
const peer = (id: number, match: number, others: Partial<PeerStatus> = {}): PeerStatus => ({
  member: idOf(id),
  match: index(match),
  next: index(match + 1),
  state: "replicate",
  active: true,
  paused: false,
  inflight: 0,
  ...others,
});
const configuration = { incoming: [1, 2, 3].map(idOf), outgoing: [], learners: [idOf(4)] };

function targetOf(peers: readonly PeerStatus[], synced = 0, role: "leader" | "follower" = "leader") {
  return transferTarget({ role, peers, configuration }, index(synced));
}

describe("transferTarget", () => {
  it("picks the voter with the longest log", () => {
    expect(targetOf([peer(2, 7), peer(3, 9), peer(4, 10)])).toBe(3n);
  });

  it("picks only reachable voters that need no snapshot", () => {
    expect(targetOf([peer(2, 7), peer(3, 9, { active: false })])).toBe(2n);
    expect(targetOf([peer(2, 7), peer(3, 9, { state: "snapshot" })])).toBe(2n);
    expect(targetOf([peer(2, 7, { active: false }), peer(4, 9)])).toBeUndefined();
  });

  it("picks only voters that have synced the given index", () => {
    expect(targetOf([peer(2, 7), peer(3, 8)], 8)).toBe(3n);
    expect(targetOf([peer(2, 7), peer(3, 8)], 9)).toBeUndefined();
  });

  it("picks nobody on a member that does not lead", () => {
    expect(targetOf([peer(2, 7)], 0, "follower")).toBeUndefined();
  });
});

describe("the leader of a cluster that owes a jump", () => {
  const restored = { ...EMPTY_MEMBERSHIP, isBootstrapped: true, clusterVersion: 5 };

  function leaderWith(jumpAbove: number, now: number) {
    const proposed: MembershipChange[] = [];
    const step = ({ data }: { data: Uint8Array }): void =>
      void proposed.push(decodeMembershipEntry(data).change);
    const changes = new MembershipChanges(
      { clusterId: 1n, initialMembers: [] },
      {
        ...{ raft: { step } as unknown as Raft, proposals: new Proposals() },
        ...{ membership: { ...restored, jumpAbove }, revision: () => 40, wallClock: () => now },
      },
    );
    const turn = (): void => changes.proposeSetupChangeIfDue({ term: 2 as Term, established: true });
    return { proposed, changes, turn };
  }

  it("proposes the clock's revision once, and then raises the version", () => {
    const { proposed, changes, turn } = leaderWith(0, Date.UTC(2027, 0));
    turn();
    turn();
    changes.applied(restored);
    turn();
    expect(proposed).toEqual([
      { kind: "jump", revision: 31_536e9 },
      { kind: "raise-version", version: 12 },
    ]);
  });

  it("lands a billion above the highest revision in the backups if its clock is behind", () => {
    const { proposed, turn } = leaderWith(31_536e9, 0);
    turn();
    expect(proposed).toEqual([{ kind: "jump", revision: 31_536e9 + 1e9 + 400e6 }]);
  });
});
