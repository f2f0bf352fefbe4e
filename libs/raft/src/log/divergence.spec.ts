import { logIndex, LoneMember, term } from "../../testing/lone-member";

describe("a candidate with the latest term, after disks have gone back in time", () => {
  /**
   * Campaigns once. Member 2 grants the pre-vote, and knows the entry of this term at index 2 to be
   * committed.
   */
  function campaign(one: LoneMember, committedTerm: number): number {
    let ticks = 0;
    for (one.clear(); one.sent("pre-vote").length === 0; ticks += 1) one.tick();
    const committed = { term: term(committedTerm), index: logIndex(2) };
    one.receive(2, { kind: "pre-vote-response", term: term(one.status.term + 1), granted: true, committed });
    return ticks;
  }

  function ticksUntilElection(one: LoneMember): number {
    campaign(one, 2);
    let ticks = 0;
    while (one.status.role !== "candidate" && ticks < 1000) ticks += campaign(one, 2);
    return ticks;
  }

  it("counts a voter whose committed entry it has", () => {
    const one = new LoneMember({ terms: [1, 1, 5] });
    campaign(one, 1);
    expect(one.status).toMatchObject({ role: "candidate", term: 6 });
  });

  it("leaves the others ten election timeouts, if it lacks that entry", () => {
    const ticks = ticksUntilElection(new LoneMember({ terms: [1, 1, 5] }));
    expect(ticks).toBeGreaterThanOrEqual(100);
    expect(ticks).toBeLessThan(120);
  });

  it("waits as long again after it has had a leader", () => {
    const one = new LoneMember({ terms: [1, 1, 5] });
    ticksUntilElection(one);
    one.receive(3, { kind: "heartbeat", term: term(7), round: 1, commit: logIndex(0) });
    expect(ticksUntilElection(one)).toBeGreaterThanOrEqual(100);
  });
});

it("a core tells its commit index, its last index, and the entries that it lacks", () => {
  const { raft } = new LoneMember({ terms: [1, 1, 5], commit: 2 });
  const lacking = [1, 2].map((one) => raft.lacksEntry({ term: term(one), index: logIndex(2) }));
  expect([raft.commit, raft.lastIndex, lacking]).toEqual([2, 3, [false, true]]);
});
