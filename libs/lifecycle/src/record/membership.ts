import type { StateMachine } from "./state-machine";

/** How far this data directory has come in becoming a member of a cluster. */
export type Membership =
  /** No member has voted with this directory, so nobody relies on it. */
  | { readonly state: "blank" }
  /**
   * The member is asking the leader to add it under a new id. The id is stored first, so that the member asks
   * for the same id after a restart.
   */
  | { readonly state: "joining"; readonly memberId: bigint }
  /** The leader has added `memberId` as a learner. */
  | { readonly state: "admitted"; readonly memberId: bigint }
  /**
   * The member has a Raft log, and may have voted. `admittedId` is set if the leader added the member under a
   * newly generated id. That id overrides `--member-id`.
   */
  | { readonly state: "active"; readonly admittedId?: bigint | undefined };

/**
 * The allowed transitions of {@link Membership}. "active" is final, because a member must never forget that
 * it may have voted. The state is reset only when the record is moved aside together with the data
 * (quarantine).
 */
export const MEMBERSHIP_TRANSITIONS: StateMachine<Membership> = [
  [["blank"], "active", "it bootstraps, or a person has added it"],
  [["blank"], "joining", "it needs a new id"],
  [["joining"], "admitted", "the leader admits it"],
  [["joining", "admitted"], "blank", "the leader refuses it"],
  [["admitted"], "joining", "its id was removed"],
  [["admitted"], "active", "it creates its log"],
];

/**
 * Returns the newly generated member id under which the leader has added this member, or `undefined` if the
 * member didn't get its id that way.
 */
export function admittedIdOf(membership: Membership): bigint | undefined {
  if (membership.state === "admitted") return membership.memberId;
  return membership.state === "active" ? membership.admittedId : undefined;
}

/** Whether this member has asked the leader to add it under a newly generated id, and was not refused. */
export function hasRequestedId(membership: Membership): boolean {
  return membership.state === "joining" || admittedIdOf(membership) !== undefined;
}
