import { invariant } from "@quorate/base";
import { DivergedError, expectNoConflict } from "../log/divergence";
import type { AppendMessage, AppendResponse } from "../message";
import type { Entry, LogIndex } from "../types";
import type { RaftMember } from "../member/member";

/** "damaged": an entry in the message does not match its hash. The message is treated as lost. */
export type AppendResult = AppendResponse["outcome"] | { readonly kind: "damaged" };

/**
 * Appends the entries that the leader of this term has sent. Idempotent: entries that the log already has stay, so a
 * late or repeated message truncates nothing (Raft paper, figure 2, AppendEntries 1-5).
 */
export function appendEntries(member: RaftMember, message: AppendMessage): AppendResult {
  const { log } = member;
  const { previous, entries } = message;
  expectNoConflict(log, previous);
  // Compacted entries are committed, and committed entries are equal on all members.
  if (previous.index < log.compacted.index) {
    const [first] = entries;
    if (first !== undefined && isSound(member, message, 0)) expectNoConflict(log, first);
    return { kind: "accepted", match: log.commit };
  }
  if (!log.contains(previous)) {
    // Entries with a term above that of `previous` can't be in the leader's log before `previous`.
    const hint = log.lastWithTermAtMost(previous.index, previous.term);
    const bounded = hint.index >= log.commit ? hint : { term: log.termAt(log.commit), index: log.commit };
    return { kind: "rejected", previous: previous.index, hint: bounded };
  }
  expectChain(member, previous.index, message.previousChain);

  const fresh = countHeld(member, message);
  if (!isSound(member, message, fresh)) return { kind: "damaged" };
  const first = entries[fresh];
  if (first !== undefined && first.index <= log.lastIndex) {
    expectNoConflict(log, first, true);
    member.truncateFrom(first.index, entries[fresh - 1]?.chain ?? message.previousChain);
  }
  for (let at = fresh; at < entries.length; at += 1) log.append(entries[at]!);

  // Only the entries covered by this message are known to match the leader's log. Later entries may still conflict.
  const match = (previous.index + entries.length) as LogIndex;
  const commit = Math.min(message.commit, match) as LogIndex;
  if (commit > log.commit) log.commitTo(commit);
  return { kind: "accepted", match };
}

/** Counts the leading entries of the message that the log already has. */
function countHeld(member: RaftMember, message: AppendMessage): number {
  let held = 0;
  for (const entry of message.entries) {
    if (entry.index !== message.previous.index + held + 1 || !member.log.contains(entry)) break;
    expectChain(member, entry.index, entry.chain);
    held += 1;
  }
  return held;
}

/** True if the entries from position `start` on have consecutive indexes and correct chain hashes. */
function isSound(member: RaftMember, message: AppendMessage, start: number): boolean {
  const { previous, entries } = message;
  let before: Pick<Entry, "term" | "index" | "chain"> = entries[start - 1] ?? {
    term: previous.term,
    index: previous.index,
    chain: message.previousChain,
  };
  for (let at = start; at < entries.length; at += 1) {
    const entry = entries[at]!;
    if (entry.index !== before.index + 1 || entry.term < before.term || entry.term > message.term)
      return false;
    if (member.chainHash(before.chain, entry) !== entry.chain) return false;
    before = entry;
  }
  return true;
}

/**
 * Checks the Log Matching property: equal index and term mean equal history. Skipped for entries that are only on
 * disk.
 */
function expectChain(member: RaftMember, index: LogIndex, chain: number): void {
  const own = member.log.chainAt(index);
  // A member whose disk went back may have voted twice in one term.
  if (own !== undefined && own !== chain && index <= member.log.commit)
    throw new DivergedError(undefined, { index, own, received: chain });
  invariant(
    own === undefined || own === chain,
    "log matching: entries of one index and term have one history",
    {
      index,
      own,
      received: chain,
    },
  );
}
