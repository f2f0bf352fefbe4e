import { evaluateWitness, provesLoss, type Survey, type WitnessReading } from "@quorate/lifecycle";
import { witnessFindingText } from "./witness-lines";

const votersOf = (...ids: bigint[]) =>
  ids.map((id) => ({ id, name: `m${id}`, role: "voter" })) as unknown as Survey["members"];
const M2 = {
  name: "m2",
  memberId: 2n,
  revision: 9,
  last: { term: 2, index: 20 },
  lineage: { clusterId: 7n, ancestors: [] },
};
const without = (objects: WitnessReading["objects"]): WitnessReading => ({ objects, notes: [] });

/** The command asks again after new proof of a loss, so that must be exactly what it prints as lost. */
function lossText(...given: Parameters<typeof evaluateWitness>): string {
  const finding = evaluateWitness(...given)!;
  const text = witnessFindingText(finding, given[1]);
  expect(provesLoss(finding)).toBe(text.startsWith("LOST"));
  return text;
}

describe("what the witness says about a recovery from m2", () => {
  it.each<[string, WitnessReading["objects"][number], RegExp]>([
    [
      "m1 has claimed it",
      { kind: "claimed", half: [1n] },
      /^LOST: every write after revision 9\..* m1 served alone/,
    ],
    ["m2 has claimed it", { kind: "claimed", half: [2n] }, /the data of m2 have those writes/],
    ["it is open", { kind: "open" }, /take over without a recovery/],
    ["it is missing", { kind: "missing" }, /^May be lost: every write after revision 9\./],
    ["it can't be read", "no credentials", /^May be lost: .*no credentials\.$/],
  ])("if %s", (_case, found, expected) => {
    expect(lossText(without([found]), M2, votersOf(1n, 2n))).toMatch(expected);
  });

  it.each([
    { kind: "open", version: "" },
    { kind: "claimed", half: [1n, 2n] },
  ] as const)("if it is $kind, and the other voters are a majority", (found) => {
    expect(lossText(without([found]), M2, votersOf(1n, 2n, 3n, 4n))).toContain(
      "a majority may have gone on without m2",
    );
    expect(lossText(without([found]), M2, votersOf(1n, 2n))).not.toContain("majority");
  });

  const [OPEN, BY_M1, BY_M2] = [
    { kind: "open", version: "" },
    { kind: "claimed", half: [1n] },
    { kind: "claimed", half: [2n] },
  ] as const;
  it.each([
    [
      "m1 has served alone, and stopped without a write",
      BY_M1,
      { isStopped: true },
      /^No acknowledged write is missing: m1 stopped/,
    ],
    [
      "m1 has served alone, and stopped after a write",
      BY_M1,
      { isStopped: true, committed: { term: 2, index: 21 } },
      /^LOST/,
    ],
    ["m1 has served alone, and crashed", BY_M1, {}, /^LOST/],
    ["the stop was in another lineage", BY_M1, { isStopped: true, clusterId: 8n }, /^LOST/],
    ["m2 is an old image", OPEN, { committed: { term: 2, index: 21 } }, /^LOST: .* m1 had later writes/],
    [
      "m2 is an old image that has served alone",
      BY_M2,
      { member: 2n, committed: { term: 3, index: 9 } },
      /^LOST: .* m2 had later/,
    ],
    ["m2 has all that is noted", OPEN, {}, /^The witness is open/],
  ])("if %s", (_case, object, change, expected) => {
    const note = {
      member: 1n,
      clusterId: 7n,
      committed: M2.last,
      writtenAt: 0,
      latencyMs: 0,
      isStopped: false,
      ...change,
    };
    expect(lossText({ objects: [object], notes: [note] }, M2, votersOf(1n, 2n))).toMatch(expected);
  });

  it("if a half has stopped in order, but a majority may have gone on", () => {
    const stop = { clusterId: 7n, committed: M2.last, writtenAt: 0, latencyMs: 0, isStopped: true };
    const reading = {
      objects: [{ kind: "claimed", half: [1n, 3n] } as const],
      notes: [1n, 3n].map((member) => ({ ...stop, member })),
    };
    expect(lossText(reading, M2, votersOf(1n, 2n, 3n, 4n))).toMatch(/^LOST/);
  });

  it("if each half has claimed one object of a joint configuration", () => {
    const both = [1n, 2n].map((id) => ({ kind: "claimed", half: [id] }) as const);
    for (const objects of [both, both.toReversed()])
      expect(lossText(without(objects), M2, votersOf(1n, 2n))).toMatch(/^LOST/);
  });
});
