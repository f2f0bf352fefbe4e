import { idAt, logOf, raftLogOf, sizedEntries } from "../../testing/log-fixtures";
import { at, term } from "../../testing/lone-member";
import type { Entry, SnapshotHead } from "../types";
import { lacks } from "./divergence";
import type { RaftLog } from "./raft-log";

const ENTRIES = logOf([1, 1, 2, 2, 3]);
const head = (index: number): SnapshotHead => ({ term: term(3), index: at(index), chain: 7 }) as SnapshotHead;

/** Lets the log ask for the entries from `from` on, and answers with these. */
function fetch(log: RaftLog, from: number, entries: readonly Entry[]): void {
  log.request(at(from));
  log.takeFetches();
  log.fetched(at(from), entries);
}

describe("RaftLog", () => {
  it.each<[string, object]>([
    ["begins after the compacted entry", { compacted: idAt(ENTRIES, 1), termRuns: [idAt(ENTRIES, 3)] }],
    ["has a tail", { tail: [] }],
    ["agrees with the term runs", { termRuns: [idAt(ENTRIES, 1)] }],
    ["only entries in the log are committed", { commit: 6 }],
  ])("refuses a start that breaks the rule: %s", (rule, start) => {
    expect(() => raftLogOf(ENTRIES, start)).toThrow(rule);
  });

  it.each<[string, (log: RaftLog) => unknown]>([
    ["known only within the log", (log) => log.termAt(at(6))],
    ["never truncated", (log) => log.truncateFrom(at(3), 0)],
    ["only committed entries are removed", (log) => log.compactTo(idAt(ENTRIES, 4), 0)],
    ["removed entries are those in the log", (log) => log.compactTo({ term: term(1), index: at(3) }, 0)],
    ["only beyond the commit index", (log) => log.restart(head(3))],
    ["never moves back", (log) => log.commitTo(at(2))],
    ["only entries in the log are committed", (log) => log.commitTo(at(6))],
    ["no gaps", (log) => log.append({ ...ENTRIES[4]!, index: at(7) })],
  ])("stops at a call that breaks the rule: %s", (rule, call) => {
    expect(() => call(raftLogOf(ENTRIES, { commit: 3 }))).toThrow(rule);
  });

  it("knows only the last term and the chain of what it has compacted", () => {
    const log = raftLogOf(ENTRIES, { commit: 4, cachedAfter: 4 });
    expect(log.chainAt(at(4))).toBeUndefined();
    log.compactTo(idAt(ENTRIES, 3), 77);
    log.compactTo(idAt(ENTRIES, 3), 0);
    log.compactTo(idAt(ENTRIES, 1), 0);
    expect([log.chainAt(at(3)), log.termAt(at(4)), log.termAt(at(5))]).toEqual([77, 2, 3]);
    expect(log.contains(idAt(ENTRIES, 2))).toBe(false);
    expect(() => log.termAt(at(2))).toThrow("known only within the log");
    const lacksAt = (index: number) =>
      [1, 2, 3].map((one) => lacks(log, { term: term(one), index: at(index) }));
    expect([lacksAt(2), lacksAt(3)]).toEqual([
      [false, false, true],
      [true, false, true],
    ]);
  });

  it("frees the entries that it compacts", () => {
    const log = raftLogOf(ENTRIES, { commit: 4 });
    log.compactTo(idAt(ENTRIES, 3), 77);
    expect([log.chainAt(at(1)), log.entries(at(4), at(5), Infinity)]).toEqual([undefined, ENTRIES.slice(3)]);
  });

  it("counts the bytes of the entries that it has, and of no others", () => {
    const entries = sizedEntries(4, 100_000);
    const fitsOne = (change: (log: RaftLog) => void): boolean => {
      const log = raftLogOf(entries, { commit: 3 });
      change(log);
      return log.firstWithin(100_000) === 0;
    };
    expect(raftLogOf(entries).firstWithin(200_000)).toBe(3);
    expect([
      fitsOne((log) => log.compactTo(idAt(entries, 3), 0)),
      fitsOne((log) => log.restart(head(9))),
    ]).toEqual([true, true]);
    const cut = raftLogOf(entries);
    cut.truncateFrom(at(2), 0);
    expect(cut.firstWithin(100_000)).toBe(0);
    expect([
      raftLogOf(entries).bytesBetween(at(2), at(4)),
      raftLogOf(entries, { cachedAfter: 3 }).bytesBetween(at(1), at(4)),
    ]).toEqual([200_000, 100_000]);
  });

  it.each<[string, (log: RaftLog) => void]>([
    ["a truncation", (log) => log.truncateFrom(at(5), 0)],
    ["a restart", (log) => log.restart(head(9))],
    ["the end of a leadership", (log) => log.forgetFetched()],
  ])("forgets fetched entries at %s", (_, change) => {
    const log = raftLogOf(ENTRIES, { cachedAfter: 4 });
    fetch(log, 1, ENTRIES.slice(0, 4));
    expect(log.chainAt(at(2))).toBe(ENTRIES[1]!.chain);
    change(log);
    expect(log.chainAt(at(2))).toBeUndefined();
  });

  it.each<[string, (log: RaftLog) => void]>([
    ["a truncation", (log) => log.truncateFrom(at(6), 0)],
    ["a restart", (log) => log.restart(head(9))],
  ])("forgets a configuration entry at %s", (_, change) => {
    const log = raftLogOf(ENTRIES);
    log.append({ ...ENTRIES[4]!, index: at(6), type: "configuration" });
    change(log);
    expect(log.isConfigurationUnapplied(at(9))).toBe(false);
  });

  it("takes no fetched entry that it has compacted or truncated meanwhile, and asks again after a retry", () => {
    const log = raftLogOf(ENTRIES, { commit: 2, cachedAfter: 4 });
    log.compactTo(idAt(ENTRIES, 2), 0);
    log.truncateFrom(at(4), 33);
    fetch(log, 1, ENTRIES);
    fetch(log, 2, ENTRIES.slice(1));
    expect(log.entries(at(2), at(5), Infinity)).toEqual(ENTRIES.slice(1, 3));
    expect([log.entries(at(1), at(3), Infinity), log.takeFetches(), log.lastChain]).toEqual([
      undefined,
      [],
      33,
    ]);
    log.retryFetches();
    log.request(at(1));
    expect(log.takeFetches()).toHaveLength(1);
  });
});
