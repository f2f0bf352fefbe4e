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
 * After how many election timeouts without a leader an election counts as stuck. By then, every voter that
 * could win by Raft's normal rules has campaigned.
 */
const STUCK_ELECTION_TIMEOUTS = 3;

function isElectionStuck({ leaderlessTicks, options }: RaftMember): boolean {
  return leaderlessTicks >= STUCK_ELECTION_TIMEOUTS * options.electionTimeoutTicks;
}

/**
 * Returns the log entries that a candidate lacks, if the election is stuck and this member has a longer log
 * but can't lead. `last` is the candidate's last entry.
 */
export function logTailForCandidate(member: RaftMember, last: EntryId): AppendMessage | undefined {
  const { log, term, options } = member;
  if (!isElectionStuck(member) || member.mayCampaign || last.index >= log.durable || !log.contains(last))
    return undefined;
  const previousChain = log.chainAt(last.index);
  // An entry that is not in memory is fetched from the log store, ready for the candidate's next attempt.
  if (previousChain === undefined) return void log.request(last.index);
  // Send only durable entries. The candidate needs the commit index of the last membership change before
  // them, to know the current voters. Only for durable entries is it certain that this commit index was
  // stored too.
  const entries = log.entries((last.index + 1) as LogIndex, log.durable, options.appendBytesMax);
  if (entries === undefined) return undefined;
  const commit = log.settledCommit;
  return { kind: "append", term, round: 0, previous: last, previousChain, entries, commit };
}

/**
 * Appends the missing entries that a voter has sent to this candidate, if the candidate's log still ends
 * right before them.
 */
export function appendLogTail(member: RaftMember, tail: AppendMessage): void {
  const { log, readAhead } = member;
  if (tail.previous.index !== log.lastIndex || tail.previousChain !== log.lastChain) return;
  // While applying is paused, this member can't apply a membership change. With such a change in its log, it
  // might never be allowed to campaign again. So it appends only the entries before the first configuration
  // entry.
  const firstConfigurationPosition =
    readAhead === undefined ? -1 : tail.entries.findIndex(({ type }) => type === "configuration");
  appendEntries(
    member,
    firstConfigurationPosition < 0
      ? tail
      : { ...tail, entries: tail.entries.slice(0, firstConfigurationPosition) },
  );
}

/**
 * True if this member's only reason to refuse a candidate is that the candidate may lack entries which this
 * member has lost. `last` is the candidate's last entry.
 */
export function isUnsureAbout(member: RaftMember, last: EntryId): boolean {
  const { log, repair } = member;
  return isElectionStuck(member) && log.isUpToDate(last) && repair.isInDoubt(last);
}

/**
 * True if a candidate may count "unsure" votes, which come from voters that have lost log entries.
 *
 * @param hasGrantedVote Whether a voter has granted a normal vote.
 */
export function mayCountUnsureVotes(
  configuration: Configuration,
  hasGrantedVote: (voter: MemberId) => boolean,
): boolean {
  return isJoint(configuration) && intersectsEveryQuorum(configuration, hasGrantedVote);
}
