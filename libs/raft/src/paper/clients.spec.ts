import { LoneMember, term } from "../../testing/lone-member";

/** Raft paper, section 8 (and thesis §6.3, §6.4). */

function established(): LoneMember {
  const one = new LoneMember();
  one.elect(2);
  one.acknowledge(2, 1);
  one.clear();
  return one;
}

const respond = (now: number, round: number) =>
  ({ kind: "heartbeat-response", term: term(now), round, needsSnapshot: false }) as const;

describe("Commands (§8)", () => {
  it("are taken only by the leader", () => {
    const one = new LoneMember();
    const id = one.propose("x");
    expect(one.effectsOfKind("proposal-refused")).toMatchObject([{ id, reason: "not-leader" }]);
    expect(one.status.last.index).toBe(0);
  });

  it("are taken only in the term that the client expects, so a late one isn't executed after a refusal elsewhere", () => {
    const one = established();
    one.propose("x", 2);
    one.propose("y", 0);
    expect(one.effectsOfKind("proposal-refused").map(({ reason }) => reason)).toEqual([
      "wrong-term",
      "wrong-term",
    ]);
    expect(one.status.last.index).toBe(1);
  });

  it("get an index from the leader and are applied there, which is the response to the client", () => {
    const one = established();
    const id = one.propose("x");
    expect(one.effectsOfKind("proposed")).toMatchObject([{ id, index: 2, term: 1 }]);
    one.acknowledge(2, 2);
    expect(one.effectsOfKind("apply").flatMap(({ entries }) => entries)).toMatchObject([
      { index: 2, term: 1 },
    ]);
  });

  it("are refused while too many are uncommitted, and a refused command is never executed", () => {
    const one = new LoneMember({ uncommittedBytesMax: 200 });
    one.elect(2);
    for (let times = 0; times < 5; times += 1) one.propose("x".repeat(60));
    expect(one.effectsOfKind("proposal-refused").map(({ reason }) => reason)).toContain("overloaded");
    expect(one.effectsOfKind("proposed").length + one.effectsOfKind("proposal-refused").length).toBe(5);
  });
});

describe("Reads (§8)", () => {
  it("wait until the leader has committed an entry of its own term (first measure)", () => {
    const one = new LoneMember({ terms: [1], commit: 1 });
    one.elect(2);
    one.clear();
    const id = one.read();
    one.tick();
    one.receive(2, respond(2, one.sent("heartbeat").at(-1)!.message.round));
    expect(one.effectsOfKind("read-ready")).toEqual([]);
    one.acknowledge(2, 2);
    one.tick();
    one.receive(2, respond(2, one.sent("heartbeat").at(-1)!.message.round));
    expect(one.effectsOfKind("read-ready")).toMatchObject([{ ids: [id], index: 2 }]);
  });

  it("wait until a majority has answered a round that was sent after the read arrived (second measure)", () => {
    const one = established();
    one.tick();
    const before = one.sent("heartbeat")[0]!.message.round;
    one.clear();
    const id = one.read();
    const after = one.sent("heartbeat")[0]!.message.round;
    expect(after).toBeGreaterThan(before);
    one.receive(2, respond(1, before));
    expect(one.effectsOfKind("read-ready")).toEqual([]);
    one.receive(2, respond(1, after));
    expect(one.effectsOfKind("read-ready")).toMatchObject([{ ids: [id], index: 1 }]);
  });

  it("get the commit index of their arrival, not of their confirmation", () => {
    const one = established();
    one.read();
    const { round } = one.sent("heartbeat")[0]!.message;
    one.propose("x");
    one.acknowledge(2, 2, 0);
    one.receive(3, respond(1, round));
    expect(one.effectsOfKind("read-ready")).toMatchObject([{ index: 1 }]);
  });

  it("fail when the leader is deposed", () => {
    const one = established();
    const id = one.read();
    one.receive(3, { kind: "heartbeat-response", term: term(2), round: 0, needsSnapshot: false });
    expect(one.effectsOfKind("read-failed")).toMatchObject([{ ids: [id], reason: "leader-changed" }]);
    expect(one.effectsOfKind("read-ready")).toEqual([]);
  });

  it("need no confirmation if the leader is the only voter", () => {
    const one = new LoneMember({ voters: 1 });
    one.elect();
    const id = one.read();
    expect(one.effectsOfKind("read-ready")).toMatchObject([{ ids: [id], index: 1 }]);
  });
});
