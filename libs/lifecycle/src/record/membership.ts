import type { StateMachine } from "./state-machine";

/** How far this data directory has come in becoming a member of a cluster. */
export type Membership =
  /** No member has voted with this directory, so nobody relies on it. */
  | { readonly state: "blank" }
  /**
   * The member asks the leader for admission under a new id. The id is stored first, so that a restart asks
   * for the same one.
   */
  | { readonly state: "joining"; readonly memberId: bigint }
  /** The leader has added `memberId` as a learner. */
  | { readonly state: "admitted"; readonly memberId: bigint }
  /**
   * The member has a Raft log, and may have voted. `admittedId` is the id that an admission gave it, which
   * overrides `--member-id`.
   */
  | { readonly state: "active"; readonly admittedId?: bigint | undefined };

/**
 * The transitions of {@link Membership}. "active" is final: a member never forgets that it may have voted.
 * Only a quarantine moves the record away, with the data.
 */
export const MEMBERSHIP: StateMachine<Membership> = [
  [["blank"], "active", "it bootstraps, or a person has added it"],
  [["blank"], "joining", "it needs a new id"],
  [["joining"], "admitted", "the leader admits it"],
  [["joining", "admitted"], "blank", "the leader refuses it"],
  [["admitted"], "joining", "its id was removed"],
  [["admitted"], "active", "it creates its log"],
];

/** Returns the id under which the leader has admitted this directory, if it has. */
export function admittedIdOf(membership: Membership): bigint | undefined {
  if (membership.state === "admitted") return membership.memberId;
  return membership.state === "active" ? membership.admittedId : undefined;
}

/** Whether this directory has asked the leader for an id of its own, and was not refused. */
export function hasRequestedId(membership: Membership): boolean {
  return membership.state === "joining" || admittedIdOf(membership) !== undefined;
}
