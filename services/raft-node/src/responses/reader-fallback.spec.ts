import { VirtualTime } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { LogIndex, Term } from "@quorate/raft";
import type { ReaderMessage } from "./reader-actor";
import { ReaderFallback, APPLYING_STALL_MS, READING_STALL_MS } from "./reader-fallback";
import type { ApplierMessage, ApplierReport } from "../messages/applier-messages";

const TERM = 3 as Term;

function build() {
  const time = new VirtualTime();
  const applier: ApplierMessage[] = [];
  const reader: ReaderMessage[] = [];
  const reads = new ReaderFallback({
    applier: { tell: (message) => void applier.push(message) },
    reader: { tell: (message) => void reader.push(message) },
    clock: time,
    scheduler: time,
  });
  return {
    reads,
    time,
    applier,
    lateIds: () => reader.map(({ id }) => id),
    apply(): void {
      const entry = {
        index: 1 as LogIndex,
        term: TERM,
        type: "command",
        data: new Uint8Array(1),
        chain: 0,
      } as const;
      reads.tell({ kind: "apply", raftTerm: TERM, entries: [entry], awaited: [] });
    },
    ask(id: number, minIndex = 0): void {
      const request = new Uint8Array(1);
      reads.tell({ kind: "read", id, minIndex: minIndex as LogIndex, raftTerm: TERM, request });
    },
  };
}

function responseTo(id: number): ApplierReport {
  return { kind: "read-answer", id, bytes: new Uint8Array(0), index: 0 };
}

function appliedReport(isSyncing: boolean): ApplierReport {
  const revision = 1 as Revision;
  const position = { index: 1, term: TERM, revision, compactRevision: -1 as Revision, effectHash: 0 };
  const condition = { storedBytes: 0, alarms: [], isAuthEnabled: false, authVersion: 2 };
  return { kind: "applied", position, condition, databaseBytes: 0, leases: [], effectHashes: [], isSyncing };
}

describe("ReaderFallback", () => {
  it("passes a read to the reader as well when the applier is silent for a while", () => {
    const { apply, ask, applier, lateIds, time } = build();
    apply();
    ask(1);
    expect(applier).toHaveLength(2);
    time.advance(APPLYING_STALL_MS - 1);
    expect(lateIds()).toEqual([]);
    time.advance(1);
    expect(lateIds()).toEqual([1]);
    time.advance(10 * APPLYING_STALL_MS);
    expect(lateIds()).toEqual([1]);
  });

  it("keeps a read from the reader until the entries that it needs are applied", () => {
    const { apply, ask, reads, lateIds, time } = build();
    apply();
    ask(1, 1);
    ask(2);
    time.advance(10 * APPLYING_STALL_MS);
    expect(lateIds()).toEqual([2]);
    reads.onApplierReport(appliedReport(true));
    time.advance(APPLYING_STALL_MS);
    expect(lateIds()).toEqual([2, 1]);
  });

  it("lets only the first read wait for a silent applier, and no longer than the limit", () => {
    const { apply, ask, reads, lateIds, time } = build();
    apply();
    ask(1);
    time.advance(1);
    reads.onApplierReport(responseTo(1));
    ask(2);
    time.advance(APPLYING_STALL_MS);
    ask(3);
    ask(4, 1);
    expect(lateIds()).toEqual([2, 3]);
    reads.onApplierReport(appliedReport(false));
    ask(5);
    expect(lateIds()).toEqual([2, 3]);
  });

  it("gives the applier more time while it has no entries to apply or sync", () => {
    const { apply, ask, reads, lateIds, time } = build();
    ask(1);
    time.advance(READING_STALL_MS - 1);
    expect(lateIds()).toEqual([]);
    time.advance(1);
    expect(lateIds()).toEqual([1]);
    apply();
    for (const [id, isSyncing] of [true, false].entries()) {
      reads.onApplierReport({ kind: "together", reports: [appliedReport(isSyncing)] });
      ask(2 + id);
      time.advance(APPLYING_STALL_MS);
    }
    expect(lateIds()).toEqual([1, 2]);
    reads.onApplierReport(appliedReport(true));
    reads.onApplierReport({ kind: "applied-durably", index: 1 as LogIndex });
    time.advance(APPLYING_STALL_MS);
    expect(lateIds()).toEqual([1, 2]);
  });

  it("does not use the reader while the applier answers reads", () => {
    const { apply, ask, reads, lateIds, time } = build();
    apply();
    ask(1);
    ask(2);
    time.advance(APPLYING_STALL_MS / 2);
    reads.onApplierReport(responseTo(1));
    time.advance(APPLYING_STALL_MS / 2);
    expect(lateIds()).toEqual([]);
    time.advance(APPLYING_STALL_MS);
    expect(lateIds()).toEqual([2]);
  });

  it("does not take a report for silence that waits behind the timer", () => {
    const { apply, ask, reads, lateIds, time } = build();
    apply();
    time.setTimer(APPLYING_STALL_MS, () => time.post(() => reads.onApplierReport(responseTo(1))));
    ask(1);
    ask(2);
    time.advance(APPLYING_STALL_MS);
    expect(lateIds()).toEqual([]);
  });

  it("passes everything else on to the applier alone", () => {
    const { reads, applier, lateIds, time } = build();
    reads.tell({ kind: "feed", mode: "off" });
    time.advance(10 * APPLYING_STALL_MS);
    expect([applier.length, lateIds()]).toEqual([1, []]);
  });
});
