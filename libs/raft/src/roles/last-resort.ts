/**
 * Ends an election in which a voter that can't lead blocks the only candidates.
 *
 * In Raft the voter with the longest log can always win. Here it may be unable to lead, because its state is damaged, it is held at an
 * entry, or its log has lost its end. If the quorum needs its vote, as with two voters, it would refuse every candidate for ever. So once it
 * has had no leader for several election timeouts, such a voter helps in one of two ways:
 *
 * - It *sends the tail* of its log that the candidate lacks. That is as safe as a late append from the leader that wrote these entries: the
 *   candidate only extends its log, and acknowledges nothing.
 * - If it has lost entries, it votes *unsure*. A vote does two things: it binds the voter to the term, and it vouches that the candidate has
 *   all committed entries. An unsure vote does only the first. It counts if the voters that vouch have a member in every possible quorum,
 *   because one of them then holds each committed entry.
 *
 * Unsure votes count only in a joint configuration. A leader may be one change behind, and only a joint configuration names the voters
 * before it. After A, B and C have removed C, an entry that B has lost may still have been committed by B and C without A.
 */
import { meetsEveryQuorum } from "@quorate/quorum";
import { isJoint } from "../configuration/change";
import type { RaftMember } from "../member/member";
import type { AppendMessage } from "../message";
import type { Configuration, EntryId, LogIndex, MemberId } from "../types";
import { appendEntries } from "./append-entries";

/** Returns the entries for a candidate whose log ends with `last`, if this member has more and can't lead. */
export function tailFor(member: RaftMember, last: EntryId): AppendMessage | undefined {
  const { log, term, timer, options } = member;
  if (!timer.isStuck || member.mayCampaign || last.index >= log.durable || !log.contains(last))
    return undefined;
  const previousChain = log.chainAt(last.index);
  // What is not in memory is fetched for the candidate's next attempt.
  if (previousChain === undefined) return void log.request(last.index);
  // Only durable entries are sure to be stored with the commit of the change before them. The candidate needs that to know the voters.
  const entries = log.entries((last.index + 1) as LogIndex, log.durable, options.appendBytesMax);
  if (entries === undefined) return undefined;
  const commit = log.settledCommit;
  return { kind: "append", term, round: 0, previous: last, previousChain, entries, commit };
}

/** Appends a voter's tail, if the log still ends where the tail begins. @returns False if it doesn't. */
export function takeTail(member: RaftMember, tail: AppendMessage): boolean {
  const { log } = member;
  if (tail.previous.index !== log.lastIndex || tail.previousChain !== log.lastChain) return false;
  return appendEntries(member, tail).kind === "accepted";
}

/** True if nothing speaks against a candidate whose log ends with `last`, except entries that this member has lost. */
export function isUnsureAbout(member: RaftMember, last: EntryId): boolean {
  const { log, repair, timer } = member;
  return timer.isStuck && log.isUpToDate(last) && repair.isInDoubt(last);
}

/** True if a candidate may count unsure votes. @param vouches Whether a voter has granted its vote in full. */
export function countsUnsure(configuration: Configuration, vouches: (voter: MemberId) => boolean): boolean {
  return isJoint(configuration) && meetsEveryQuorum(configuration, vouches);
}
