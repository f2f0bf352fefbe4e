import { RAFT_DEFAULTS } from "../../../libs/raft/src/options";
import { logIndex, LoneMember, member, term } from "../../../libs/raft/testing/lone-member";
import { linesWith, RaftScene } from "./raft-scenario";

const respond = (now: number, round: number) =>
  ({ kind: "heartbeat-response", term: term(now), round, needsSnapshot: false }) as const;

function established(voters = 3): LoneMember {
  const one = new LoneMember({ voters });
  one.elect(...[2, 3].slice(0, voters >> 1));
  for (const follower of [2, 3].slice(0, voters >> 1)) one.acknowledge(follower, 1);
  one.clear();
  return one;
}

describe("linearizable reads", () => {
  it("etcd #20418, etcd-io/raft #397: late responses to the first round of a read don't confirm its repetition", () => {
    const one = established();
    const ask = { kind: "read-index", id: 7 } as const;
    one.step(ask);
    const first = one.sent("heartbeat").at(-1)!.message.round;
    one.step(ask); // repeated under the same id, while the responses are on the way
    one.receive(2, respond(1, first));
    expect(one.effectsOfKind("read-ready")).toMatchObject([{ ids: [7] }]); // answers to the first round
    const second = one.sent("heartbeat").at(-1)!.message.round;
    expect(second).toBeGreaterThan(first);
    one.receive(3, respond(1, first));
    expect(one.effectsOfKind("read-ready")).toHaveLength(1);
    one.receive(3, respond(1, second));
    expect(one.effectsOfKind("read-ready")).toHaveLength(2);
  });

  it("etcd #20418: a paused leader answers no read while another one leads, despite earlier confirmations", () => {
    const scene = new RaftScene("add-nodes 3", "campaign n1", "stabilize");
    scene.play("tick n1", "deliver to=n2,n3 kind=heartbeat"); // the responses are delayed, and n1 pauses
    scene.play("campaign n2", "stabilize n2 n3", "propose n2 newer", "stabilize n2 n3");
    expect(scene.status("n2")).toContain("leader term=2");
    const lines = scene.play("read n1 1", "deliver to=n1 kind=heartbeat-response count=2");
    expect(linesWith(lines, "n2 ->")).toEqual([]);
    expect(linesWith(lines, "ready")).toEqual([]);
    expect(scene.status("n1")).toContain("leader term=1");
    expect(linesWith(scene.play("stabilize"), "read 1 failed: leader-changed")).toHaveLength(1);
  });

  it("etcd #7331: a new leader answers no read before it has committed an entry of its own term", () => {
    // Entry 2 may be committed, but the new leader doesn't know.
    const one = new LoneMember({ terms: [1, 1], commit: 1 });
    one.elect(2);
    one.clear();
    const id = one.read();
    one.tick();
    one.receive(2, respond(2, one.sent("heartbeat").at(-1)!.message.round));
    expect(one.effectsOfKind("read-ready")).toEqual([]);
    one.acknowledge(2, 3);
    one.tick();
    one.receive(2, respond(2, one.sent("heartbeat").at(-1)!.message.round));
    expect(one.effectsOfKind("read-ready")).toMatchObject([{ ids: [id], index: 3 }]);
  });

  it("TiKV #9239: a new leader answers at an index of its own term, not at its old commit index", () => {
    const scene = new RaftScene("add-nodes 3", "campaign n1", "stabilize", "propose n1 a");
    // Committed, but n2 doesn't know.
    scene.play("persist n1", "deliver to=n2,n3", "persist n2 n3", "deliver to=n1");
    scene.play("drop", "transfer n1 n2");
    expect(scene.status("n2")).toContain("commit=1");
    scene.play("deliver to=n2 kind=timeout-now", "persist n2");
    scene.play("deliver to=n1,n3 kind=vote", "persist n1 n3", "deliver to=n2 kind=vote-response");
    expect(scene.status("n2")).toContain("leader term=2");
    const lines = [...scene.play("read n2 1"), ...scene.play("stabilize")];
    expect(linesWith(lines, "n2 read 1 ready")).toEqual(["n2 read 1 ready at 3"]);
  });

  it("TiKV #4680: a read gets its own round while another one waits, also during a transfer", () => {
    const one = established();
    const first = one.read();
    const { round } = one.sent("heartbeat")[0]!.message;
    one.step({ kind: "transfer-leadership", id: 90, to: member(3) });
    one.clear();
    const second = one.read();
    one.receive(2, respond(1, round));
    expect(one.effectsOfKind("read-ready").flatMap(({ ids }) => ids)).toEqual([first]);
    const next = one.sent("heartbeat")[0]!.message.round;
    expect(next).toBeGreaterThan(round);
    one.receive(2, respond(1, next));
    expect(one.effectsOfKind("read-ready").flatMap(({ ids }) => ids)).toEqual([first, second]);
  });

  it("etcd #11483: a read that cannot be answered is refused, not forgotten", () => {
    const follower = new LoneMember({ term: 1 });
    const lost = follower.read();
    expect(follower.effectsOfKind("read-failed")).toMatchObject([{ ids: [lost], reason: "no-leader" }]);
    const leader = established();
    leader.receive(2, { kind: "read-index", term: term(1), id: 5 });
    leader.receive(3, respond(2, 0));
    expect(leader.sent("read-index-response")).toMatchObject([
      { to: 2, message: { id: 5, index: undefined } },
    ]);
  });

  it("etcd-io/raft #105: a cluster of one never reads older data than it has answered, also after a crash", () => {
    // The commit index on disk is old: 1, although entries 2 and 3 were applied and answered.
    const one = new LoneMember({ voters: 1, terms: [1, 1, 1], commit: 1 });
    one.defersWrites = true;
    one.tickUntilCampaign();
    one.persist(); // its vote; the first entry of its term is being written
    expect(one.status).toMatchObject({ role: "leader", commit: 1 });
    const id = one.read();
    expect(one.effectsOfKind("read-ready")).toEqual([]);
    one.persist();
    expect(one.effectsOfKind("read-ready")).toMatchObject([{ ids: [id], index: 4 }]);
  });

  it("etcd #21375: a response of the former leader doesn't count once another one leads", () => {
    const one = new LoneMember({ terms: [1], term: 1, commit: 1 });
    one.receive(2, { kind: "heartbeat", term: term(1), round: 1, commit: logIndex(1) });
    const id = one.read();
    const asked = one.sent("read-index").at(-1)!.message;
    one.receive(3, { kind: "heartbeat", term: term(2), round: 1, commit: logIndex(1) });
    expect(one.effectsOfKind("read-failed")).toMatchObject([{ ids: [id], reason: "leader-changed" }]);
    const again = one.read(); // sent again, to the new leader
    one.receive(2, { kind: "read-index-response", term: term(1), id: asked.id, index: logIndex(1) });
    expect(one.effectsOfKind("read-ready")).toEqual([]);
    const { id: now } = one.sent("read-index").at(-1)!.message;
    expect(now).not.toBe(asked.id);
    one.receive(3, { kind: "read-index-response", term: term(2), id: now, index: logIndex(1) });
    expect(one.effectsOfKind("read-ready")).toMatchObject([{ ids: [again] }]);
  });

  it("raft-rs #368: a read that waits for a removed member is confirmed by the others", () => {
    const one = new LoneMember({ voters: 2 });
    one.elect(2);
    one.acknowledge(2, 1);
    one.change({ kind: "remove", member: member(2) });
    one.clear();
    const id = one.read();
    expect(one.effectsOfKind("read-ready")).toEqual([]);
    one.acknowledge(2, 2); // it has the entry that removes it, and stays silent
    expect(one.effectsOfKind("read-ready")).toMatchObject([{ ids: [id] }]);
  });

  it("raft-rs #140: there are no lease reads, so none can run without check-quorum", () => {
    expect(Object.keys(RAFT_DEFAULTS).filter((name) => /lease|readOnly/i.test(name))).toEqual([]);
    const cutOff = established();
    cutOff.read();
    cutOff.tick(30);
    expect(cutOff.effectsOfKind("read-ready")).toEqual([]);
    expect(cutOff.effectsOfKind("read-failed")).toHaveLength(1);
    expect(cutOff.status.role).not.toBe("leader");
  });

  it("Redpanda #10921: a member that does not lead confirms nothing to others", () => {
    const one = new LoneMember({ terms: [1], term: 1, commit: 1 });
    one.receive(2, { kind: "read-index", term: term(1), id: 3 });
    expect(one.sent("read-index-response")).toMatchObject([{ to: 2, message: { index: undefined } }]);
  });
});
