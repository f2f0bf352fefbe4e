import { utf8 } from "@quorate/base";
import { crcChainHash } from "../src/chain-hash";
import type { AppendMessage } from "../src/message";
import type { Entry, EntryId, LogIndex, Term } from "../src/types";

/** Returns a log with entries of the given terms. Another `mark` gives other data, so another history. */
export function logOf(terms: readonly number[], mark = "x"): Entry[] {
  const entries: Entry[] = [];
  terms.forEach((term, at) => {
    const bare = {
      term: term as Term,
      index: (at + 1) as LogIndex,
      type: "command" as const,
      data: utf8(`${mark}${at + 1}@${term}`),
    };
    entries.push({ ...bare, chain: crcChainHash(entries[at - 1]?.chain ?? 0, bare) });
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
  facts: { term: number; commit: number },
): AppendMessage {
  return {
    kind: "append",
    term: facts.term as Term,
    round: 0,
    previous: idAt(log, previous),
    previousChain: log[previous - 1]?.chain ?? 0,
    entries: log.slice(previous, to),
    commit: facts.commit as LogIndex,
  };
}
