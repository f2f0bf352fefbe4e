/**
 * A member's role in its cluster's configuration. A learner gets the log, but counts for no majority (thesis
 * §4.2.1).
 *
 * Don't compare a role with a string. Call {@link hasVote}, or use a {@link ByRole} table. Then the compiler
 * finds every place that needs a change when a role is added.
 */
export type MemberRole = "voter" | "learner";

/** A table with one value for each role. */
export type ByRole<Value> = Readonly<Record<MemberRole, Value>>;

const HAS_VOTE_BY_ROLE: ByRole<boolean> = { voter: true, learner: false };

/** Whether the member counts in elections, commits and confirmations of reads. */
export function hasVote({ role }: { readonly role: MemberRole }): boolean {
  return HAS_VOTE_BY_ROLE[role];
}

const LEARNER_FLAGS: ByRole<boolean> = { voter: false, learner: true };

/**
 * Converts a role to the `isLearner` flag. etcd's API, the messages between members and the stored formats
 * have this flag in place of a role.
 */
export function isLearnerRole(role: MemberRole): boolean {
  return LEARNER_FLAGS[role];
}

/** The reverse of {@link isLearnerRole}. */
export function roleOfLearnerFlag(isLearner: boolean | null | undefined): MemberRole {
  return isLearner === true ? "learner" : "voter";
}
