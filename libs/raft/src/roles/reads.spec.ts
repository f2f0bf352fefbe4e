import { logIndex, LoneMember, term } from "../../testing/lone-member";

const HEARTBEAT = { kind: "heartbeat", term: term(1), round: 1, commit: logIndex(0) } as const;
const refusal = (id: number) => ({ to: 3, message: { id, index: undefined } });

function follower(): LoneMember {
  const one = new LoneMember({ term: 1, pendingReadsMax: 2 });
  one.receive(2, HEARTBEAT);
  return one;
}

describe("reads at a follower", () => {
  const respond = (one: LoneMember, id: number, index: number | undefined): void =>
    one.receive(2, { kind: "read-index-response", term: term(1), id, index: index as never });

  it("are refused beyond the limit, and all fail when the term ends", () => {
    const one = follower();
    const ids = [one.read(), one.read(), one.read()];
    expect(one.status.pendingReads).toBe(2);
    one.receive(3, { ...HEARTBEAT, term: term(2) });
    expect(one.effectsOfKind("read-failed")).toMatchObject([
      { ids: ids.slice(2), reason: "overloaded" },
      { ids: ids.slice(0, 2), reason: "leader-changed" },
    ]);
  });

  it("take only the response to their own request, and fail if that has no index", () => {
    const one = follower();
    respond(one, 5, 1);
    const ids = [one.read()];
    const { id } = one.sent("read-index")[0]!.message;
    respond(one, id + 1, 1);
    respond(one, id, undefined);
    expect([one.effectsOfKind("read-ready"), one.effectsOfKind("read-failed")]).toMatchObject([
      [],
      [{ ids, reason: "leader-changed" }],
    ]);
  });
});

describe("reads at a leader", () => {
  it("are refused beyond the limit, and all are refused when it is deposed", () => {
    const one = new LoneMember({ pendingReadsMax: 3 });
    one.elect(2);
    one.acknowledge(2, 1);
    for (const id of [7, 8, 9, 10]) one.receive(3, { kind: "read-index", term: term(1), id });
    expect([one.status.pendingReads, one.sent("read-index-response")]).toMatchObject([3, [refusal(10)]]);
    one.clear();
    one.tick(11);
    expect(one.sent("read-index-response")).toMatchObject([7, 8, 9].map(refusal));
  });
});

describe("a member that doesn't lead", () => {
  function candidate(): LoneMember {
    const one = new LoneMember();
    one.becomeCandidate(2);
    return one;
  }

  it.each([
    ["a follower", follower, 1],
    ["a candidate", candidate, 1],
    ["a member of a later term", follower, 0],
  ])("refuses a forwarded read as %s", (_, make, asked) => {
    const one = make();
    one.receive(3, { kind: "read-index", term: term(asked), id: 7 });
    expect(one.sent("read-index-response")).toMatchObject([refusal(7)]);
  });

  it("refuses the requests of its clients as a candidate", () => {
    const one = candidate();
    const [read, proposal] = [one.read(), one.propose("x")];
    one.step({ kind: "transfer-leadership", id: 9, to: one.status.memberId });
    expect([
      ...one.effectsOfKind("read-failed"),
      ...one.effectsOfKind("proposal-refused"),
      ...one.effectsOfKind("transfer-ended"),
    ]).toMatchObject([
      { ids: [read], reason: "no-leader" },
      { id: proposal, reason: "not-leader" },
      { id: 9, outcome: "not-leader" },
    ]);
  });
});
