import { crcChainHash } from "../chain-hash";
import { configurationData } from "../../testing/configuration-data";
import { logIndex, LoneMember, member, term } from "../../testing/lone-member";
import { append, idAt, createLog } from "../../testing/log-fixtures";

/**
 * Raft paper, section 6 (and thesis §4), with one departure that the README explains: a configuration takes
 * effect when it is applied.
 */

/** The established leader of `voters` members that all hold its log. */
function leader(voters = 3): LoneMember {
  const one = new LoneMember({ voters });
  const others = Array.from({ length: voters - 1 }, (_, other) => other + 2);
  one.elect(...others.slice(0, voters >> 1));
  for (const other of others) one.acknowledge(other, 1);
  expect(one.status.established).toBe(true);
  one.clear();
  return one;
}

describe("Joint consensus (§6)", () => {
  const replace = { kind: "replace", member: member(3), by: member(4) } as const;

  it("a majority of only the new voters, or of only the old ones, commits nothing", () => {
    const one = leader();
    one.change(replace);
    one.acknowledge(2, 2);
    expect(one.status.configuration).toMatchObject({ incoming: [1n, 2n, 4n], outgoing: [1n, 2n, 3n] });
    const { index } = one.status.last; // the entry that ends the joint configuration is in the log
    one.acknowledge(4, index);
    // Members 1 and 4 are a majority of {1,2,4}, but 1 alone is none of {1,2,3}.
    expect(one.status.commit).toBe(2);
    one.acknowledge(3, index);
    expect(one.status.commit).toBe(index);
  });

  it("nobody is elected without majorities of both sets of voters", () => {
    const one = leader();
    one.change(replace);
    one.acknowledge(2, 2);
    one.tick(11); // nobody answers, so it becomes a follower
    one.clear();
    one.tickUntilCampaign();
    expect(
      one
        .sent("pre-vote")
        .map(({ to }) => to)
        .sort(),
    ).toEqual([2, 3, 4]);
    one.preVote(4, true);
    expect(one.status.role).toBe("pre-candidate");
    one.preVote(3, true);
    expect(one.status.role).toBe("candidate");
  });

  it("the leader ends the joint configuration by itself, and takes no other change before", () => {
    const one = leader();
    one.change(replace);
    one.acknowledge(2, 2);
    one.clear();
    const id = one.change({ kind: "remove", member: member(2) });
    expect(one.effectsOfKind("proposal-refused")).toMatchObject([{ id, reason: "configuration-pending" }]);
    one.acknowledge(2, 3);
    expect(one.status.configuration).toMatchObject({ incoming: [1n, 2n, 4n], outgoing: [] });
  });

  it("ordinary entries are still committed", () => {
    const one = leader();
    one.change(replace);
    one.acknowledge(2, 2);
    one.propose("meanwhile");
    one.acknowledge(2, 4);
    expect(one.status.commit).toBe(4);
  });
});

describe("Single changes (thesis §4.1, and its later correction)", () => {
  it("the next change is refused until the one before is applied", () => {
    const one = leader();
    one.defersApplies = true;
    one.change({ kind: "add-voter", member: member(4) });
    one.change({ kind: "remove", member: member(2) });
    one.acknowledge(2, 2);
    one.change({ kind: "remove", member: member(2) });
    expect(one.effectsOfKind("proposal-refused").map(({ reason }) => reason)).toEqual([
      "configuration-pending",
      "configuration-pending",
    ]);
    one.apply(); // applies the leader's first entry
    one.apply();
    one.clear();
    one.change({ kind: "remove", member: member(2) });
    expect(one.effectsOfKind("proposed")).toHaveLength(1);
  });

  it("a change is refused before an entry of the leader's own term is committed", () => {
    const one = new LoneMember();
    one.elect(2);
    one.change({ kind: "add-voter", member: member(4) });
    expect(one.effectsOfKind("proposal-refused")).toMatchObject([{ reason: "not-established" }]);
  });

  it("no member acts on a change before its commit is durable", () => {
    const one = leader();
    one.change({ kind: "remove", member: member(3) });
    one.clear();
    one.defersWrites = true;
    one.acknowledge(2, 2);
    expect(one.effectsOfKind("persist")).toMatchObject([{ hardState: { commit: 2 } }]);
    expect(one.effectsOfKind("apply")).toEqual([]);
    expect(one.sent("append").filter(({ message }) => message.commit >= 2)).toEqual([]);
    one.persist();
    expect(one.effectsOfKind("apply")).toHaveLength(1);
    expect(one.sent("append").map(({ message }) => message.commit)).toContain(2);
  });
});

describe("New members (§6, first issue)", () => {
  it("a learner gets the log, but does not count in majorities", () => {
    const one = leader();
    one.change({ kind: "add-learner", member: member(4) });
    one.acknowledge(2, 2);
    expect(one.sent("append").some(({ to }) => to === 4)).toBe(true);
    one.propose("x");
    one.acknowledge(4, 3);
    expect(one.status.commit).toBe(2);
  });

  it("a learner does not campaign, but votes: the candidate may have a newer configuration", () => {
    const one = new LoneMember({ voters: 3, learners: [1], term: 1 });
    one.tick(60);
    expect(one.status.role).toBe("follower");
    one.receive(2, { kind: "vote", term: term(2), last: idAt([], 0), transfer: false });
    expect(one.sent("vote-response")).toMatchObject([{ to: 2, message: { granted: true } }]);
  });
});

describe("Leaders that are not in the new configuration (§6, second issue)", () => {
  it("a removed leader completes its removal, transfers the leadership, and never campaigns again", () => {
    const one = leader();
    one.change({ kind: "remove", member: member(1) });
    expect(one.status.role).toBe("leader");
    one.acknowledge(2, 2);
    expect(one.status).toMatchObject({ role: "follower", configuration: { incoming: [2n, 3n] } });
    expect(one.sent("timeout-now")).toMatchObject([{ to: 2 }]);
    one.tick(60);
    expect(one.status.role).toBe("follower");
  });

  it("a removed leader tells the commit index in its responses, because the others may not know of its removal", () => {
    const one = leader();
    one.change({ kind: "remove", member: member(1) });
    one.propose("nobody else has it");
    one.acknowledge(2, 2);
    one.clear();
    const [last, committed] = [idAt(createLog([1, 1]), 2), { term: term(1), index: logIndex(1) }];
    one.receive(2, { kind: "pre-vote", term: term(2), last, committed });
    expect(one.sent("pre-vote-response")).toMatchObject([
      { message: { granted: false, committed: { term: 1, index: 2 } } },
    ]);
  });
});

describe("Removed members (§6, third issue)", () => {
  it("a member that hears its leader ignores candidates and their terms", () => {
    const one = new LoneMember({ terms: [1], term: 1 });
    one.receive(2, { kind: "heartbeat", term: term(1), round: 1, commit: logIndex(1) });
    one.tick(9);
    one.clear();
    one.receive(3, {
      kind: "vote",
      term: term(9),
      last: { term: term(8), index: logIndex(9) },
      transfer: false,
    });
    expect(one.effectsOfKind("send")).toEqual([]);
    expect(one.status).toMatchObject({ term: 1, leader: member(2) });
  });

  it("a leader ignores candidates and their terms", () => {
    const one = leader();
    one.receive(3, {
      kind: "vote",
      term: term(9),
      last: { term: term(8), index: logIndex(9) },
      transfer: false,
    });
    expect(one.status).toMatchObject({ role: "leader", term: 1 });
  });

  it("a restarted member ignores candidates for one timeout, because it may have heard a leader before", () => {
    const one = new LoneMember({ terms: [1] });
    one.tick(9);
    one.receive(3, { kind: "vote", term: term(2), last: idAt(createLog([1]), 1), transfer: false });
    expect(one.status.term).toBe(1);
    one.tick();
    one.receive(3, { kind: "vote", term: term(2), last: idAt(createLog([1]), 1), transfer: false });
    expect(one.status).toMatchObject({ term: 2, vote: member(3) });
  });

  it("a candidate that its leader asked to campaign does get votes", () => {
    const one = new LoneMember({ terms: [1], term: 1 });
    one.receive(2, { kind: "heartbeat", term: term(1), round: 1, commit: logIndex(1) });
    one.receive(3, { kind: "vote", term: term(2), last: idAt(createLog([1]), 1), transfer: true });
    expect(one.sent("vote-response")).toMatchObject([{ to: 3, message: { granted: true } }]);
  });
});

describe("Members that do not know of a change yet (a configuration takes effect when it is applied)", () => {
  const remove = { kind: "remove", member: member(3) } as const;
  const bare = {
    term: term(1),
    index: logIndex(1),
    type: "configuration",
    data: configurationData(remove),
  } as const;
  const log = [{ ...bare, chain: crcChainHash(0, bare) }];
  const committed = idAt(log, 1);

  it("a member with a committed but unapplied change does not campaign: it may not know the voters", () => {
    const one = new LoneMember({ term: 1 });
    one.defersApplies = true;
    one.receive(2, append(log, 0, 1, { term: 1, commit: 1 }));
    expect(one.tickUntilCampaign()).toBe(Infinity);
    one.apply();
    expect(one.tickUntilCampaign()).toBeLessThan(20);
    expect(one.sent("pre-vote").map(({ to }) => to)).toEqual([2]);
  });

  it("a candidate learns of the change from any response, gives up, and asks the right voters next", () => {
    for (const granted of [true, false]) {
      const one = new LoneMember({ log });
      one.defersApplies = true;
      one.tickUntilCampaign();
      one.clear();
      one.receive(3, { kind: "pre-vote-response", term: term(granted ? 2 : 1), granted, committed });
      expect(one.status).toMatchObject({ role: "follower", term: 1, commit: 1 });
      one.apply();
      one.tickUntilCampaign();
      expect(one.sent("pre-vote").map(({ to }) => to)).toEqual([2]);
    }
  });

  it("a member learns of the change from a vote request, even from one that it refuses", () => {
    const longer = new LoneMember({ log: [...log, ...createLog([1, 1]).slice(1)] });
    longer.receive(2, { kind: "pre-vote", term: term(2), last: committed, committed });
    expect(longer.sent("pre-vote-response")).toMatchObject([{ message: { granted: false } }]);
    expect(longer.status).toMatchObject({ commit: 1, configuration: { incoming: [1n, 2n] } });
  });

  it("a hint about an entry that the member does not hold is ignored", () => {
    for (const other of [idAt(log, 2), { term: term(2), index: logIndex(1) }]) {
      const one = new LoneMember({ log, term: 3 });
      one.receive(2, { kind: "pre-vote", term: term(4), last: other, committed: other });
      expect(one.status.commit).toBe(0);
    }
  });
});
