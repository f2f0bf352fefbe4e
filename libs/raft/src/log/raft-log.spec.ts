import { idAt, createLog, createRaftLog, sizedEntries } from "../../testing/log-fixtures";
import { logIndex, term } from "../../testing/lone-member";
import type { Entry, SnapshotHead } from "../types";
import { logLacksEntry } from "./divergence";
import type { RaftLog } from "./raft-log";

const ENTRIES = createLog([1, 1, 2, 2, 3]);
const head = (index: number): SnapshotHead =>
  ({ term: term(3), index: logIndex(index), chain: 7 }) as SnapshotHead;

/** Lets the log ask for the entries from `from` on, and answers with these. */
function fetch(log: RaftLog, from: number, entries: readonly Entry[]): void {
  log.request(logIndex(from));
  log.takeFetches();
  log.fetched(logIndex(from), entries);
}

describe("RaftLog", () => {
  it.each<[string, object]>([
    ["begins after the compacted entry", { compacted: idAt(ENTRIES, 1), termRuns: [idAt(ENTRIES, 3)] }],
    ["has a tail", { tail: [] }],
    ["agrees with the term runs", { termRuns: [idAt(ENTRIES, 1)] }],
    ["only entries in the log are committed", { commit: 6 }],
  ])("refuses a start that breaks the rule: %s", (rule, start) => {
    expect(() => createRaftLog(ENTRIES, start)).toThrow(rule);
  });

  it.each<[string, (log: RaftLog) => unknown]>([
    ["known only within the log", (log) => log.termAt(logIndex(6))],
    ["never truncated", (log) => log.truncateFrom(logIndex(3), 0)],
    ["only committed entries are removed", (log) => log.compactTo(idAt(ENTRIES, 4), 0)],
    [
      "removed entries are those in the log",
      (log) => log.compactTo({ term: term(1), index: logIndex(3) }, 0),
    ],
    ["only beyond the commit index", (log) => log.restart(head(3))],
    ["never moves back", (log) => log.commitTo(logIndex(2))],
    ["only entries in the log are committed", (log) => log.commitTo(logIndex(6))],
    ["no gaps", (log) => log.append({ ...ENTRIES[4]!, index: logIndex(7) })],
  ])("stops at a call that breaks the rule: %s", (rule, call) => {
    expect(() => call(createRaftLog(ENTRIES, { commit: 3 }))).toThrow(rule);
  });

  it("knows only the last term and the chain of what it has compacted", () => {
    const log = createRaftLog(ENTRIES, { commit: 4, cachedAfter: 4 });
    expect(log.chainAt(logIndex(4))).toBeUndefined();
    log.compactTo(idAt(ENTRIES, 3), 77);
    log.compactTo(idAt(ENTRIES, 3), 0);
    log.compactTo(idAt(ENTRIES, 1), 0);
    expect([log.chainAt(logIndex(3)), log.termAt(logIndex(4)), log.termAt(logIndex(5))]).toEqual([77, 2, 3]);
    expect(log.contains(idAt(ENTRIES, 2))).toBe(false);
    expect(() => log.termAt(logIndex(2))).toThrow("known only within the log");
    const lacksAt = (index: number) =>
      [1, 2, 3].map((one) => logLacksEntry(log, { term: term(one), index: logIndex(index) }));
    expect([lacksAt(2), lacksAt(3)]).toEqual([
      [false, false, true],
      [true, false, true],
    ]);
  });

  it("frees the entries that it compacts", () => {
    const log = createRaftLog(ENTRIES, { commit: 4 });
    log.compactTo(idAt(ENTRIES, 3), 77);
    expect([log.chainAt(logIndex(1)), log.entries(logIndex(4), logIndex(5), Infinity)]).toEqual([
      undefined,
      ENTRIES.slice(3),
    ]);
  });

  it("counts the bytes of the entries that it has, and of no others", () => {
    const entries = sizedEntries(4, 100_000);
    const fitsOne = (change: (log: RaftLog) => void): boolean => {
      const log = createRaftLog(entries, { commit: 3 });
      change(log);
      return log.firstWithin(100_000) === 0;
    };
    expect(createRaftLog(entries).firstWithin(200_000)).toBe(3);
    expect([
      fitsOne((log) => log.compactTo(idAt(entries, 3), 0)),
      fitsOne((log) => log.restart(head(9))),
    ]).toEqual([true, true]);
    const cut = createRaftLog(entries);
    cut.truncateFrom(logIndex(2), 0);
    expect(cut.firstWithin(100_000)).toBe(0);
    expect([
      createRaftLog(entries).bytesBetween(logIndex(2), logIndex(4)),
      createRaftLog(entries, { cachedAfter: 3 }).bytesBetween(logIndex(1), logIndex(4)),
    ]).toEqual([200_000, 100_000]);
  });

  it.each<[string, (log: RaftLog) => void]>([
    ["a truncation", (log) => log.truncateFrom(logIndex(5), 0)],
    ["a restart", (log) => log.restart(head(9))],
    ["the end of a leadership", (log) => log.forgetFetched()],
  ])("forgets fetched entries at %s", (_, change) => {
    const log = createRaftLog(ENTRIES, { cachedAfter: 4 });
    fetch(log, 1, ENTRIES.slice(0, 4));
    expect(log.chainAt(logIndex(2))).toBe(ENTRIES[1]!.chain);
    change(log);
    expect(log.chainAt(logIndex(2))).toBeUndefined();
  });

  it.each<[string, (log: RaftLog) => void]>([
    ["a truncation", (log) => log.truncateFrom(logIndex(6), 0)],
    ["a restart", (log) => log.restart(head(9))],
  ])("forgets a configuration entry at %s", (_, change) => {
    const log = createRaftLog(ENTRIES);
    log.append({ ...ENTRIES[4]!, index: logIndex(6), type: "configuration" });
    change(log);
    expect(log.isConfigurationUnapplied(logIndex(9))).toBe(false);
  });

  it("takes no fetched entry that it has compacted or truncated meanwhile, and asks again after a retry", () => {
    const log = createRaftLog(ENTRIES, { commit: 2, cachedAfter: 4 });
    log.compactTo(idAt(ENTRIES, 2), 0);
    log.truncateFrom(logIndex(4), 33);
    fetch(log, 1, ENTRIES);
    fetch(log, 2, ENTRIES.slice(1));
    expect(log.entries(logIndex(2), logIndex(5), Infinity)).toEqual(ENTRIES.slice(1, 3));
    expect([log.entries(logIndex(1), logIndex(3), Infinity), log.takeFetches(), log.lastChain]).toEqual([
      undefined,
      [],
      33,
    ]);
    log.retryFetches();
    log.request(logIndex(1));
    expect(log.takeFetches()).toHaveLength(1);
  });
});
