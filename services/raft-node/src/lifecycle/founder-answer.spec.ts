import { textOf, utf8 } from "@quorate/base";
import type { FounderAnswer } from "@quorate/lifecycle";
import { decodeAnswer, decodeQuestion, encodeAnswer, encodeQuestion } from "./founder-answer";

const COPY = { clusterId: 0xc1n, revision: 6, lastIndex: 9, appliedIndex: 9, hasLeader: true };
const ANSWERS: FounderAnswer[] = [
  { kind: "empty", directoryId: "d1", without: [0xan] },
  { kind: "begun", agreement: undefined, copy: undefined },
  { kind: "begun", agreement: { clusterId: 0xc1n, directories: new Map([[0xan, "d1"]]) }, copy: COPY },
];

describe("a message between founders", () => {
  it("is decoded as it was encoded", () => {
    for (const answer of ANSWERS) expect(decodeAnswer(encodeAnswer(answer))).toEqual(answer);
    const question = { requester: 0xabn, hasBegun: true };
    expect(decodeQuestion(encodeQuestion(question))).toEqual(question);
  });

  it("keeps the field names of a question, which other builds read", () => {
    expect(textOf(encodeQuestion({ requester: 0xabn, hasBegun: true }))).toBe(
      '{"asker":"ab","hasBegun":true}',
    );
  });

  it("is ignored if it has the form of builds that agree on no directories", () => {
    expect(decodeQuestion(new Uint8Array(0))).toBeUndefined();
    for (const text of ["new", "has-run", '{"state":"empty"}'])
      expect(decodeAnswer(utf8(text))).toBeUndefined();
  });

  it.each(["", "{", "null", "7", '{"state":"else"}', '{"state":"begun","clusterId":"no id"}'])(
    "is ignored if it is malformed: %j",
    (text) => {
      expect(decodeAnswer(utf8(text))).toBeUndefined();
    },
  );
});
