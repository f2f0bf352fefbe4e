import { logIndex, LoneMember, member, term } from "../../testing/lone-member";

const VOTE = { kind: "vote-response", term: term(1), granted: true } as const;
const LAST = { term: term(0), index: logIndex(0) };

describe("a campaign", () => {
  it("counts no vote as a pre-vote, and no pre-vote as a vote", () => {
    const one = new LoneMember({ term: 1 });
    one.tickUntilCampaign();
    one.receive(2, VOTE);
    expect(one.status.role).toBe("pre-candidate");
    one.preVote(2, true);
    one.preVote(3, true);
    expect(one.status.role).toBe("candidate");
  });

  it("counts no pre-vote for another term", () => {
    const one = new LoneMember({ term: 1 });
    one.tickUntilCampaign();
    one.receive(2, { kind: "pre-vote-response", term: term(1), granted: true, committed: undefined });
    expect(one.status.role).toBe("pre-candidate");
  });

  it("counts the first response of each voter", () => {
    const one = new LoneMember();
    one.becomeCandidate(2);
    one.receive(2, { ...VOTE, granted: false });
    one.receive(2, VOTE);
    expect(one.status.role).toBe("candidate");
  });

  it.each([
    ["a higher id", 1, 2, 2],
    ["a lower id", 2, 1, 4],
  ])("begins again soon beside a rival with %s", (_, id, rival, ticks) => {
    const one = new LoneMember({ id });
    one.becomeCandidate(rival);
    one.receive(rival, { kind: "vote", term: term(1), last: LAST, transfer: false });
    one.tick(ticks - 1);
    expect(one.status.role).toBe("candidate");
    one.tick(1);
    expect(one.status.role).toBe("pre-candidate");
  });

  it("gives the voters as much more time beside a rival as its own disk has needed", () => {
    const one = new LoneMember();
    one.tickUntilCampaign();
    one.defersWrites = true;
    one.preVote(2, true);
    one.receive(2, { kind: "vote", term: term(1), last: LAST, transfer: false });
    one.tick(3);
    one.persist();
    one.tick(4);
    one.receive(3, VOTE);
    expect(one.status.role).toBe("leader");
  });

  it("waits a whole election timeout for votes if it has no rival", () => {
    const one = new LoneMember();
    one.becomeCandidate(2);
    one.tick(9);
    expect(one.status.role).toBe("candidate");
  });

  it("ends when the members change", () => {
    const one = new LoneMember();
    one.becomeCandidate(2);
    one.step({ kind: "applied", index: logIndex(0), configuration: one.status.configuration });
    expect(one.status.role).toBe("follower");
  });

  it("ends at a heartbeat of the term's leader, whom the member then stays with", () => {
    const one = new LoneMember({ term: 1 });
    one.tickUntilCampaign();
    one.step({ kind: "campaign", term: term(1) });
    one.receive(2, { kind: "heartbeat", term: term(1), round: 1, commit: logIndex(0) });
    one.receive(3, { kind: "vote", term: term(1), last: LAST, transfer: true });
    expect(one.status).toMatchObject({ role: "follower", leader: member(2), vote: undefined });
  });

  it("doesn't begin for another term", () => {
    const one = new LoneMember({ term: 2 });
    one.step({ kind: "campaign", term: term(1) });
    expect(one.status.role).toBe("follower");
  });
});

describe("a voter", () => {
  it("grants no pre-vote for a term that it has reached", () => {
    const one = new LoneMember({ term: 1 });
    one.tick(10);
    one.receive(2, { kind: "pre-vote", term: term(1), last: LAST, committed: undefined });
    expect(one.sent("pre-vote-response")).toMatchObject([{ message: { granted: false } }]);
  });

  it("stores a vote in a term that it has entered before", () => {
    const one = new LoneMember({ term: 1 });
    one.receive(2, { kind: "vote", term: term(1), last: LAST, transfer: true });
    expect(one.effectsOfKind("persist")).toMatchObject([{ hardState: { vote: 2n } }]);
  });
});
