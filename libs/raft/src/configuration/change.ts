import { pickWitnessKeys, type ByRole } from "@quorate/quorum";
import type { Configuration, MemberId } from "../types";

/**
 * A membership change. Most kinds change one member, so every old majority overlaps with every new majority
 * (Raft thesis §4.1). "replace" and "switch" exchange voters through a joint configuration (§4.3), which
 * "leave-joint" ends.
 */
export type ConfigurationChange =
  | { readonly kind: "add-learner"; readonly member: MemberId }
  /** Adds `member`, which is not in the cluster yet, as a voter. */
  | { readonly kind: "add-voter"; readonly member: MemberId }
  /** `member` is a learner and becomes a voter. */
  | { readonly kind: "promote"; readonly member: MemberId }
  | { readonly kind: "remove"; readonly member: MemberId }
  /** Replaces the voter `member` with `by`, which is a new member or a learner. */
  | { readonly kind: "replace"; readonly member: MemberId; readonly by: MemberId }
  /** These voters or learners become the only voters. */
  | { readonly kind: "switch"; readonly voters: readonly MemberId[] }
  /**
   * Ends the joint configuration. An outgoing voter becomes a learner if it is listed in `staying`, and is
   * removed otherwise.
   */
  | { readonly kind: "leave-joint"; readonly staying?: readonly MemberId[] };

/** The kind of change that adds a new member, by role. */
export const ADD_CHANGE_BY_ROLE = { voter: "add-voter", learner: "add-learner" } as const satisfies ByRole<
  ConfigurationChange["kind"]
>;

export type ConfigurationError =
  /** The configuration is joint: the previous change must end first. */
  | "joint"
  | "not-joint"
  | "member-exists"
  | "member-not-found"
  | "not-a-learner"
  /**
   * The current voter set already uses this witness object. The new voter set needs a fresh object, so that
   * it does not inherit a claim that half of the old voters made.
   */
  | "object-in-use"
  /** Without a voter, the cluster could never commit anything again. */
  | "no-voters-left";

export type ChangeResult =
  | { readonly ok: true; readonly configuration: Configuration }
  | { readonly ok: false; readonly error: ConfigurationError };

/** True while two sets of voters decide together (thesis §4.3). */
export function isJoint(configuration: Configuration): boolean {
  return configuration.outgoing.length > 0;
}

/**
 * Returns the configuration after `change`. The result is the same on every member and keeps the order of the
 * lists. An error leaves the configuration as it was.
 *
 * @param witnessKey The key of a new witness object, for the voters after the change. Without one, new voters
 *   have no witness. A "switch" to the same voters only sets, renews or removes the witness object.
 */
export function changeConfiguration(
  configuration: Configuration,
  change: ConfigurationChange,
  witnessKey?: string,
): ChangeResult {
  const result = changeMembers(configuration, change);
  if (!result.ok) return result;
  const { incoming, incomingObject: oldWitnessKey } = configuration;
  const nextConfiguration = result.configuration;
  if (!isJoint(nextConfiguration) && countDifferences(incoming, nextConfiguration.incoming) === 0)
    return withWitnessKeys(nextConfiguration, oldWitnessKey);
  const newWitnessKey = nextConfiguration.incoming.length % 2 === 0 ? witnessKey : undefined;
  if (oldWitnessKey === undefined && newWitnessKey === undefined) return result;
  if (oldWitnessKey === newWitnessKey) return failure("object-in-use");
  // With a witness, half of the voters can be a quorum. Such a half need not overlap with the quorums of
  // another voter set, even if the sets differ by one voter or by none. So the change goes through a joint
  // configuration.
  return withWitnessKeys({ ...nextConfiguration, outgoing: incoming }, newWitnessKey, oldWitnessKey);
}

function withWitnessKeys(
  members: Configuration,
  incomingObject?: string,
  outgoingObject?: string,
): ChangeResult {
  return { ok: true, configuration: { ...members, ...pickWitnessKeys({ incomingObject, outgoingObject }) } };
}

function changeMembers(configuration: Configuration, change: ConfigurationChange): ChangeResult {
  const { incoming, outgoing, learners } = configuration;
  if (change.kind === "leave-joint") {
    const demoted = outgoing.filter((id) => !incoming.includes(id) && change.staying?.includes(id));
    return isJoint(configuration) ? success(incoming, [], [...learners, ...demoted]) : failure("not-joint");
  }
  if (isJoint(configuration)) return failure("joint");
  if (change.kind === "switch") return switchVoters(configuration, change.voters);
  const { member } = change;
  const isVoter = incoming.includes(member);
  const isLearner = learners.includes(member);
  switch (change.kind) {
    case "add-learner":
      return isVoter || isLearner
        ? failure("member-exists")
        : success(incoming, outgoing, [...learners, member]);
    case "add-voter":
      return isVoter || isLearner
        ? failure("member-exists")
        : success([...incoming, member], outgoing, learners);
    case "promote":
      if (isVoter) return failure("not-a-learner");
      if (!isLearner) return failure("member-not-found");
      return success([...incoming, member], outgoing, without(learners, member));
    case "remove":
      if (!isVoter && !isLearner) return failure("member-not-found");
      if (isVoter && incoming.length === 1) return failure("no-voters-left");
      return success(without(incoming, member), outgoing, without(learners, member));
    case "replace":
      if (!isVoter) return failure("member-not-found");
      if (incoming.includes(change.by)) return failure("member-exists");
      return success([...without(incoming, member), change.by], incoming, without(learners, change.by));
  }
}

function switchVoters({ incoming, learners }: Configuration, voters: readonly MemberId[]): ChangeResult {
  if (voters.length === 0) return failure("no-voters-left");
  if (!voters.every((id) => incoming.includes(id) || learners.includes(id)))
    return failure("member-not-found");
  return success(
    [...new Set(voters)],
    incoming,
    learners.filter((id) => !voters.includes(id)),
  );
}

/**
 * True if every quorum under `from` shares a member with every quorum under `to`. This holds if both
 * configurations have a voter set in common, with the same witness object. Without a witness, it also holds
 * if they differ by one voter.
 */
export function isSafeStep(from: Configuration, to: Configuration): boolean {
  if (!isJoint(from) && isJoint(to))
    return countDifferences(from.incoming, to.outgoing) === 0 && from.incomingObject === to.outgoingObject;
  if (from.incomingObject !== to.incomingObject) return false;
  if (!isJoint(from) && from.incomingObject === undefined)
    return countDifferences(from.incoming, to.incoming) <= 1;
  return countDifferences(from.incoming, to.incoming) === 0 && (!isJoint(to) || sameOutgoing(from, to));
}

function sameOutgoing(from: Configuration, to: Configuration): boolean {
  return countDifferences(from.outgoing, to.outgoing) === 0 && from.outgoingObject === to.outgoingObject;
}

/** Counts the members that are in only one of the lists. */
function countDifferences(a: readonly MemberId[], b: readonly MemberId[]): number {
  return a.filter((id) => !b.includes(id)).length + b.filter((id) => !a.includes(id)).length;
}

function without(list: readonly MemberId[], member: MemberId): MemberId[] {
  return list.filter((id) => id !== member);
}

function success(
  incoming: readonly MemberId[],
  outgoing: readonly MemberId[],
  learners: readonly MemberId[],
): ChangeResult {
  return { ok: true, configuration: { incoming, outgoing, learners } };
}

function failure(error: ConfigurationError): ChangeResult {
  return { ok: false, error };
}
