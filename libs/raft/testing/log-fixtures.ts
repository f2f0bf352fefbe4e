import { utf8 } from "@quorate/base";
import { crcChainHash } from "../src/chain-hash";
import { entrySize } from "../src/log/entry-size";
import { RaftLog } from "../src/log/raft-log";
import type { AppendMessage } from "../src/message";
import { Persistence } from "../src/persistence";
import type { RaftStart } from "../src/start";
import type { Entry, EntryId, LogIndex, Term } from "../src/types";

/** Returns a log with entries of the given terms. Another `prefix` gives other data, so another history. */
export function createLog(terms: readonly number[], prefix = "x"): Entry[] {
  const entries: Entry[] = [];
  terms.forEach((term, position) => {
    const entry = {
      term: term as Term,
      index: (position + 1) as LogIndex,
      type: "command" as const,
      data: utf8(`${prefix}${position + 1}@${term}`),
    };
    entries.push({ ...entry, chain: crcChainHash(entries[position - 1]?.chain ?? 0, entry) });
  });
  return entries;
}

/** Returns the id of the entry of `log` at `index`, or (0, 0). */
export function idAt(log: readonly Entry[], index: number): EntryId {
  return { term: log[index - 1]?.term ?? (0 as Term), index: index as LogIndex };
}

/** Returns the append message of a leader with this log: the entries after `previous`, up to `to`. */
export function append(
  log: readonly Entry[],
  previous: number,
  to: number,
  leader: { term: number; commit: number },
): AppendMessage {
  return {
    kind: "append",
    term: leader.term as Term,
    round: 0,
    previous: idAt(log, previous),
    previousChain: log[previous - 1]?.chain ?? 0,
    entries: log.slice(previous, to),
    commit: leader.commit as LogIndex,
  };
}

/** Returns a log with these entries, of which memory has only those after `cachedAfter`. */
export function createRaftLog(
  entries: readonly Entry[],
  { commit = 0, cachedAfter = 0, ...overrides } = {},
): RaftLog {
  const hardState = { term: 9 as Term, vote: undefined, commit: commit as LogIndex };
  const start: RaftStart = {
    hardState,
    configuration: { incoming: [], outgoing: [], learners: [] },
    applied: 0 as LogIndex,
    compacted: idAt([], 0),
    compactedChain: 0,
    tail: entries.slice(cachedAfter),
    termRuns: entries.filter(({ term }, position) => term !== entries[position - 1]?.term),
    ...overrides,
  };
  const persistence = new Persistence(entries.length as LogIndex, hardState);
  return new RaftLog({ cacheBytesMax: 0, fetchBytesMax: 1000 }, start, { persistence });
}

/** Returns entries of one term that each count for `bytes`. */
export function sizedEntries(count: number, bytes: number): Entry[] {
  return createLog(Array.from({ length: count }, () => 1)).map((entry) => ({
    ...entry,
    data: new Uint8Array(bytes - entrySize(entry) + entry.data.length),
  }));
}
