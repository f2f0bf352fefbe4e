import { seededPrng, VirtualTime } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import { encodeLeaderNotice, Subjects, type LeaderNotice } from "@quorate/wire";
import { NodeDirectory, type MemberId } from "./node-directory";

function memberId(id: number): MemberId {
  return BigInt(id) as MemberId;
}

function start() {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  const subjects = new Subjects(parseClusterName("test"));
  const directory = new NodeDirectory(network.connect("fanout"), subjects, () => undefined);
  const nodes = network.connect("nodes");
  const says = (sender: number, term: number, leader?: number): void => {
    const notice = {
      sender: memberId(sender),
      term: term as LeaderNotice["term"],
      leader: leader === undefined ? undefined : memberId(leader),
      member: undefined,
      leaderLostAfterMs: 3000,
    };
    nodes.publish(subjects.leader, encodeLeaderNotice(notice));
    time.advance(10);
  };
  return { directory, says };
}

describe("NodeDirectory", () => {
  it("returns the leader of the highest term, even if older notices come late", () => {
    const { directory, says } = start();
    says(1, 5, 1);
    says(2, 6, 2);
    says(2, 4, 3);
    expect(directory.leader).toBe(2n);
    expect(directory.members).toEqual([1n, 2n]);
  });

  it("doesn't believe the last notice of a member that has fallen silent, until it speaks again", () => {
    const { directory, says } = start();
    says(1, 5, 1);
    says(2, 5);
    directory.markUnresponsive(memberId(1));
    expect(directory.leader).toBeUndefined();
    says(1, 5, 1);
    expect(directory.leader).toBe(1n);
  });

  it("accepts a restarted member with an earlier term, if its disk never held the later one", () => {
    const { directory, says } = start();
    says(1, 4);
    says(1, 3, 1);
    expect(directory.leader).toBe(1n);
  });
});
