import { encodeLeaderNotice, leaderLostAfterMs, type LeaderNotice } from "@quorate/wire";
import { RoutingHarness, memberId } from "../../testing/routing-harness";
import type { ScriptedNode } from "../../testing/scripted-node";
import { LeaderTracker } from "./leader-tracker";

function threeNodes(bench: RoutingHarness): [ScriptedNode, ScriptedNode, ScriptedNode] {
  return bench.nodes(3) as [ScriptedNode, ScriptedNode, ScriptedNode];
}

describe("LeaderTracker", () => {
  it("requests the leader at the start", () => {
    const bench = new RoutingHarness();
    const [first] = threeNodes(bench);
    first.term = 5 as typeof first.term;
    first.leader = memberId(2);
    const { transport, subjects, time } = bench;
    const tracker = new LeaderTracker(200, transport, subjects, time);
    bench.settle();
    expect(tracker.leader).toMatchObject({ member: 2n, term: 5 });
  });

  it("repeats the request until there is a leader", () => {
    const bench = new RoutingHarness();
    const [first] = threeNodes(bench);
    bench.time.advance(1000);
    expect(bench.tracker.leader).toBeUndefined();
    first.term = 5 as typeof first.term;
    first.leader = memberId(1);
    bench.time.advance(200);
    expect(bench.tracker.leader).toMatchObject({ member: 1n, term: 5 });
  });

  it.each([
    ["a node without a witness", leaderLostAfterMs(1000, false), 3000],
    ["a node with a witness", leaderLostAfterMs(1000, true), 6000],
  ])(
    "reports the loss of the leader once, as late as %s says, and not after a failover",
    (_, toldMs, afterMs) => {
      const { tracker, time, transport, subjects } = new RoutingHarness();
      const tell = (term: number, leader: LeaderNotice["leader"]): void => {
        const notice = { sender: memberId(1), term, leader, member: undefined, leaderLostAfterMs: toldMs };
        transport.publish(subjects.leader, encodeLeaderNotice(notice as LeaderNotice));
        time.advance(100);
      };
      const lost = jest.fn();
      tracker.onLoss(lost);
      for (const term of [1, 2]) {
        tell(term, memberId(1));
        tell(term, undefined);
        time.advance(afterMs - 200);
      }
      expect(lost).not.toHaveBeenCalled();
      time.advance(200);
      expect(lost).toHaveBeenCalledTimes(1);
      time.advance(60_000);
      expect(lost).toHaveBeenCalledTimes(1);
    },
  );

  it("follows the highest term and ignores late notices of lower ones", () => {
    const bench = new RoutingHarness();
    const [first, second, third] = threeNodes(bench);
    first.leads(5);
    second.leads(7);
    third.follows(memberId(1), 6);
    bench.settle();
    expect(bench.tracker.leader).toMatchObject({ member: 2n, term: 7 });
  });

  it("knows no leader once a node has seen a later term without one", () => {
    const bench = new RoutingHarness();
    const [first, second] = threeNodes(bench);
    first.leads(5);
    bench.settle();
    second.follows(undefined, 6);
    bench.settle();
    expect(bench.tracker.leader).toBeUndefined();
    expect(bench.tracker.lastKnownLeader).toMatchObject({ member: 1n, term: 5 });
  });

  it("accepts an earlier term of a restarted member whose disk never held the later one", () => {
    const bench = new RoutingHarness();
    const [first] = threeNodes(bench);
    first.follows(undefined, 7);
    bench.settle();
    first.leads(2);
    bench.settle();
    expect(bench.tracker.leader).toMatchObject({ member: 1n, term: 2 });
  });

  it("finds the leader of disks that went back in time, although a node with a later term is gone", async () => {
    const bench = new RoutingHarness();
    const [first, second, third] = threeNodes(bench);
    first.leads(9);
    for (const follower of [second, third]) follower.follows(memberId(1), 9);
    bench.settle();
    await third.disconnect();
    second.leads(3);
    first.follows(memberId(2), 3);
    bench.time.advance(4000);
    expect(bench.tracker.leader).toMatchObject({ member: 2n, term: 3 });
  });

  it("drops a leader that stepped down, but not one that a follower can't reach", () => {
    const bench = new RoutingHarness();
    const [first, second] = threeNodes(bench);
    first.leads(5);
    second.follows(memberId(1), 5);
    bench.settle();
    second.follows(undefined, 5);
    bench.settle();
    const changed = jest.fn();
    bench.tracker.onChange(changed);
    bench.time.advance(5000);
    expect(bench.tracker.leader).toMatchObject({ member: 1n });
    expect(changed).not.toHaveBeenCalled();
    first.follows(undefined, 5);
    bench.settle();
    expect(bench.tracker.leader).toBeUndefined();
  });

  it("drops a killed leader when the last follower has lost it, though nobody writes", async () => {
    const bench = new RoutingHarness();
    const [first, second, third] = threeNodes(bench);
    first.leads(5);
    for (const follower of [second, third]) follower.follows(memberId(1), 5);
    bench.settle();
    for (const killed of [first, third]) await killed.disconnect();
    second.follows(undefined, 5);
    bench.time.advance(1100);
    expect(bench.tracker.isLeaderMissing).toBe(true);
  });

  it("drops a doubted leader until a node names it again, and keeps the time of its election", () => {
    const bench = new RoutingHarness();
    const [first] = threeNodes(bench);
    first.leads(5);
    bench.time.advance(50);
    const known = bench.tracker.leader!;
    bench.tracker.suspect(known);
    expect(bench.tracker.leader).toBeUndefined();
    bench.time.advance(50);
    expect(bench.tracker.leader).toEqual(known);
  });

  it("notifies listeners only of changes", () => {
    const bench = new RoutingHarness();
    const [first, second] = threeNodes(bench);
    let changes = 0;
    bench.tracker.onChange(() => (changes += 1));
    first.leads(5);
    second.follows(memberId(1), 5);
    bench.settle();
    expect(changes).toBe(1);
    second.leads(6);
    bench.settle();
    expect(changes).toBe(2);
  });

  it("requests the leader again after a lost connection", () => {
    const bench = new RoutingHarness();
    const [first, second] = threeNodes(bench);
    first.leads(5);
    bench.settle();
    bench.network.disconnect("gateway");
    second.leads(6);
    bench.settle();
    expect(bench.tracker.leader).toMatchObject({ term: 5 });
    bench.network.reconnect("gateway");
    bench.settle();
    expect(bench.tracker.leader).toMatchObject({ member: 2n, term: 6 });
  });

  it("ignores an invalid notice", () => {
    const bench = new RoutingHarness();
    const [first] = threeNodes(bench);
    bench.connect("stranger").publish(bench.subjects.leader, new Uint8Array([0xff, 0xff]));
    first.leads(5);
    bench.settle();
    expect(bench.tracker.leader).toMatchObject({ member: 1n });
  });
});
