import { append, idAt, createLog } from "../../testing/log-fixtures";
import { logIndex, LoneMember, term } from "../../testing/lone-member";

const whole = createLog([1, 1, 2]);
/** The log has terms [1,1]. It once had entry 3 of term 2, and the member may have acknowledged it. */
const corrupt = (): LoneMember => new LoneMember({ terms: [1, 1], term: 2, repairUntil: idAt(whole, 3) });

describe("a member whose log has lost its end", () => {
  it.each<[string, readonly number[], boolean]>([
    ["ends as its own does now", [1, 1], false],
    ["is longer, but of an older term than the lost entries", [1, 1, 1, 1], false],
    ["holds the lost entries", [1, 1, 2], true],
    ["ends in a later term", [1, 3], true],
  ])("votes for a candidate whose log %s %j: %s", (_, terms, granted) => {
    const one = corrupt();
    one.tick(10);
    const last = idAt(createLog(terms), terms.length);
    one.receive(2, { kind: "pre-vote", term: term(4), last, committed: undefined });
    expect(one.sent("pre-vote-response")).toMatchObject([{ message: { granted } }]);
    one.receive(2, { kind: "vote", term: term(4), last, transfer: false });
    expect(one.sent("vote-response")).toMatchObject([{ message: { granted } }]);
  });

  it("does not campaign, even if its leader asks it to", () => {
    const one = corrupt();
    expect(one.tickUntilCampaign()).toBe(Infinity);
    one.receive(2, { kind: "heartbeat", term: term(2), round: 1, commit: logIndex(0) });
    one.receive(2, { kind: "timeout-now", term: term(2) });
    expect(one.status.role).toBe("follower");
  });

  it("answers no reads", () => {
    const one = corrupt();
    one.receive(2, { kind: "heartbeat", term: term(2), round: 1, commit: logIndex(0) });
    const id = one.read();
    expect(one.effectsOfKind("read-failed")).toMatchObject([{ ids: [id], reason: "no-leader" }]);
  });

  it("ends the repair once its disk holds the lost entries again, not before", () => {
    const one = corrupt();
    one.defersWrites = true;
    one.receive(2, append(whole, 2, 3, { term: 2, commit: 0 }));
    expect(one.status.repairUntil).toEqual(idAt(whole, 3));
    one.persist();
    expect(one.status.repairUntil).toBeUndefined();
    expect(one.effectsOfKind("repaired")).toHaveLength(1);
    expect(one.tickUntilCampaign()).toBeLessThan(Infinity);
  });

  // The lost writes had replaced entry 4 of term 1 by one of term 2. Without them, the entry of term 1 is
  // back.
  describe("also replaces the old entries that came back", () => {
    const leaders = createLog([1, 1, 1, 2, 2, 2]);
    const setBack = (applied: number, terms: readonly number[]): LoneMember =>
      new LoneMember({ terms, term: 2, commit: 1, applied, repairUntil: idAt(leaders, 6) });

    it.each([
      ["ahead of its log", 6, [1, 1, 1, 1]],
      ["within its log", 5, [1, 1, 1, 1, 1, 1, 1]],
    ])("does not treat old entries as committed, although its state is %s", (_, applied, terms) => {
      const one = setBack(applied, terms);
      expect(one.status.commit).toBe(1);
      one.receive(2, append(leaders, 3, 6, { term: 2, commit: 6 }));
      expect(one.status).toMatchObject({ commit: 6, repairUntil: undefined });
      expect(one.effectsOfKind("apply").flatMap(({ entries }) => entries)).toEqual(leaders.slice(applied));
    });

    it.each([
      ["knows of the loss", idAt(leaders, 6)],
      ["does not know of the loss", undefined],
    ])(
      "ignores a heartbeat's commit index for entries that it acknowledged before a restart, if it %s",
      (_, repairUntil) => {
        const one = new LoneMember({
          terms: [1, 1, 1, 1, 1, 1, 1],
          term: 2,
          commit: 1,
          applied: 1,
          repairUntil,
        });
        const heartbeat = { kind: "heartbeat", term: term(2), round: 1, commit: logIndex(6) } as const;
        one.receive(2, heartbeat);
        expect(one.status.commit).toBe(1);
        one.receive(2, append(leaders, 3, 6, { term: 2, commit: 1 }));
        one.receive(2, heartbeat);
        expect(one.status.commit).toBe(6);
      },
    );
  });
});
