import { logIndex, LoneMember, term } from "../../../libs/raft/testing/lone-member";
import { append, idAt, createLog } from "../../../libs/raft/testing/log-fixtures";
import { linesWith, RaftScene } from "./raft-scenario";

const appended = (one: LoneMember) => one.sent("append-response").map(({ message }) => message.outcome);

describe("replication", () => {
  it("etcd #14370: a cluster of one acknowledges nothing before its own disk has it", () => {
    const one = new LoneMember({ voters: 1 });
    one.elect();
    one.clear();
    one.defersWrites = true;
    one.propose("x");
    expect(one.effectsOfKind("persist")).toMatchObject([{ entries: [{ index: 2 }] }]);
    expect(one.status).toMatchObject({ last: { index: 2 }, commit: 1 });
    expect(one.effectsOfKind("apply")).toEqual([]);
    one.persist();
    expect(one.effectsOfKind("apply").flatMap(({ entries }) => entries)).toMatchObject([{ index: 2 }]);
  });

  it("nats-server #5661: a late append of an older term removes nothing from the log", () => {
    const one = new LoneMember({ terms: [1, 2, 2], term: 2 });
    one.receive(3, append(createLog([1, 1]), 1, 2, { term: 1, commit: 0 }));
    expect(one.status.last).toEqual({ term: 2, index: 3 });
    expect(one.effectsOfKind("persist")).toEqual([]);
    expect(appended(one)).toEqual([]); // and it doesn't count as an acknowledgement
  });

  it("nats-server #5714: the sender of a late append learns that its term is over", () => {
    const one = new LoneMember({ terms: [1, 2], term: 2 });
    one.receive(3, append(createLog([1, 1]), 1, 2, { term: 1, commit: 0 }));
    expect(one.sent("heartbeat-response")).toMatchObject([{ to: 3, message: { term: 2, round: 0 } }]);
  });

  it("nats-server #5689: a response of a higher term changes the term and leaves the log as it is", () => {
    const one = new LoneMember({ terms: [1, 1] });
    one.elect(2);
    one.acknowledge(2, 3);
    one.clear();
    const outcome = { kind: "rejected", previous: logIndex(1), hint: idAt([], 0) } as const;
    one.receive(3, { kind: "append-response", term: term(7), round: 0, outcome });
    expect(one.status).toMatchObject({ role: "follower", term: 7, last: { term: 2, index: 3 }, commit: 3 });
    expect(one.effectsOfKind("persist").filter(({ truncateFrom }) => truncateFrom !== undefined)).toEqual([]);
  });

  it("nats-server #5957: an entry that only the former leader has is replaced when the next leader writes", () => {
    const one = new LoneMember({ terms: [1, 1], term: 1, commit: 1 });
    one.receive(2, append(createLog([1, 2]), 1, 2, { term: 2, commit: 1 }));
    expect(one.status.last).toEqual({ term: 2, index: 2 });
    expect(appended(one)).toEqual([{ kind: "accepted", match: 2 }]);
  });

  it("nats-server #6073: only conflicting entries are removed", () => {
    const one = new LoneMember({ terms: [1, 1, 1, 1], commit: 2 });
    one.clear();
    one.receive(2, append(createLog([1, 1, 1, 2]), 3, 4, { term: 2, commit: 2 }));
    expect(one.effectsOfKind("persist")).toMatchObject([
      { truncateFrom: 4, entries: [{ term: 2, index: 4 }] },
    ]);
    expect(one.status).toMatchObject({ last: { term: 2, index: 4 }, commit: 2 });
  });

  it("nats-server #8023: committed entries are never removed; the member stops instead", () => {
    const one = new LoneMember({ terms: [1, 1, 1], commit: 3 });
    expect(() => one.receive(2, append(createLog([1, 2, 2]), 2, 3, { term: 2, commit: 0 }))).toThrow(
      /log matching/,
    );
    expect(() => one.receive(2, append(createLog([1, 1, 2]), 2, 3, { term: 2, commit: 0 }))).toThrow();
    expect(one.status.commit).toBe(3);
  });

  it("nats-server #6951: a member that voted in a newer term accepts nothing from the former leader", () => {
    const one = new LoneMember({ term: 1 });
    one.receive(2, append([], 0, 0, { term: 1, commit: 0 }));
    one.tick(10);
    one.receive(3, { kind: "vote", term: term(2), last: idAt([], 0), transfer: false });
    expect(one.sent("vote-response")).toMatchObject([{ message: { granted: true } }]);
    one.receive(2, append(createLog([1]), 0, 1, { term: 1, commit: 1 }));
    expect(one.status).toMatchObject({ last: { index: 0 }, commit: 0 });
  });

  it("nats-server #7955: entries of former terms are committed only together with an entry of the leader's own term", () => {
    const one = new LoneMember({ terms: [1, 1, 2] });
    one.elect(2);
    for (const follower of [2, 3]) one.acknowledge(follower, 3);
    expect(one.status).toMatchObject({ term: 3, commit: 0, established: false });
    one.acknowledge(2, 4);
    expect(one.status).toMatchObject({ commit: 4, established: true });
  });

  it("nats-server #6944: entries of former terms are not committed when a follower gets them", () => {
    const scene = new RaftScene("add-nodes 3 append-bytes=1", "campaign n1", "stabilize");
    scene.play("propose n1 a b", "persist n1", "drop", "crash n1"); // only n1 has a and b
    scene.play("campaign n2", "deliver", "deliver", "persist n2", "deliver", "persist n3", "deliver");
    expect(scene.status("n2")).toContain("leader term=2");
    scene.play("persist n2", "drop", "crash n2"); // and only n2 has the first entry of term 2
    scene.play("restart n1");
    for (const election of [2, 3]) {
      scene.play("campaign n1", "deliver", "deliver", "persist n1 n3", "deliver", "persist n3", "deliver");
      expect(scene.status("n1")).toContain(election === 2 ? "follower term=2" : "leader term=3");
    }
    // n3 gets a and b one by one, but not the first entry of term 3.
    scene.play("persist n1");
    for (let round = 0; round < 3; round += 1) {
      scene.play("deliver to=n3 count=1", "persist n3", "deliver to=n1", "persist n1");
      expect(scene.status("n1")).toContain("commit=1 ");
    }
    expect(scene.status("n3")).toContain("last=3@1");
    // So n3 may vote for n2, which replaces a and b. No client was told that they are committed.
    scene.play("crash n1", "drop", "restart n2", "campaign n2", "stabilize n2 n3");
    scene.play("tick n2 n3 count=20", "stabilize n2 n3");
    expect(linesWith(scene.play("raft-log n2 n3"), "2@2")).toHaveLength(2);
  });

  it("Redpanda #17895: a delayed append of known entries truncates nothing behind them", () => {
    const one = new LoneMember({ terms: [1, 1, 1, 1], commit: 4 });
    one.clear();
    one.receive(2, append(createLog([1, 1, 1, 1]), 1, 2, { term: 1, commit: 1 }));
    expect(one.status).toMatchObject({ last: { index: 4 }, commit: 4 });
    expect(one.effectsOfKind("persist")).toEqual([]);
    expect(appended(one)).toEqual([{ kind: "accepted", match: 2 }]);
  });

  it("Redpanda #25018: a delayed append that begins with the first entry truncates nothing either", () => {
    const one = new LoneMember({ terms: [1, 1, 1], commit: 3 });
    one.clear();
    one.receive(2, append(createLog([1, 1, 1]), 0, 2, { term: 1, commit: 2 }));
    expect(one.status.last.index).toBe(3);
    expect([one.effectsOfKind("persist"), appended(one)]).toEqual([[], [{ kind: "accepted", match: 2 }]]);
  });

  it("Redpanda #3003: a write is acknowledged only if its entry is committed, not because it was in the log once", () => {
    const one = new LoneMember({ terms: [1] });
    one.elect(2); // entry 2 is the first of term 2
    one.clear();
    one.propose("x");
    // Deposed, and its entries are replaced.
    one.receive(3, append(createLog([1, 3]), 1, 2, { term: 3, commit: 1 }));
    const outcome = { kind: "accepted", match: logIndex(3) } as const;
    // The awaited entry, too late.
    one.receive(2, { kind: "append-response", term: term(2), round: 0, outcome });
    // The index that the response waits for.
    expect(one.effectsOfKind("proposed")).toMatchObject([{ index: 3, term: 2 }]);
    expect(one.status).toMatchObject({ last: { term: 3, index: 2 }, commit: 1 });
    expect(one.effectsOfKind("apply").flatMap(({ entries }) => entries)).toMatchObject([{ index: 1 }]);
  });

  it("Redpanda #31642: an entry that is committed before it is on disk is applied once it is", () => {
    const one = new LoneMember({ term: 1 });
    one.defersWrites = true;
    one.receive(2, append(createLog([1]), 0, 1, { term: 1, commit: 1 }));
    expect(one.effectsOfKind("apply")).toEqual([]);
    one.persist();
    expect(one.effectsOfKind("apply").flatMap(({ entries }) => entries)).toMatchObject([{ index: 1 }]);
  });

  it("etcd #10167: without a quorum a leader accepts a limited number of writes, and refuses the rest", () => {
    const one = new LoneMember({ uncommittedBytesMax: 300 });
    one.elect(2);
    for (let times = 0; times < 10; times += 1) one.propose("x".repeat(50));
    expect(one.effectsOfKind("proposed").length).toBeLessThan(4);
    expect(one.effectsOfKind("proposal-refused").at(-1)).toMatchObject({ reason: "overloaded" });
    one.acknowledge(2, one.status.last.index);
    one.clear();
    one.propose("again");
    expect(one.effectsOfKind("proposed")).toHaveLength(1);
  });

  it("etcd-io/raft #11: the limit includes uncommitted entries of former leaders", () => {
    const one = new LoneMember({ terms: [1, 1, 1, 2, 2, 2], uncommittedBytesMax: 300 });
    one.elect(2);
    one.clear();
    one.propose("x");
    expect(one.effectsOfKind("proposal-refused")).toMatchObject([{ reason: "overloaded" }]);
    one.acknowledge(2, 7); // the first entry of the term, and all entries before it
    expect(one.status.commit).toBe(7);
    for (let times = 0; times < 3; times += 1) one.propose("x");
    expect(one.effectsOfKind("proposed")).toHaveLength(3);
  });

  it("etcd-io/raft, append ABA: a finished write to disk doesn't count for an entry that has replaced the written one", () => {
    const one = new LoneMember({ term: 1 });
    one.defersWrites = true;
    one.receive(2, append(createLog([1, 1]), 0, 2, { term: 1, commit: 0 }));
    one.receive(3, { kind: "heartbeat", term: term(2), round: 1, commit: logIndex(0) });
    one.receive(3, append(createLog([1, 2]), 0, 2, { term: 2, commit: 0 }));
    one.persist(2); // on disk are the first leader's entries and the new term
    one.receive(3, append(createLog([1, 2]), 2, 2, { term: 2, commit: 0 }));
    expect(appended(one).filter((outcome) => outcome.kind === "accepted" && outcome.match === 2)).toEqual([]);
    expect(one.status).toMatchObject({ last: { term: 2, index: 2 }, durable: 1 });
    one.persist();
    expect(one.sent("append-response").at(-1)).toMatchObject({ to: 3, message: { outcome: { match: 2 } } });
  });
});
