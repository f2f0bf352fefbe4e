import type { Survey } from "@quorate/lifecycle";
import { lossText } from "./witness-lines";

const votersOf = (...ids: bigint[]) =>
  ids.map((id) => ({ id, name: `m${id}`, role: "voter" })) as unknown as Survey["members"];
const M2 = { name: "m2", memberId: 2n, revision: 9 };

describe("what the witness says about a recovery from m2", () => {
  it.each<[string, Parameters<typeof lossText>[0][number], RegExp]>([
    [
      "m1 has claimed it",
      { kind: "claimed", half: [1n] },
      /^LOST: every write after revision 9\..* m1 served alone/,
    ],
    ["m2 has claimed it", { kind: "claimed", half: [2n] }, /the data of m2 have those writes/],
    ["it is open", { kind: "open", version: "" }, /take over without a recovery/],
    ["it is missing", { kind: "missing" }, /^May be lost: every write after revision 9\./],
    ["it can't be read", "no credentials", /^May be lost: .*no credentials\.$/],
  ])("if %s", (_case, found, expected) => {
    expect(lossText([found], M2, votersOf(1n, 2n))).toMatch(expected);
  });

  it.each([
    { kind: "open", version: "" },
    { kind: "claimed", half: [1n, 2n] },
  ] as const)("if it is $kind, and the other voters are a majority", (found) => {
    expect(lossText([found], M2, votersOf(1n, 2n, 3n, 4n))).toContain(
      "a majority may have gone on without m2",
    );
    expect(lossText([found], M2, votersOf(1n, 2n))).not.toContain("majority");
  });

  it("if each half has claimed one object of a joint configuration", () => {
    const both = [1n, 2n].map((id) => ({ kind: "claimed", half: [id] }) as const);
    for (const objects of [both, both.toReversed()])
      expect(lossText(objects, M2, votersOf(1n, 2n))).toMatch(/^LOST/);
  });
});
