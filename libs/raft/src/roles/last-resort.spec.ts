import { configurationData } from "../../testing/configuration-data";
import { append, idAt, createLog } from "../../testing/log-fixtures";
import { logIndex, LoneMember, member, term } from "../../testing/lone-member";
import { crcChainHash } from "../chain-hash";
import type { Configuration, Entry } from "../types";

const STUCK_TICKS = 30;
const log = createLog([1, 1, 2, 2]);

function ask(voter: LoneMember, last = idAt(log, 2)) {
  voter.clear();
  voter.receive(2, { kind: "pre-vote", term: term(9), last, committed: undefined });
  return voter.sent("pre-vote-response")[0]!.message;
}

describe("a voter with the longer log", () => {
  /** It is held, and has not read up to the committed changes of the voters. */
  function held(): LoneMember {
    const changes = log.map((entry) => ({ ...entry, type: "configuration" as const }));
    const voter = new LoneMember({ voters: 2, log: changes });
    voter.defersApplies = true;
    voter.receive(2, append(changes, 4, 4, { term: 2, commit: 3 }));
    voter.step({ kind: "apply-paused", readUpTo: logIndex(4), changes: 3 });
    voter.step({ kind: "leader-lost", leader: member(2), term: term(2) });
    return voter;
  }

  it("that can't lead sends the candidate its tail, once there has long been no leader", () => {
    const voter = held();
    voter.tick(STUCK_TICKS - 1);
    expect(ask(voter)).not.toHaveProperty("tail");
    voter.tick();
    expect(ask(voter)).toMatchObject({
      granted: false,
      tail: { previous: idAt(log, 2), entries: [{ index: 3 }, { index: 4 }], commit: 3 },
    });
  });

  it("sends no tail if it can lead, or if the candidate's log has other entries", () => {
    const [sound, stuck] = [new LoneMember({ voters: 2, log }), held()];
    for (const voter of [sound, stuck]) voter.tick(STUCK_TICKS);
    expect(ask(sound)).not.toHaveProperty("tail");
    expect(ask(stuck, idAt(createLog([1, 1, 1]), 3))).not.toHaveProperty("tail");
  });

  it("sends only entries that are on its disk", () => {
    const voter = new LoneMember({
      log: log.slice(0, 3),
      repairUntil: { term: term(5), index: logIndex(9) },
    });
    voter.defersWrites = true;
    voter.receive(2, append(log, 3, 4, { term: 2, commit: 0 }));
    voter.step({ kind: "leader-lost", leader: member(2), term: term(2) });
    voter.tick(STUCK_TICKS);
    expect(ask(voter).tail!.entries).toEqual([log[2]]);
  });
});

describe("a candidate that gets a tail", () => {
  function refuseWith(candidate: LoneMember, tail: ReturnType<typeof append>): void {
    candidate.receive(2, {
      kind: "pre-vote-response",
      term: term(2),
      granted: false,
      committed: undefined,
      tail,
    });
  }

  function offered(own: readonly Entry[], tail: ReturnType<typeof append>, ownTerm = 2): LoneMember {
    const candidate = new LoneMember({ voters: 2, log: own, term: ownTerm });
    candidate.defersApplies = true;
    candidate.tickUntilCampaign();
    refuseWith(candidate, tail);
    return candidate;
  }

  it.each([2, 5])("of term 2 in term %i appends it without a response, and then wins", (ownTerm) => {
    const candidate = offered(log.slice(0, 2), append(log, 2, 4, { term: 2, commit: 3 }), ownTerm);
    expect(candidate.status).toMatchObject({ last: idAt(log, 4), commit: 3, leader: undefined });
    expect(candidate.sent("append-response")).toEqual([]);
    candidate.elect(2);
    expect(candidate.status.role).toBe("leader");
  });

  it.each([
    ["is longer by now", createLog([1, 1, 1])],
    ["has another history", createLog([1, 1], "y")],
  ])("keeps its log if that %s", (_, own) => {
    const candidate = offered(own, append(log, 2, 4, { term: 2, commit: 0 }));
    expect(candidate.status.last).toEqual(idAt(own, own.length));
  });

  it("still wins the same round with the votes of others", () => {
    const candidate = new LoneMember({ log: log.slice(0, 2), term: 2 });
    candidate.tickUntilCampaign();
    refuseWith(candidate, append(log, 2, 4, { term: 2, commit: 0 }));
    candidate.preVote(3, true);
    expect(candidate.status).toMatchObject({ role: "candidate", last: idAt(log, 4) });
  });

  it.each([2, 5])("in term %i takes it also after unsure answers have lost the round", (ownTerm) => {
    const candidate = new LoneMember({ voters: 4, log: log.slice(0, 2), term: ownTerm });
    candidate.tickUntilCampaign();
    for (const from of [3, 4])
      candidate.receive(from, {
        kind: "pre-vote-response",
        term: term(2),
        granted: false,
        committed: undefined,
        unsure: true,
      });
    refuseWith(candidate, append(log, 2, 4, { term: 2, commit: 0 }));
    expect(candidate.status.last).toEqual(idAt(log, 4));
  });

  describe("with a change of the voters", () => {
    const data = configurationData({ kind: "add-voter", member: member(4) });
    const bare = { term: term(2), index: logIndex(4), type: "configuration" as const, data };
    const changed = [...log.slice(0, 3), { ...bare, chain: crcChainHash(log[2]!.chain, bare) }];

    it("ends its campaign until it has applied that change", () => {
      const candidate = new LoneMember({ log: log.slice(0, 2), term: 2 });
      candidate.defersApplies = true;
      candidate.tickUntilCampaign();
      refuseWith(candidate, append(changed, 2, 4, { term: 2, commit: 4 }));
      expect(candidate.status.role).toBe("follower");
      expect(candidate.tickUntilCampaign()).toBe(Infinity);
    });

    it("takes only the entries before it, if it is held", () => {
      const candidate = new LoneMember({ log: log.slice(0, 2), term: 2 });
      candidate.step({ kind: "apply-paused", readUpTo: logIndex(0), changes: 0 });
      candidate.tickUntilCampaign();
      refuseWith(candidate, append(changed, 2, 4, { term: 2, commit: 0 }));
      expect(candidate.status).toMatchObject({ role: "pre-candidate", last: idAt(log, 3) });
    });
  });
});

describe("a voter that has lost entries which the candidate lacks", () => {
  function lost(applied = 0, outgoing = [member(1), member(2)]): LoneMember {
    const voter = new LoneMember({ terms: [1, 1], term: 2, applied, repairUntil: idAt(log, 4) });
    const configuration = { incoming: [member(2), member(3)], outgoing, learners: [] };
    voter.step({ kind: "applied", index: logIndex(applied), configuration });
    return voter;
  }

  it("votes unsure also outside of a joint configuration, because it may have lost the change", () => {
    const voter = lost(0, []);
    voter.tick(STUCK_TICKS);
    expect(ask(voter)).toMatchObject({ granted: false, unsure: true });
  });

  it("votes unsure once there has long been no leader, and is bound by that vote", () => {
    const voter = lost();
    voter.tick(STUCK_TICKS - 1);
    expect(ask(voter)).not.toHaveProperty("unsure");
    voter.tick();
    expect(ask(voter)).toMatchObject({ granted: false, unsure: true });
    voter.receive(2, { kind: "vote", term: term(3), last: idAt(log, 2), transfer: false });
    voter.receive(3, { kind: "vote", term: term(3), last: idAt(log, 4), transfer: false });
    expect(voter.sent("vote-response")).toEqual([
      { to: 2, message: { kind: "vote-response", term: 3, granted: false, unsure: true } },
      { to: 3, message: { kind: "vote-response", term: 3, granted: false } },
    ]);
  });

  it.each([
    ["an entry that the voter has applied", 3, 2],
    ["an entry that the voter still has", 0, 1],
  ])("just refuses if the candidate also lacks %s", (_, applied, last) => {
    const voter = lost(applied);
    voter.tick(STUCK_TICKS);
    expect(ask(voter, idAt(log, last))).not.toHaveProperty("unsure");
  });
});

describe("a candidate that gets unsure votes", () => {
  /** @returns Whether member 1 leads after these responses, which come in the order of `responses`. */
  function wins(sets: object, responses: readonly (readonly [number, boolean | "unsure"])[]): boolean {
    const candidate = new LoneMember({ log, commit: 4 });
    const { incoming, outgoing = [], ...objects } = sets as { incoming: number[]; outgoing?: number[] };
    const voters = { incoming: incoming.map(member), outgoing: outgoing.map(member), learners: [] };
    candidate.step({
      kind: "applied",
      index: logIndex(4),
      configuration: { ...voters, ...objects } as Configuration,
    });
    candidate.tickUntilCampaign();
    for (const kind of ["pre-vote-response", "vote-response"] as const) {
      const now = candidate.status.term;
      for (const [from, response] of responses)
        candidate.receive(from, {
          kind,
          term: term(now + Number(kind === "pre-vote-response" && response === true)),
          granted: response === true,
          committed: undefined,
          ...(response === "unsure" && { unsure: true }),
        });
    }
    return candidate.status.role === "leader";
  }

  const replacing = { outgoing: [3, 2], incoming: [2, 1] };

  // prettier-ignore
  it.each([
    ["wins if every quorum has a voter that vouches", replacing, [[2, true], [3, "unsure"]], true],
    ["also if the unsure vote comes first", replacing, [[3, "unsure"], [2, true]], true],
    ["loses if the unsure voters are a quorum of the old voters", replacing, [[2, "unsure"], [3, "unsure"]], false],
    ["or of the new voters", { outgoing: [1, 2], incoming: [2, 3] }, [[2, "unsure"], [3, "unsure"]], false],
    ["or may be one with a silent voter", { outgoing: [1, 2, 3], incoming: [1, 2] }, [[2, "unsure"]], false],
    ["or by a claim", { ...replacing, outgoingObject: "o" }, [[2, true], [3, "unsure"]], false],
    ["loses without the vote of a quorum", replacing, [[2, true], [3, false]], false],
    ["loses if it doesn't know the voters before the last change", { incoming: [1, 2] }, [[2, "unsure"]], false],
  ] as const)("%s", (_, sets, responses, expected) => {
    expect(wins(sets, responses)).toBe(expected);
  });
});
