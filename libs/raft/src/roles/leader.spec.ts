import { createLog } from "../../testing/log-fixtures";
import { logIndex, LoneMember, member, term } from "../../testing/lone-member";

/** Leads term 2, and has committed entry 4 with member 2. */
function leader(): LoneMember {
  const one = new LoneMember({ terms: [1, 1, 1], logKeepBytesMax: 100 });
  one.elect(2);
  one.acknowledge(2, 4);
  return one;
}

const beat = (one: LoneMember, from: number, needsSnapshot: boolean, round = 0): void =>
  one.receive(from, { kind: "heartbeat-response", term: term(2), round, needsSnapshot });

describe("a leader", () => {
  it("ignores all about a stranger", () => {
    const one = leader();
    const before = one.status;
    const [stranger, view] = [
      member(9),
      { term: term(1), index: logIndex(3), configuration: before.configuration },
    ];
    beat(one, 9, true);
    one.receive(9, { kind: "timeout-now", term: term(2) }, 2);
    one.step(
      { kind: "unreachable", member: stranger },
      { kind: "snapshot-opened", to: stranger, transfer: 1, at: view },
      { kind: "snapshot-closed", to: stranger, transfer: 1 },
    );
    expect(one.status).toEqual(before);
  });

  it("stops at a response to what it has never sent", () => {
    expect(() => leader().acknowledge(2, 5)).toThrow("only entries that it was sent");
    expect(() => leader().acknowledge(2, 4, 99)).toThrow("only rounds that were sent");
  });

  it("takes no commit index from a candidate", () => {
    const one = leader();
    one.propose("x");
    const last = one.status.last;
    one.receive(3, { kind: "pre-vote", term: term(3), last, committed: last });
    expect(one.status.commit).toBe(4);
  });

  it("refuses an empty configuration entry, and a configuration without voters", () => {
    const data = new Uint8Array();
    expect(() =>
      leader().step({ kind: "propose-configuration", id: 1, expectedTerm: term(2), data }),
    ).toThrow("leader's own");
    const configuration = { incoming: [], outgoing: [], learners: [] };
    expect(() => leader().step({ kind: "applied", index: logIndex(4), configuration })).toThrow(
      "has a voter",
    );
  });

  it.each([
    [3, ["not-a-voter"]],
    [2, []],
  ])("ends a transfer to member 3 if member %i is removed: %j", (removed, outcomes) => {
    const one = leader();
    one.change({ kind: "remove", member: member(removed) });
    one.step({ kind: "transfer-leadership", id: 9, to: member(3) });
    one.acknowledge(2, 5);
    expect(one.effectsOfKind("transfer-ended").map(({ outcome }) => outcome)).toEqual(outcomes);
  });

  it("reports that another member has won its transfer", () => {
    const one = leader();
    one.step({ kind: "transfer-leadership", id: 9, to: member(3) });
    one.receive(2, { kind: "heartbeat", term: term(3), round: 1, commit: logIndex(0) });
    expect(one.effectsOfKind("transfer-ended")).toMatchObject([{ outcome: "another-leader" }]);
  });

  it("commits what the remaining voters have, once it has removed one", () => {
    const one = new LoneMember({ voters: 4 });
    one.elect(2, 3);
    for (const id of [2, 3]) one.acknowledge(id, 1);
    one.change({ kind: "remove", member: member(4) });
    one.propose("x");
    one.acknowledge(2, 3);
    one.acknowledge(3, 2);
    expect(one.status.commit).toBe(3);
  });
});

describe("a leader that sends a snapshot", () => {
  function sending(index = 3): { one: LoneMember; transfer: number } {
    const one = leader();
    beat(one, 3, true);
    const { transfer } = one.effectsOfKind("open-snapshot")[0]!;
    const view = { term: term(1), index: logIndex(index), configuration: one.status.configuration };
    one.step({ kind: "snapshot-opened", to: member(3), transfer, at: view });
    one.clear();
    return { one, transfer };
  }

  it.each([
    ["its view", 0, 1],
    ["an earlier view", 1, 0],
  ])("after the end of %s opens another one or not", (_, earlier, opened) => {
    const { one, transfer } = sending();
    one.step({ kind: "snapshot-closed", to: member(3), transfer: transfer - earlier });
    beat(one, 3, true);
    expect(one.effectsOfKind("open-snapshot").filter((open) => open.transfer !== transfer)).toHaveLength(
      opened,
    );
    expect([one.effectsOfKind("open-snapshot").length, one.effectsOfKind("close-snapshot")]).toEqual([
      opened,
      [],
    ]);
  });

  it("gives up a view that its log no longer continues", () => {
    const { one, transfer } = sending(2);
    one.step({
      kind: "compacted",
      at: { term: term(1), index: logIndex(3) },
      chain: createLog([1, 1, 1])[2]!.chain,
    });
    beat(one, 3, true);
    beat(one, 3, true);
    expect([one.sent("install-snapshot"), one.effectsOfKind("close-snapshot")]).toMatchObject([
      [],
      [{ transfer }],
    ]);
  });

  it("keeps four times as much log for the receiver, and asks for each compaction once", () => {
    const compactions = (one: LoneMember): number[] => {
      for (let times = 0; times < 2; times += 1) one.step({ kind: "applied-durably", index: logIndex(4) });
      return one.effectsOfKind("compact").map(({ upTo }) => upTo);
    };
    const { one } = sending();
    expect([compactions(one), compactions(leader())]).toEqual([[], [4]]);
    expect(() => one.step({ kind: "applied-durably", index: logIndex(3) })).toThrow("never moves back");
  });
});
