/**
 * Ends an election in which a voter that can't lead blocks the only candidates.
 *
 * In Raft the voter with the longest log can always win. Here it may be unable to lead, because its state is
 * corrupt, it is blocked at an entry, or its log has lost its end. If the quorum needs its vote, as with two
 * voters, it would refuse every candidate for ever. So once it has had no leader for several election
 * timeouts, such a voter helps in one of two ways:
 *
 * - It *sends the tail* of its log that the candidate lacks. The candidate removes and acknowledges nothing,
 *   and its log is still the beginning of a former leader's log. Raft's elections assume no more of any log.
 * - If it has lost entries, it votes *unsure*. A vote does two things: it binds the voter to the term, and it
 *   vouches that the candidate has all committed entries. An unsure vote does only the first. It counts if
 *   the voters that vouch have a member in every possible quorum, because one of them then holds each
 *   committed entry.
 *
 * A candidate counts unsure votes only in a joint configuration. A leader may be one change behind, and only
 * a joint configuration names the voters before it. After A, B and C have removed C, an entry that B has lost
 * may still have been committed by B and C without A. The voter can't tell whether its vote will count: the
 * change may be among the entries that it has lost.
 */
import { intersectsEveryQuorum } from "@quorate/quorum";
import { isJoint } from "../configuration/change";
import type { RaftMember } from "../member/member";
import type { AppendMessage } from "../message";
import type { Configuration, EntryId, LogIndex, MemberId } from "../types";
import { appendEntries } from "./append-entries";

/**
 * After how many leaderless election timeouts an election counts as stuck. By then each voter that can win in
 * the usual way has tried.
 */
const STUCK_TIMEOUTS = 3;

function isStuck({ leaderlessTicks, options }: RaftMember): boolean {
  return leaderlessTicks >= STUCK_TIMEOUTS * options.electionTimeoutTicks;
}

/** Returns the entries for a candidate whose log ends with `last`, if this member has more and can't lead. */
export function logTailForCandidate(member: RaftMember, last: EntryId): AppendMessage | undefined {
  const { log, term, options } = member;
  if (!isStuck(member) || member.mayCampaign || last.index >= log.durable || !log.contains(last))
    return undefined;
  const previousChain = log.chainAt(last.index);
  // What is not in memory is fetched for the candidate's next attempt.
  if (previousChain === undefined) return void log.request(last.index);
  // Only durable entries are sure to be stored with the commit of the change before them. The candidate needs
  // that to know the voters.
  const entries = log.entries((last.index + 1) as LogIndex, log.durable, options.appendBytesMax);
  if (entries === undefined) return undefined;
  const commit = log.settledCommit;
  return { kind: "append", term, round: 0, previous: last, previousChain, entries, commit };
}

/** Appends a voter's tail, if the log still ends where the tail begins. */
export function appendLogTail(member: RaftMember, tail: AppendMessage): void {
  const { log, readAhead } = member;
  if (tail.previous.index !== log.lastIndex || tail.previousChain !== log.lastChain) return;
  // A member that is blocked at an entry can't apply a further change of the voters. With it in its log, it
  // might never campaign again.
  const end = readAhead === undefined ? -1 : tail.entries.findIndex(({ type }) => type === "configuration");
  appendEntries(member, end < 0 ? tail : { ...tail, entries: tail.entries.slice(0, end) });
}

/**
 * True if nothing speaks against a candidate whose log ends with `last`, except entries that this member has
 * lost.
 */
export function isUnsureAbout(member: RaftMember, last: EntryId): boolean {
  const { log, repair } = member;
  return isStuck(member) && log.isUpToDate(last) && repair.isInDoubt(last);
}

/**
 * True if a candidate may count unsure votes.
 *
 * @param vouches Whether a voter has granted its vote in full.
 */
export function mayCountUnsureVotes(
  configuration: Configuration,
  vouches: (voter: MemberId) => boolean,
): boolean {
  return isJoint(configuration) && intersectsEveryQuorum(configuration, vouches);
}
