import { VirtualTime } from "@quorate/base";
import type { LogIndex, Term } from "@quorate/raft";
import type { ApplierMessage } from "../messages/applier-messages";
import { PendingReads } from "./pending-reads";

const TERM = 3 as Term;
const VIEW = { term: TERM, leader: undefined };

function build() {
  const asked: Extract<ApplierMessage, { kind: "read" }>[] = [];
  const responses: number[] = [];
  const applier = {
    tell: (message: ApplierMessage) => void (message.kind === "read" && asked.push(message)),
  };
  const reads = new PendingReads({ applier, clock: new VirtualTime() });
  const requester = { respond: (response: Uint8Array) => void responses.push(response[0]!), span: undefined };
  return {
    ...{ reads, responses },
    asked: () => asked.map(({ minIndex }) => minIndex),
    /** The applier's response to its latest question. */
    respond: (byte: number, index: number) => reads.responded(asked.at(-1)!.id, Uint8Array.of(byte), index),
    open: () => reads.open(new Uint8Array(1), requester),
  };
}

describe("Reads", () => {
  it("asks the applier once the index is confirmed", () => {
    const { reads, respond, responses, asked, open } = build();
    const id = open();
    expect(asked()).toEqual([]);
    reads.confirmed([id], 7 as LogIndex, TERM);
    expect(asked()).toEqual([7]);
    respond(1, 7);
    expect([responses, reads.size]).toEqual([[1], 0]);
  });

  it.each([true, false])("gives an early answer only after the majority has confirmed it", (isFirst) => {
    const { reads, respond, responses, asked, open } = build();
    const id = open();
    reads.respondEarly(id, TERM);
    if (isFirst) respond(1, 7);
    expect(responses).toEqual([]);
    reads.confirmed([id], 7 as LogIndex, TERM);
    if (!isFirst) respond(1, 7);
    expect([responses, asked(), reads.size]).toEqual([[1], [0], 0]);
  });

  it.each([true, false])("reads again if the early answer lacks an entry up to the index", (isFirst) => {
    const { reads, respond, responses, asked, open } = build();
    const id = open();
    reads.respondEarly(id, TERM);
    if (isFirst) respond(1, 6);
    reads.confirmed([id], 7 as LogIndex, TERM);
    if (!isFirst) respond(1, 6);
    expect([responses, asked()]).toEqual([[], [0, 7]]);
    reads.responded(id + 1, Uint8Array.of(1), 6); // another thread answers the first question, too
    expect(responses).toEqual([]);
    respond(2, 8);
    expect([responses, reads.size]).toEqual([[2], 0]);
  });

  it("drops an early answer that no majority confirms", () => {
    const { reads, respond, responses, open } = build();
    const id = open();
    reads.respondEarly(id, TERM);
    reads.failed([id], "not-confirmed", VIEW);
    const refusal = responses.length;
    respond(1, 7);
    expect([refusal, responses.length, reads.size]).toEqual([1, 1, 0]);
  });
});
