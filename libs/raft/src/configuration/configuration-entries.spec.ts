import type { Entry, LogIndex, Term } from "../types";
import { ConfigurationEntries } from "./configuration-entries";

const index = (at: number): LogIndex => at as LogIndex;
const entry = (at: number, type: Entry["type"] = "command"): Entry => ({
  index: index(at),
  term: 1 as Term,
  type,
  data: new Uint8Array(0),
  chain: 0,
});

describe("ConfigurationEntries", () => {
  it("knows the configuration entries after the applied ones", () => {
    const entries = new ConfigurationEntries([entry(3, "configuration"), entry(4)], index(3), index(3));
    expect(entries.isUnappliedUpTo(index(4))).toBe(false);
    entries.appended(entry(5, "configuration"));
    expect(entries.isUnappliedUpTo(index(4))).toBe(false);
    expect(entries.isUnappliedUpTo(index(5))).toBe(true);
    entries.applied(index(5));
    expect(entries.isUnappliedUpTo(index(5))).toBe(false);
  });

  it("forgets truncated entries", () => {
    const entries = new ConfigurationEntries([entry(1), entry(2, "configuration")], index(0), index(0));
    entries.truncatedFrom(index(2));
    expect(entries.isUnappliedUpTo(index(2))).toBe(false);
  });

  it("forgets all entries when the log restarts after a snapshot", () => {
    const entries = new ConfigurationEntries([entry(8, "configuration")], index(2), index(2));
    entries.restartedAfter(index(6));
    entries.applied(index(6));
    entries.appended(entry(7));
    expect(entries.isUnappliedUpTo(index(8))).toBe(false);
    entries.appended(entry(8, "configuration"));
    expect(entries.isUnappliedUpTo(index(8))).toBe(true);
  });

  it("treats entries that it has not seen as configuration entries until they are applied", () => {
    const entries = new ConfigurationEntries([entry(8)], index(4), index(4));
    expect(entries.isUnappliedUpTo(index(4))).toBe(false);
    expect(entries.isUnappliedUpTo(index(5))).toBe(true);
    entries.applied(index(7));
    expect(entries.isUnappliedUpTo(index(8))).toBe(false);
  });

  it("finds the first one that a new commit index covers, counting entries that it has not seen", () => {
    const entries = new ConfigurationEntries(
      [entry(8), entry(9, "configuration"), entry(10)],
      index(4),
      index(4),
    );
    expect(entries.firstBetween(index(8), index(10))).toBe(9);
    expect(entries.firstBetween(index(9), index(10))).toBeUndefined();
    expect(entries.firstBetween(index(4), index(10))).toBe(5);
    entries.applied(index(7));
    expect(entries.firstBetween(index(7), index(8))).toBeUndefined();
  });

  it("finds one that is applied but not known to be committed, as in a log that lost its end", () => {
    const tail = [entry(8, "configuration"), entry(9)];
    const entries = new ConfigurationEntries(tail, index(12), index(7));
    entries.appended(entry(10, "configuration"));
    expect(entries.firstBetween(index(7), index(10))).toBe(8);
    expect(entries.firstBetween(index(8), index(10))).toBe(10);
    expect(entries.isUnappliedUpTo(index(10))).toBe(false);
  });
});

describe("the configuration entries of a log", () => {
  const tail = [entry(1), entry(2, "configuration"), entry(3, "configuration"), entry(4, "configuration")];
  const firstOf = (entries: ConfigurationEntries) => entries.firstBetween(index(0), index(9));

  it("are forgotten once they are applied and committed", () => {
    const entries = new ConfigurationEntries(tail, index(2), index(2));
    expect(firstOf(entries)).toBe(3);
    entries.applied(index(3));
    expect(firstOf(entries)).toBe(4);
  });

  it("are kept before a truncation", () => {
    const entries = new ConfigurationEntries(tail, index(0), index(0));
    entries.truncatedFrom(index(3));
    expect([firstOf(entries), entries.firstBetween(index(2), index(9))]).toEqual([2, undefined]);
  });

  it("may be anywhere before the tail", () => {
    expect(new ConfigurationEntries([entry(3)], index(0), index(0)).firstBetween(index(1), index(2))).toBe(2);
  });

  it("count as applied up to the applied index, also if the log doesn't know that they are committed", () => {
    expect(new ConfigurationEntries(tail, index(2), index(0)).isUnappliedUpTo(index(2))).toBe(false);
  });
});
