import { VirtualTime } from "@quorate/base";
import type { LogIndex, Term } from "@quorate/raft";
import type { ApplierMessage } from "../messages/applier-messages";
import { Reads } from "./reads";

const TERM = 3 as Term;
const VIEW = { term: TERM, leader: undefined };

function build() {
  const asked: Extract<ApplierMessage, { kind: "read" }>[] = [];
  const answers: number[] = [];
  const applier = {
    tell: (message: ApplierMessage) => void (message.kind === "read" && asked.push(message)),
  };
  const reads = new Reads({ applier, clock: new VirtualTime() });
  const requester = { answer: (response: Uint8Array) => void answers.push(response[0]!), span: undefined };
  return {
    ...{ reads, answers },
    asked: () => asked.map(({ minIndex }) => minIndex),
    /** The applier's response to its latest question. */
    answer: (byte: number, index: number) => reads.answered(asked.at(-1)!.id, Uint8Array.of(byte), index),
    open: () => reads.open(new Uint8Array(1), requester),
  };
}

describe("Reads", () => {
  it("asks the applier once the index is confirmed", () => {
    const { reads, answer, answers, asked, open } = build();
    const id = open();
    expect(asked()).toEqual([]);
    reads.confirmed([id], 7 as LogIndex, TERM);
    expect(asked()).toEqual([7]);
    answer(1, 7);
    expect([answers, reads.size]).toEqual([[1], 0]);
  });

  it.each([true, false])("gives an early answer only after the majority has confirmed it", (isFirst) => {
    const { reads, answer, answers, asked, open } = build();
    const id = open();
    reads.answerEarly(id, TERM);
    if (isFirst) answer(1, 7);
    expect(answers).toEqual([]);
    reads.confirmed([id], 7 as LogIndex, TERM);
    if (!isFirst) answer(1, 7);
    expect([answers, asked(), reads.size]).toEqual([[1], [0], 0]);
  });

  it.each([true, false])("reads again if the early answer lacks an entry up to the index", (isFirst) => {
    const { reads, answer, answers, asked, open } = build();
    const id = open();
    reads.answerEarly(id, TERM);
    if (isFirst) answer(1, 6);
    reads.confirmed([id], 7 as LogIndex, TERM);
    if (!isFirst) answer(1, 6);
    expect([answers, asked()]).toEqual([[], [0, 7]]);
    reads.answered(id + 1, Uint8Array.of(1), 6); // another thread answers the first question, too
    expect(answers).toEqual([]);
    answer(2, 8);
    expect([answers, reads.size]).toEqual([[2], 0]);
  });

  it("drops an early answer that no majority confirms", () => {
    const { reads, answer, answers, open } = build();
    const id = open();
    reads.answerEarly(id, TERM);
    reads.failed([id], "not-confirmed", VIEW);
    const refusal = answers.length;
    answer(1, 7);
    expect([refusal, answers.length, reads.size]).toEqual([1, 1, 0]);
  });
});
