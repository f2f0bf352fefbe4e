import type { MemberId } from "@quorate/raft";
import { PreferredLeader } from "./preferred-leader";

const STABLE_MS = 5000;
const voter = (id: number, priority: number, stableMs: number) => ({
  id: BigInt(id) as MemberId,
  priority,
  stableMs,
});

describe("a leader", () => {
  it("hands over to the highest priority that has kept up for a while", () => {
    const voters = [voter(1, 2, 9000), voter(2, 3, 9000), voter(3, 4, 4000)];
    expect(new PreferredLeader(1, STABLE_MS).takeTransferTarget(voters, 0)?.id).toBe(2n);
    expect(new PreferredLeader(3, STABLE_MS).takeTransferTarget(voters, 0)).toBeUndefined();
  });

  it("with priority 0 waits only for a voter that keeps up", () => {
    const leader = new PreferredLeader(0, STABLE_MS);
    expect(leader.takeTransferTarget([voter(1, 1, 0), voter(2, 0, 9000)], 0)).toBeUndefined();
    expect(leader.takeTransferTarget([voter(1, 1, 1)], 0)?.id).toBe(1n);
  });

  it("waits twice as long after each attempt, at most five minutes, and forgets them after a quiet time", () => {
    const leader = new PreferredLeader(1, STABLE_MS);
    const seconds = Array.from({ length: 1000 }, (_, second) => second);
    const attempts = seconds.filter((second) =>
      leader.takeTransferTarget([voter(1, 2, Infinity)], 1000 * second),
    );
    expect(attempts.slice(1).map((second, at) => second - attempts[at]!)).toEqual([
      11, 21, 41, 81, 161, 301, 301,
    ]);
    expect(leader.takeTransferTarget([voter(1, 2, STABLE_MS + 1)], 1_600_000)?.id).toBe(1n);
  });
});
