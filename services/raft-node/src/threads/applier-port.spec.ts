import type { Revision } from "@quorate/mvcc";
import type { LogIndex, Term } from "@quorate/raft";
import { packApplierReport, unpackApplierReport } from "./applier-port";
import type { ApplierReport } from "../messages/applier-messages";

const span = {
  prevRevision: 6 as Revision,
  revision: 7 as Revision,
  compactRevision: -1 as Revision,
  term: 2 as Term,
};

describe("packApplierReport", () => {
  it("posts reports that are sent together as one message, with all their buffers", () => {
    const response = (): Uint8Array => Uint8Array.of(1, 2, 3);
    const reports = (): ApplierReport[] => [
      { kind: "answers", answers: [{ index: 5 as LogIndex, term: 2 as Term, bytes: response() }] },
      { kind: "feed", span, batch: response() },
      { kind: "read-answer", id: 1, bytes: response(), index: 1 },
    ];
    const { value, transfer } = packApplierReport({ kind: "together", reports: reports() });
    expect(transfer).toHaveLength(3);
    const moved = structuredClone(value, { transfer: [...transfer] });
    expect(transfer.every(({ byteLength }) => byteLength === 0)).toBe(true);
    expect(unpackApplierReport(moved)).toEqual({ kind: "together", reports: reports() });
  });
});
