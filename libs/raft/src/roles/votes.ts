import type { Message } from "../message";
import type { MemberId } from "../types";
import type { RaftMember } from "../member/member";
import { isUnsureAbout, logTailForCandidate } from "./last-resort";
import type { RoleBehaviour } from "./role-behaviour";

type PreVote = Extract<Message, { kind: "pre-vote" }>;
type Vote = Extract<Message, { kind: "vote" }>;

/**
 * True if `member` refuses votes because it has a working leader. Otherwise a member that merely can't hear
 * the leader could depose it. A leader refuses votes until check-quorum makes it resign.
 */
export function isLeaderSticky(member: RaftMember, role: RoleBehaviour): boolean {
  return role.role === "leader" || member.timer.isLeaderSticky;
}

/**
 * Responds to a pre-vote. The response doesn't depend on the role, and changes no state. Even a pre-vote with
 * a lower term gets a refusal, so that a candidate that was partitioned learns the current term.
 */
export function respondToPreVote(
  member: RaftMember,
  role: RoleBehaviour,
  from: MemberId,
  message: PreVote,
): void {
  const { log } = member;
  const mayVote = message.term > member.term && !isLeaderSticky(member, role);
  const granted = mayVote && member.isUpToDate(message.last);
  /** A voter that has lost log entries may answer "unsure" instead of refusing. See `last-resort.ts`. */
  const unsure = mayVote && isUnsureAbout(member, message.last);
  const entriesCandidateLacks = mayVote ? logTailForCandidate(member, message.last) : undefined;
  member.send(from, {
    kind: "pre-vote-response",
    term: granted ? message.term : member.term,
    granted,
    committed: log.settledCommitId,
    ...(unsure && { unsure }),
    ...(entriesCandidateLacks && { tail: entriesCandidateLacks }),
  });
}

/**
 * Responds to a vote request of the current term. A granted or "unsure" vote (see `last-resort.ts`) is sent
 * only once it is durable.
 */
export function respondToVote(member: RaftMember, role: RoleBehaviour, from: MemberId, message: Vote): void {
  const isVoteAvailable = member.vote === from || (member.vote === undefined && role.leader === undefined);
  const mayVote = message.transfer || !isLeaderSticky(member, role);
  const granted = isVoteAvailable && mayVote && member.isUpToDate(message.last);
  const unsure = isVoteAvailable && mayVote && isUnsureAbout(member, message.last);
  if (granted || unsure) {
    member.grantVote(from);
    member.timer.restart(); // give the candidate time to win
  }
  member.send(from, { kind: "vote-response", term: member.term, granted, ...(unsure && { unsure }) });
}
