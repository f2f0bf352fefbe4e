import type { LogIndex, MemberId, PeerStatus } from "@quorate/raft";
import { transferTarget } from "./membership-changes";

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
