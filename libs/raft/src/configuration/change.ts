import { objectsOf, type ByRole } from "@quorate/quorum";
import type { Configuration, MemberId } from "../types";

/**
 * A step from one configuration to the next. Most kinds change one member, so every old majority overlaps with every
 * new one (thesis §4.1). "replace" and "switch" exchange voters through a joint configuration (§4.3), which
 * "leave-joint" ends.
 */
export type ConfigurationChange =
  | { readonly kind: "add-learner"; readonly member: MemberId }
  /** `member` is new. */
  | { readonly kind: "add-voter"; readonly member: MemberId }
  /** `member` is a learner and becomes a voter. */
  | { readonly kind: "promote"; readonly member: MemberId }
  | { readonly kind: "remove"; readonly member: MemberId }
  /** `by` is new or a learner. */
  | { readonly kind: "replace"; readonly member: MemberId; readonly by: MemberId }
  /** These voters or learners become the only voters. */
  | { readonly kind: "switch"; readonly voters: readonly MemberId[] }
  /** A voter that loses its vote becomes a learner if it is among `staying`, and is removed otherwise. */
  | { readonly kind: "leave-joint"; readonly staying?: readonly MemberId[] };

/** The step that adds a new member in each role. */
export const ADDING = { voter: "add-voter", learner: "add-learner" } as const satisfies ByRole<
  ConfigurationChange["kind"]
>;

export type ConfigurationError =
  /** The configuration is joint: the previous change must end first. */
  | "joint"
  | "not-joint"
  | "member-exists"
  | "member-not-found"
  | "not-a-learner"
  /** The object belongs to the current voters. A half of the new ones must not inherit its claim. */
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
 * Returns the configuration after `change`. It is the same on every member, keeps the order of the lists, and an error
 * leaves the configuration as it was.
 *
 * @param object A new object of the witness, for the voters after the change. Without one, new voters have no witness. A "switch" to the
 *   same voters only sets, renews or removes the object.
 */
export function changeConfiguration(
  configuration: Configuration,
  change: ConfigurationChange,
  object?: string,
): ChangeResult {
  const result = changeMembers(configuration, change);
  if (!result.ok) return result;
  const { incoming, incomingObject: oldObject } = configuration;
  const next = result.configuration;
  if (!isJoint(next) && difference(incoming, next.incoming) === 0) return withObjects(next, oldObject);
  const newObject = next.incoming.length % 2 === 0 ? object : undefined;
  if (oldObject === undefined && newObject === undefined) return result;
  if (oldObject === newObject) return refused("object-in-use");
  // A half need not overlap with the quorums of another set, even if the sets differ by one voter or by none.
  return withObjects({ ...next, outgoing: incoming }, newObject, oldObject);
}

function withObjects(members: Configuration, incomingObject?: string, outgoingObject?: string): ChangeResult {
  return { ok: true, configuration: { ...members, ...objectsOf({ incomingObject, outgoingObject }) } };
}

function changeMembers(configuration: Configuration, change: ConfigurationChange): ChangeResult {
  const { incoming, outgoing, learners } = configuration;
  if (change.kind === "leave-joint") {
    const demoted = outgoing.filter((id) => !incoming.includes(id) && change.staying?.includes(id));
    return isJoint(configuration) ? changed(incoming, [], [...learners, ...demoted]) : refused("not-joint");
  }
  if (isJoint(configuration)) return refused("joint");
  if (change.kind === "switch") return switched(configuration, change.voters);
  const { member } = change;
  const isVoter = incoming.includes(member);
  const isLearner = learners.includes(member);
  switch (change.kind) {
    case "add-learner":
      return isVoter || isLearner
        ? refused("member-exists")
        : changed(incoming, outgoing, [...learners, member]);
    case "add-voter":
      return isVoter || isLearner
        ? refused("member-exists")
        : changed([...incoming, member], outgoing, learners);
    case "promote":
      if (isVoter) return refused("not-a-learner");
      if (!isLearner) return refused("member-not-found");
      return changed([...incoming, member], outgoing, without(learners, member));
    case "remove":
      if (!isVoter && !isLearner) return refused("member-not-found");
      if (isVoter && incoming.length === 1) return refused("no-voters-left");
      return changed(without(incoming, member), outgoing, without(learners, member));
    case "replace":
      if (!isVoter) return refused("member-not-found");
      if (incoming.includes(change.by)) return refused("member-exists");
      return changed([...without(incoming, member), change.by], incoming, without(learners, change.by));
  }
}

function switched({ incoming, learners }: Configuration, voters: readonly MemberId[]): ChangeResult {
  if (voters.length === 0) return refused("no-voters-left");
  if (!voters.every((id) => incoming.includes(id) || learners.includes(id)))
    return refused("member-not-found");
  return changed(
    [...new Set(voters)],
    incoming,
    learners.filter((id) => !voters.includes(id)),
  );
}

/**
 * True if every quorum under `from` shares a member with every quorum under `to`. This holds if they share a voter set and its object.
 * Without a witness, it also holds if they differ by one voter.
 */
export function isSafeStep(from: Configuration, to: Configuration): boolean {
  if (!isJoint(from) && isJoint(to))
    return difference(from.incoming, to.outgoing) === 0 && from.incomingObject === to.outgoingObject;
  if (from.incomingObject !== to.incomingObject) return false;
  if (!isJoint(from) && from.incomingObject === undefined) return difference(from.incoming, to.incoming) <= 1;
  return difference(from.incoming, to.incoming) === 0 && (!isJoint(to) || sameOutgoing(from, to));
}

function sameOutgoing(from: Configuration, to: Configuration): boolean {
  return difference(from.outgoing, to.outgoing) === 0 && from.outgoingObject === to.outgoingObject;
}

/** Counts the members that are in only one of the lists. */
function difference(a: readonly MemberId[], b: readonly MemberId[]): number {
  return a.filter((id) => !b.includes(id)).length + b.filter((id) => !a.includes(id)).length;
}

function without(list: readonly MemberId[], member: MemberId): MemberId[] {
  return list.filter((id) => id !== member);
}

function changed(
  incoming: readonly MemberId[],
  outgoing: readonly MemberId[],
  learners: readonly MemberId[],
): ChangeResult {
  return { ok: true, configuration: { incoming, outgoing, learners } };
}

function refused(error: ConfigurationError): ChangeResult {
  return { ok: false, error };
}
