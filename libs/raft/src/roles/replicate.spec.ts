import { logIndex, LoneMember, member } from "../../testing/lone-member";

const FAR = 3;

/** A leader with `count` new entries. Member 2 is a voter. */
function leaderWith(count: number, bytes: number, learners = [FAR]): LoneMember {
  const leader = new LoneMember({ learners });
  leader.elect(2);
  for (const id of [2, FAR]) leader.acknowledge(id, 1);
  leader.clear();
  propose(leader, count, bytes);
  return leader;
}

function propose(leader: LoneMember, count: number, bytes: number): void {
  const proposal = {
    kind: "propose",
    expectedTerm: leader.status.term,
    data: new Uint8Array(bytes),
  } as const;
  leader.step(...Array.from({ length: count }, (_, id) => ({ ...proposal, id })));
}

const appendsTo = (leader: LoneMember, id: number) =>
  leader.sent("append").flatMap(({ to, message }) => (to === id ? [message] : []));
const entriesTo = (leader: LoneMember, id: number) => appendsTo(leader, id).flatMap(({ entries }) => entries);

/** Member 2 answers, so that the leader stays. */
function tick(leader: LoneMember): void {
  leader.tick();
  leader.acknowledge(2, 1, leader.sent("heartbeat").at(-1)!.message.round);
}

describe("a leader", () => {
  it.each([
    ["slow", 0, () => 5],
    ["fast", 0, () => 200],
    ["long", 6, () => 10],
    ["suddenly slower", 0, (now: number) => (now < 10 ? 20 : 5)],
  ])("keeps a %s link to a learner busy, and its queue short", (_what, delayTicks, entriesPerTick) => {
    const ticks = delayTicks > 0 ? 150 : 40;
    const leader = leaderWith(9000, 3000);
    const responses: { readonly due: number; readonly match: number }[] = [];
    let freeAt = 0;
    for (let now = 0; now < ticks; now += 1) {
      for (const { entries } of appendsTo(leader, FAR)) {
        freeAt = Math.max(freeAt, now) + entries.length / entriesPerTick(now);
        responses.push({ due: freeAt + delayTicks, match: entries.at(-1)!.index });
      }
      if (now >= ticks - 10) {
        expect(freeAt - now).toBeGreaterThanOrEqual(1);
        expect(freeAt - now).toBeLessThan(8);
      }
      leader.clear();
      tick(leader);
      while (responses.length > 0 && responses[0]!.due <= now + 1)
        leader.acknowledge(FAR, responses.shift()!.match);
    }
  });

  it("paces a voter only while it lags behind the majority", () => {
    const leader = leaderWith(1, 10, []);
    leader.acknowledge(2, 2);
    leader.clear();
    propose(leader, 5, 100_000);
    expect([2, FAR].map((id) => entriesTo(leader, id).length)).toEqual([5, 1]);
    leader.acknowledge(FAR, 2);
    expect(entriesTo(leader, FAR)).toHaveLength(5);
  });

  it("sends no large entry in a probe", () => {
    const leader = leaderWith(1, 100_000);
    leader.clear();
    leader.step({ kind: "unreachable", member: member(FAR) });
    expect(appendsTo(leader, FAR).map(({ entries }) => entries.length)).toEqual([0]);
  });

  it("repeats a large entry for a learner only when it can't be under way any more", () => {
    const leader = leaderWith(1, 1_000_000);
    const { term } = leader.status;
    const outcome = { kind: "rejected", previous: logIndex(2), hint: { term, index: logIndex(1) } } as const;
    const copiesAfter = (ticks: number): number => {
      for (let ticked = 0; ticked < ticks; ticked += 1) tick(leader);
      leader.receive(FAR, { kind: "append-response", term, round: 0, outcome });
      leader.acknowledge(FAR, 1);
      return entriesTo(leader, FAR).length;
    };
    expect([copiesAfter(49), copiesAfter(1)]).toEqual([1, 2]);
  });
});
