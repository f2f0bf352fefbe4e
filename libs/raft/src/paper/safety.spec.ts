import type { Message } from "../message";
import { logIndex, LoneMember, member, term } from "../../testing/lone-member";
import { append, idAt, createLog } from "../../testing/log-fixtures";

/**
 * Raft paper, sections 5.4 to 5.6. random-cluster.spec.ts checks the rules that need a whole cluster, one
 * test for each property of figure 3.
 */

describe("Committing entries of former terms (§5.4.2, figure 8)", () => {
  it("an entry of a former term isn't committed by counting, however many members hold it", () => {
    const one = new LoneMember({ terms: [1, 2], voters: 5 });
    one.elect(2, 3);
    for (const follower of [2, 3, 4, 5]) one.acknowledge(follower, 2);
    expect(one.status).toMatchObject({ commit: 0, established: false });
    one.acknowledge(2, 3);
    expect(one.status.commit).toBe(0);
    one.acknowledge(3, 3);
    expect(one.status).toMatchObject({ commit: 3, established: true });
  });

  it("figure 8 (d): such an entry can still be overwritten by a leader of a later term", () => {
    const one = new LoneMember({ terms: [1, 2], term: 4, commit: 1 });
    one.receive(5, append(createLog([1, 3]), 1, 2, { term: 5, commit: 1 }));
    expect(one.status.last).toEqual({ term: 3, index: 2 });
  });

  it("figure 8 (e): once an entry of the leader's own term is on a majority, the member with the conflicting log isn't elected", () => {
    const one = new LoneMember({ terms: [1, 2, 4], term: 4 });
    one.tick(10);
    one.receive(5, { kind: "vote", term: term(5), last: idAt(createLog([1, 3]), 2), transfer: false });
    expect(one.sent("vote-response")).toMatchObject([{ message: { granted: false } }]);
  });

  it("a leader starts its term with an empty entry, so it learns what is committed without waiting for a client", () => {
    const one = new LoneMember({ terms: [1] });
    one.elect(2);
    expect(one.effectsOfKind("persist").at(-1)?.entries).toMatchObject([
      { term: 2, index: 2, type: "empty" },
    ]);
  });
});

describe("Outdated terms (§5.1)", () => {
  const inTurn = (one: LoneMember, ...messages: readonly (readonly [number, Message])[]): void =>
    one.step(
      ...messages.map(
        ([from, message]) => ({ kind: "receive", from: member(from), incarnation: 1, message }) as const,
      ),
    );
  const first = append(createLog([1]), 0, 1, { term: 1, commit: 0 });
  const other = append(createLog([2]), 0, 1, { term: 2, commit: 0 });

  it("an entry that was replaced before it was written is never acknowledged, even when that write completes", () => {
    const one = new LoneMember({ term: 1 });
    one.defersWrites = true;
    one.receive(2, first);
    one.receive(3, other);
    one.persist();
    expect(one.sent("append-response")).toEqual([]);
    one.persist();
    expect(one.sent("append-response").map(({ to, message }) => [to, message.term])).toEqual([[3, 2]]);
  });

  it("an entry that was replaced within the same turn is neither written nor acknowledged", () => {
    const one = new LoneMember({ term: 1 });
    inTurn(one, [2, first], [3, other]);
    expect(one.effectsOfKind("persist").flatMap(({ entries }) => entries)).toMatchObject([
      { term: 2, index: 1 },
    ]);
    expect(one.sent("append-response").map(({ to, message }) => [to, message.term])).toEqual([[3, 2]]);
  });

  it("a leader gets no response in the turn in which the member learns of a later term", () => {
    const one = new LoneMember({ term: 1 });
    inTurn(one, [2, { kind: "heartbeat", term: term(1), round: 4, commit: logIndex(0) }], [3, other]);
    expect(one.sent("heartbeat-response")).toEqual([]);
  });
});

describe("Members that crash (§5.5)", () => {
  it("requests to them are repeated, and a second response does no harm", () => {
    const one = new LoneMember({ term: 1 });
    const message = append(createLog([1]), 0, 1, { term: 1, commit: 1 });
    one.receive(2, message);
    one.receive(2, message);
    expect(one.sent("append-response").map(({ message: { outcome } }) => outcome)).toEqual([
      { kind: "accepted", match: 1 },
      { kind: "accepted", match: 1 },
    ]);
    expect(one.effectsOfKind("apply")).toHaveLength(1);
    expect(one.status.last.index).toBe(1);
  });

  it("a restarted member may have lost unacknowledged entries, so the leader probes its log again", () => {
    const one = new LoneMember();
    one.elect(2);
    one.acknowledge(3, 1);
    one.receive(3, { kind: "heartbeat-response", term: term(1), round: 0, needsSnapshot: false }, 2);
    expect(one.status.peers.find(({ member }) => member === 3n)).toMatchObject({ state: "probe", match: 0 });
  });

  it("messages from before a restart are ignored: a late acknowledgement commits nothing", () => {
    const one = new LoneMember();
    one.elect(2);
    one.receive(3, { kind: "heartbeat-response", term: term(1), round: 0, needsSnapshot: false }, 2);
    one.acknowledge(3, 1); // sent before its restart
    expect(one.status.commit).toBe(0);
    const outcome = { kind: "accepted", match: logIndex(1) } as const;
    one.receive(3, { kind: "append-response", term: term(1), round: 0, outcome }, 2);
    expect(one.status.commit).toBe(1);
  });
});

describe("Timing (§5.6; thesis §6.2)", () => {
  it("a leader that no majority answers resigns within an election timeout, so that clients try another member", () => {
    const one = new LoneMember();
    one.elect(2);
    one.tick(10);
    expect(one.status.role).toBe("leader");
    one.tick();
    expect(one.status).toMatchObject({ role: "follower", leader: undefined });
  });

  it("late responses to old rounds do not keep a leader in office", () => {
    const one = new LoneMember();
    one.elect(2);
    one.tick();
    const { round } = one.sent("heartbeat")[0]!.message;
    one.tick(10);
    one.receive(2, { kind: "heartbeat-response", term: term(1), round, needsSnapshot: false });
    one.tick(2);
    expect(one.status.role).toBe("follower");
  });

  it("a member stops if it sees two leaders in one term", () => {
    const one = new LoneMember();
    one.elect(2);
    const heartbeat = { kind: "heartbeat", term: term(1), round: 1, commit: logIndex(0) } as const;
    expect(() => one.receive(3, heartbeat)).toThrow(/one leader/);
  });
});
