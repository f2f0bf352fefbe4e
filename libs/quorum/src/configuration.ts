import type { ByRole, MemberRole } from "./member-role";

/**
 * The voters. `outgoing` is empty unless the configuration is joint (thesis §4.3). Then every decision needs
 * a quorum of both sets.
 */
export interface VoterSets<Id> {
  readonly incoming: readonly Id[];
  readonly outgoing: readonly Id[];
  /**
   * The key of the object in the witness store that half of the `incoming` voters may claim to break a tie.
   * Only a set with an even number of voters has such a key, and a key is never reused for another set.
   */
  readonly incomingObject?: string;
  /** Like `incomingObject`, for the `outgoing` voters. */
  readonly outgoingObject?: string;
}

/** The members of a cluster, by role. */
export interface Configuration<Id> extends VoterSets<Id> {
  readonly learners: readonly Id[];
}

export function isVoter<Id>({ incoming, outgoing }: VoterSets<Id>, member: Id): boolean {
  return incoming.includes(member) || outgoing.includes(member);
}

/** Returns every member with a vote, each once. */
export function votersOf<Id>({ incoming, outgoing }: VoterSets<Id>): Id[] {
  return [...new Set([...incoming, ...outgoing])];
}

/** Returns every member once, the voters first. */
export function membersOf<Id>(configuration: Configuration<Id>): Id[] {
  const members: ByRole<readonly Id[]> = { voter: votersOf(configuration), learner: configuration.learners };
  return [...new Set(Object.values(members).flat())];
}

/** Returns the role of one of the configuration's members. */
export function roleIn<Id>({ learners }: Pick<Configuration<Id>, "learners">, member: Id): MemberRole {
  const isListedByRole: Omit<ByRole<boolean>, "voter"> = { learner: learners.includes(member) };
  return (
    (Object.keys(isListedByRole) as (keyof typeof isListedByRole)[]).find((role) => isListedByRole[role]) ??
    "voter"
  );
}

/**
 * Returns only the witness keys that are set, for copying them into another configuration. An empty key
 * stands for none.
 */
export function pickWitnessKeys({
  incomingObject,
  outgoingObject,
}: Partial<Record<"incomingObject" | "outgoingObject", string | null | undefined>>): Pick<
  VoterSets<never>,
  "incomingObject" | "outgoingObject"
> {
  return { ...(incomingObject && { incomingObject }), ...(outgoingObject && { outgoingObject }) };
}
