import { invariant } from "@quorate/base";
import { DivergedError, assertNoConflict } from "../log/divergence";
import type { AppendMessage, AppendResponse } from "../message";
import type { Entry, LogIndex } from "../types";
import type { RaftMember } from "../member/member";

/**
 * The result of handling an append. "damaged" means that an entry in the message does not match its hash. The
 * message is then treated as lost.
 */
export type AppendResult = AppendResponse["outcome"] | { readonly kind: "damaged" };

/**
 * Appends the entries that the leader of this term has sent. Idempotent: entries that the log already has
 * stay, so a late or repeated message truncates nothing (Raft paper, figure 2, AppendEntries 1-5).
 */
export function appendEntries(member: RaftMember, message: AppendMessage): AppendResult {
  const { log } = member;
  const { previous, entries } = message;
  assertNoConflict(log, previous);
  // Compacted entries are committed, and committed entries are equal on all members.
  if (previous.index < log.compacted.index) {
    const [firstEntry] = entries;
    if (firstEntry !== undefined && hasValidChain(member, message, 0)) assertNoConflict(log, firstEntry);
    return { kind: "accepted", match: log.commit };
  }
  if (!log.contains(previous)) {
    // Terms never fall along a log. So our entries with a term above that of `previous` can't match the
    // leader's log, and the hint skips them.
    const hint = log.lastWithTermAtMost(previous.index, previous.term);
    const clampedHint = hint.index >= log.commit ? hint : { term: log.termAt(log.commit), index: log.commit };
    return { kind: "rejected", previous: previous.index, hint: clampedHint };
  }
  assertChainMatches(member, previous.index, message.previousChain);

  const firstNewPosition = countEntriesAlreadyInLog(member, message);
  if (!hasValidChain(member, message, firstNewPosition)) return { kind: "damaged" };
  const firstNewEntry = entries[firstNewPosition];
  if (firstNewEntry !== undefined && firstNewEntry.index <= log.lastIndex) {
    assertNoConflict(log, firstNewEntry, true);
    member.truncateFrom(firstNewEntry.index, entries[firstNewPosition - 1]?.chain ?? message.previousChain);
  }
  for (let position = firstNewPosition; position < entries.length; position += 1)
    log.append(entries[position]!);

  // Only the entries covered by this message are known to match the leader's log. Later entries may still
  // conflict.
  const matchIndex = (previous.index + entries.length) as LogIndex;
  const commit = Math.min(message.commit, matchIndex) as LogIndex;
  if (commit > log.commit) log.commitTo(commit);
  return { kind: "accepted", match: matchIndex };
}

/** Counts the leading entries of the message that the log already has. */
function countEntriesAlreadyInLog(member: RaftMember, message: AppendMessage): number {
  let count = 0;
  for (const entry of message.entries) {
    if (entry.index !== message.previous.index + count + 1 || !member.log.contains(entry)) break;
    assertChainMatches(member, entry.index, entry.chain);
    count += 1;
  }
  return count;
}

/** True if the entries from position `start` on have consecutive indexes and correct chain hashes. */
function hasValidChain(member: RaftMember, message: AppendMessage, start: number): boolean {
  const { previous, entries } = message;
  let previousEntry: Pick<Entry, "term" | "index" | "chain"> = entries[start - 1] ?? {
    term: previous.term,
    index: previous.index,
    chain: message.previousChain,
  };
  for (let position = start; position < entries.length; position += 1) {
    const entry = entries[position]!;
    if (
      entry.index !== previousEntry.index + 1 ||
      entry.term < previousEntry.term ||
      entry.term > message.term
    )
      return false;
    if (member.chainHash(previousEntry.chain, entry) !== entry.chain) return false;
    previousEntry = entry;
  }
  return true;
}

/**
 * Checks the Log Matching property: equal index and term mean equal history. Skipped for entries that are
 * only on disk.
 */
function assertChainMatches(member: RaftMember, index: LogIndex, chain: number): void {
  const localChainHash = member.log.chainAt(index);
  // The same index and term with another hash means that one term had two leaders. That is possible if a
  // member's disk was restored to an older state, so that the member voted twice.
  if (localChainHash !== undefined && localChainHash !== chain && index <= member.log.commit)
    throw new DivergedError(undefined, { index, own: localChainHash, received: chain });
  invariant(
    localChainHash === undefined || localChainHash === chain,
    "log matching: entries of one index and term have one history",
    {
      index,
      own: localChainHash,
      received: chain,
    },
  );
}
