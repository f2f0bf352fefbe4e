import type { NodeStatus } from "@quorate/wire";
import { AcknowledgedIndex } from "./acknowledged-index";

type Fields = Partial<Record<keyof NodeStatus, unknown>>;

/**
 * The members that answer, by id. Unless changed, member 1 leads term 5, and all have applied their 10
 * entries.
 */
function survey(responding: Readonly<Record<number, Fields>>, voters = 3): NodeStatus[] {
  const members = [1, 2, 3, 4].map((id) => ({ id: BigInt(id), role: id <= voters ? "voter" : "learner" }));
  const usual = {
    term: 5,
    lastTerm: 5,
    leader: 1n,
    lastIndex: 10,
    appliedIndex: 10,
    repairing: false,
    members,
  };
  return Object.entries(responding).map(
    ([id, fields]) => ({ ...usual, memberId: BigInt(id), ...fields }) as NodeStatus,
  );
}

const [ALONE, WITNESS] = [{ leader: undefined }, { witnessObjects: ["s3://w/1"] }];

describe("the index that holds all acknowledged writes", () => {
  it.each<[string, NodeStatus[], number | undefined]>([
    [
      "the end of a log that the leader still replays",
      survey({ 1: { appliedIndex: 2 }, 2: { appliedIndex: 3 } }),
      10,
    ],
    ["the longest log if the leader doesn't answer", survey({ 2: { lastIndex: 12 }, 3: {} }), 12],
    ["the log with the latest term", survey({ 2: { lastIndex: 20, lastTerm: 4 }, 3: {} }), 10],
    [
      "not that of a deposed leader",
      survey({ 1: {}, 2: { term: 6, lastTerm: 6, leader: 3n, lastIndex: 15 } }),
      15,
    ],
    ["known without a leader", survey({ 1: ALONE, 2: ALONE, 3: ALONE }), 10],
    ["unknown to a leader that is cut off", survey({ 1: {}, 4: {} }), undefined],
    ["unknown to a voter that has lost entries", survey({ 1: {}, 2: { repairing: true } }), undefined],
    ["unknown to a new member", survey({ 4: { members: [] } }), undefined],
    [
      "unknown to one set of a joint configuration",
      survey({ 1: { joint: { incoming: [1n], outgoing: [2n] } } }),
      undefined,
    ],
    ["known to one of two voters", survey({ 2: ALONE }, 2), 10],
    ["unknown to one of two voters with a witness", survey({ 1: WITNESS }, 2), undefined],
    ["known to a leader with the witness's claim", survey({ 1: { ...WITNESS, witness: "claimed" } }, 2), 10],
  ])("is %s", (_, statuses, index) => {
    expect(new AcknowledgedIndex().compute(statuses)).toBe(index);
  });

  it("follows what a busy leader has applied, until another term begins", () => {
    const index = new AcknowledgedIndex();
    const at = (fields: Fields) => index.compute(survey({ 1: fields, 2: {} }));
    expect(at({ lastIndex: 12 })).toBe(12);
    expect(at({ lastIndex: 30, appliedIndex: 25 })).toBe(25);
    expect(at({ lastIndex: 31, appliedIndex: 25, term: 6 })).toBe(31);
  });
});
