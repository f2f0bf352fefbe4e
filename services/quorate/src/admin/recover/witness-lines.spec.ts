import type { Survey } from "@quorate/lifecycle";
import { lossText } from "./witness-lines";

const MEMBERS = [1n, 2n].map((id) => ({ id, name: `m${id}` })) as unknown as Survey["members"];

describe("what the witness says about a recovery from m2", () => {
  it.each<[string, Parameters<typeof lossText>[0], RegExp]>([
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
    expect(lossText(found, { name: "m2", memberId: 2n, revision: 9 }, MEMBERS)).toMatch(expected);
  });
});
