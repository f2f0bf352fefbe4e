import { assertNever } from "@quorate/base";
import { membersOf, type ByRole } from "@quorate/quorum";
import {
  changeConfiguration,
  isJoint,
  type Configuration,
  type ConfigurationChange,
  type ConfigurationError,
  type MemberId,
  ADD_CHANGE_BY_ROLE,
} from "@quorate/raft";
import { assertApplicable, CLUSTER_VERSION_MAX } from "../cluster-version";
import {
  becomesStandby,
  hasPendingRevisionJump,
  votesWithItsSite,
  standbysOf,
  type ClusterMember,
  type Departure,
  type HealingChange,
  type Membership,
  type MembershipChange,
  type MembershipError,
  type MembershipRequest,
} from "./membership";
import { afterOldFailover, CLUSTER_VERSION_MIN, rulesForVersion } from "../migrations/old-rules";

/**
 * How many ids of membership changes are remembered, to detect retries. Changes are rare, and a retry comes
 * within seconds.
 */
const REMEMBERED_CHANGES = 64;
/**
 * How many departures (records of members that left or were replaced) are remembered: more than the highest
 * `--auto-heal-limit`. A replaced member whose record was dropped can't rejoin automatically.
 */
const REMEMBERED_DEPARTURES = 512;
/**
 * How many keys of former witness objects are remembered, so that the leader can delete these objects. A few
 * are enough, because an object is deleted within seconds, unless a voter or the witness store is down.
 */
const REMEMBERED_WITNESS_KEYS = 4;

export type MembershipResult =
  | { readonly ok: true; readonly membership: Membership }
  | { readonly ok: false; readonly error: MembershipError };

/**
 * Applies `request` to `membership`. The checks run in the same order as in etcd, so that a request with two
 * faults gets the same error.
 *
 * @param clusterVersionMax The highest cluster version that this build can apply.
 * @throws {UnsupportedVersionError} The request raises the cluster version above that.
 */
export function changeMembership(
  membership: Membership,
  request: MembershipRequest,
  clusterVersionMax = CLUSTER_VERSION_MAX,
): MembershipResult {
  const { changeId, change } = request;
  if (changeId !== 0n && membership.changes.includes(changeId)) return { ok: true, membership };
  const result = applyChange(membership, change);
  if (result.ok) assertApplicable(result.membership.clusterVersion, clusterVersionMax);
  if (!result.ok || changeId === 0n) return result;
  const changes = [...membership.changes, changeId].slice(-REMEMBERED_CHANGES);
  return { ok: true, membership: { ...result.membership, changes } };
}

function applyChange(membership: Membership, change: MembershipChange): MembershipResult {
  if (change.kind === "found") return bootstrap(membership, change.clusterId, change.members);
  if (change.kind === "refound") return forceNewCluster(membership, change);
  if (change.kind === "recover") return { ok: true, membership: applyRecovery(membership, change) };
  if (!membership.isBootstrapped) return membershipFailure("membership-unsettled");
  switch (change.kind) {
    case "add":
      return addMember(membership, change);
    case "promote":
      if (findMember(membership, change.id) === undefined) return membershipFailure("member-not-found");
      return reconfigure(membership, { kind: "promote", member: change.id });
    case "remove":
      if (findMember(membership, change.id) === undefined) return membershipFailure("member-not-found");
      return reconfigure(membership, { kind: "remove", member: change.id });
    case "replace":
      return replaceMember(membership, change.id, change.by);
    case "admit":
      return admitLearner(membership, change);
    case "displace":
      return replaceVoterWithSpare(membership, change);
    case "leave":
      return recordDeparture(membership, change.id, { why: "left", at: change.at }, (withDeparture) =>
        reconfigure(withDeparture, { kind: "remove", member: change.id }),
      );
    case "switch":
      return switchVoters(membership, change.voters);
    case "failover": {
      const membershipAfterFailover = afterOldFailover(membership, change, withOnlyVoter);
      return membershipAfterFailover === undefined
        ? membershipFailure("member-not-found")
        : { ok: true, membership: membershipAfterFailover };
    }
    case "witness":
      return setWitness(membership, change);
    case "update": {
      const member = findMember(membership, change.id);
      if (member === undefined) return membershipFailure("member-not-found");
      if (urlsInUse(membership, change.peerUrls, change.id)) return membershipFailure("peer-urls-exist");
      return { ok: true, membership: withMember(membership, { ...member, peerUrls: change.peerUrls }) };
    }
    case "publish": {
      const member = findMember(membership, change.id);
      if (member === undefined) return membershipFailure("member-not-found");
      return {
        ok: true,
        membership: withMember(membership, withPublishedAttributes(member, membership, change)),
      };
    }
    case "raise-version":
      if (change.version <= membership.clusterVersion) return { ok: true, membership };
      return { ok: true, membership: { ...membership, clusterVersion: change.version } };
    case "jump":
      if (!hasPendingRevisionJump(membership)) return { ok: true, membership };
      return { ok: true, membership: { ...membership, jumpAbove: undefined } };
    case "leave-joint":
      // Two leaders may both add this entry. The second one has no effect.
      if (!isJoint(membership.configuration)) return { ok: true, membership };
      return reconfigure(retireOutgoingWitnessKey(membership), {
        ...change,
        staying: standbysOf(membership).map(({ id }) => id),
      });
    default:
      return assertNever(change);
  }
}

function bootstrap(
  membership: Membership,
  clusterId: bigint,
  members: readonly ClusterMember[],
): MembershipResult {
  if (membership.isBootstrapped) return { ok: true, membership };
  if (members.length === 0) return membershipFailure("no-voters-left");
  const sorted = sortedById(members);
  const configuration: Configuration = { incoming: sorted.map(({ id }) => id), outgoing: [], learners: [] };
  return {
    ok: true,
    membership: { ...membership, isBootstrapped: true, clusterId, members: sorted, configuration },
  };
}

/** Applies `--force-new-cluster`: the survivor becomes the only voter. All unfinished changes are dropped. */
function forceNewCluster(
  membership: Membership,
  { clusterId, member, jumps }: Extract<MembershipChange, { kind: "refound" }>,
): MembershipResult {
  const survivor = findMember(membership, member.id) ?? member;
  const otherMemberIds = membership.members.filter(({ id }) => id !== survivor.id).map(({ id }) => id);
  const withoutWitnessKeys = retireWitnessKeys(membership);
  // If the member now has another peer URL, its data may be a copy, for example for staging. A cluster made
  // from a copy must not delete the witness objects, which the original cluster still needs.
  const mayBeCopy =
    survivor.peerUrls.length > 0 && !survivor.peerUrls.some((url) => member.peerUrls.includes(url));
  return {
    ok: true,
    membership: {
      ...withoutWitnessKeys,
      ...(mayBeCopy && withoutWitnessKeys.witness && { witness: { formerObjects: [] } }),
      ...(jumps && { jumpAbove: membership.jumpAbove ?? 0 }),
      isUnused: undefined,
      interimVoter: undefined,
      isBootstrapped: true,
      clusterId,
      members: [asVoter(survivor)],
      removed: sortedIds([...membership.removed.filter((id) => id !== survivor.id), ...otherMemberIds]),
      configuration: { incoming: [survivor.id], outgoing: [], learners: [] },
    },
  };
}

function addMember(
  membership: Membership,
  { member, role, learnersMax }: Extract<MembershipChange, { kind: "add" }>,
): MembershipResult {
  if (membership.removed.includes(member.id)) return membershipFailure("member-not-found");
  if (findMember(membership, member.id) !== undefined) return membershipFailure("member-exists");
  if (urlsInUse(membership, member.peerUrls)) return membershipFailure("peer-urls-exist");
  const isWithinLimit: ByRole<boolean> = {
    voter: true,
    learner: membership.configuration.learners.length - standbysOf(membership).length < learnersMax,
  };
  if (!isWithinLimit[role]) return membershipFailure("too-many-learners");
  return reconfigure(withMember(membership, member), { kind: ADD_CHANGE_BY_ROLE[role], member: member.id });
}

function replaceMember(membership: Membership, id: MemberId, replacement: ClusterMember): MembershipResult {
  if (membership.removed.includes(replacement.id) || findMember(membership, id) === undefined)
    return membershipFailure("member-not-found");
  const existing = findMember(membership, replacement.id);
  if (existing === undefined && urlsInUse(membership, replacement.peerUrls))
    return membershipFailure("peer-urls-exist");
  return reconfigure(withMember(membership, existing ?? replacement), {
    kind: "replace",
    member: id,
    by: replacement.id,
  });
}

function admitLearner(
  membership: Membership,
  { member, former, at }: Extract<HealingChange, { kind: "admit" }>,
): MembershipResult {
  if (membership.removed.includes(member.id)) return membershipFailure("member-not-found");
  const addLearner = (baseMembership: Membership): MembershipResult =>
    reconfigure(withMember(baseMembership, member), { kind: "add-learner", member: member.id });
  if (former === undefined) return addLearner(membership);
  return recordDeparture(membership, former, { why: "lost", at }, (withDeparture) => {
    if (!withDeparture.configuration.learners.includes(former)) return addLearner(withDeparture);
    const result = reconfigure(withDeparture, { kind: "remove", member: former });
    return result.ok ? addLearner(result.membership) : result;
  });
}

/**
 * Replaces an unresponsive voter with a spare. Another learner may already be joining to replace the same
 * voter. That learner becomes a spare, because promoting it too would enlarge the cluster.
 */
function replaceVoterWithSpare(
  membership: Membership,
  { id, by, at }: Extract<HealingChange, { kind: "displace" }>,
): MembershipResult {
  if (findMember(membership, by)?.standing !== "spare") return membershipFailure("member-not-learner");
  const members = membership.members.map((member): ClusterMember =>
    member.replaces === id ? { ...asVoter(member), standing: "spare" } : member,
  );
  return recordDeparture({ ...membership, members }, id, { why: "silent", at }, (withDeparture) =>
    reconfigure(withDeparture, { kind: "replace", member: id, by }),
  );
}

/**
 * Makes `voters` the only voters. The former voters are marked as standbys now, so that the "leave-joint"
 * entry keeps them as learners, whichever leader appends that entry.
 */
function switchVoters(
  { interimVoter, ...membership }: Membership,
  voters: readonly MemberId[],
): MembershipResult {
  // The interim voter is the member that a failover started from. It votes only until the intended voters
  // have taken over. If this switch does nothing but demote it, only it becomes a standby. Members that have
  // not yet rejoined after the failover can then still become voters.
  const onlyDemotesInterimVoter = membership.configuration.incoming.every(
    (id) => voters.includes(id) === (id !== interimVoter),
  );
  const becomesStandbyNow = (member: ClusterMember): boolean =>
    interimVoter !== undefined && onlyDemotesInterimVoter
      ? member.id === interimVoter
      : votesWithItsSite(membership, member);
  const members = membership.members.map((member): ClusterMember =>
    becomesStandbyNow(member) ? { ...asVoter(member), standing: "standby" } : member,
  );
  return reconfigure({ ...membership, members }, { kind: "switch", voters });
}

function setWitness(
  membership: Membership,
  { address, object }: Extract<MembershipChange, { kind: "witness" }>,
): MembershipResult {
  const { incoming, incomingObject } = membership.configuration;
  const updatedMembership = {
    ...membership,
    witness: { address, formerObjects: membership.witness?.formerObjects ?? [] },
  };
  if ((incomingObject ?? object) === undefined) return { ok: true, membership: updatedMembership };
  return reconfigure(updatedMembership, { kind: "switch", voters: incoming }, object);
}

/**
 * Marks all witness keys of a replaced cluster as former keys, so that the new cluster deletes their objects.
 * Half of the former voters could otherwise claim such an object, and serve stale data.
 */
function retireWitnessKeys(membership: Membership): Membership {
  const { witness, configuration } = membership;
  if (witness === undefined) return membership;
  const witnessKeys = [...witness.formerObjects, configuration.outgoingObject, configuration.incomingObject];
  return {
    ...membership,
    witness: {
      formerObjects: witnessKeys.filter((object) => object !== undefined).slice(-REMEMBERED_WITNESS_KEYS),
    },
  };
}

function retireOutgoingWitnessKey(membership: Membership): Membership {
  const { witness, configuration } = membership;
  if (witness === undefined || configuration.outgoingObject === undefined) return membership;
  const formerObjects = [...witness.formerObjects, configuration.outgoingObject].slice(
    -REMEMBERED_WITNESS_KEYS,
  );
  return { ...membership, witness: { ...witness, formerObjects } };
}

/**
 * Returns the membership after a "recover" entry. The source is the member that the recovery starts from.
 *
 * A cluster with standbys keeps its member list, because the list says who will vote. Any other cluster lists
 * only the source, so that the operator can add new members at once. The former members don't count as
 * removed, because they may rejoin with their ids and data.
 */
function applyRecovery(
  // A pending revision jump is dropped, because the recovery raises the revision itself.
  { jumpAbove: _pendingJump, ...formerMembership }: Membership,
  { clusterId, member, sites }: Extract<MembershipChange, { kind: "recover" }>,
): Membership {
  const listedSource = findMember(formerMembership, member.id) ?? member;
  const source = member.peerUrls.length > 0 ? { ...listedSource, peerUrls: member.peerUrls } : listedSource;
  const otherMembers =
    sites.length + standbysOf(formerMembership).length > 0
      ? formerMembership.members.filter((other) => other !== listedSource)
      : [];
  const standbys = standbysOf(formerMembership);
  const votingSites: readonly (string | undefined)[] = sites.length > 0 ? sites : [source.site];
  const keepsVoters = sites.length === 0 && !standbys.includes(listedSource);
  const shallVote = (candidate: ClusterMember): boolean =>
    keepsVoters
      ? !standbys.includes(candidate) && candidate.id !== formerMembership.interimVoter
      : votingSites.includes(candidate.site);
  const membership = withOnlyVoter(
    { ...formerMembership, members: [source, ...otherMembers] },
    source,
    shallVote,
  );
  // If the member now has another peer URL, its data may be a copy, for example for staging. A cluster made
  // from a copy must not delete the witness objects, which the original cluster still needs.
  const mayBeCopy = !listedSource.peerUrls.some((url) => source.peerUrls.includes(url));
  return {
    ...membership,
    ...(mayBeCopy && membership.witness && { witness: { formerObjects: [] } }),
    isBootstrapped: true,
    clusterId,
    isUnused: true,
    interimVoter: shallVote(source) ? undefined : source.id,
    clusterVersion: Math.max(formerMembership.clusterVersion, CLUSTER_VERSION_MIN),
    removed: membership.removed.filter((id) => id !== source.id),
  };
}

/**
 * Makes `source` the only voter, so that the recovery is committed on one disk. Auto-healing promotes the
 * other members as they rejoin. Former voters that shall not vote stay listed as standbys, in case they
 * return.
 */
function withOnlyVoter(
  membership: Membership,
  source: ClusterMember,
  shallVote: (member: ClusterMember) => boolean,
): Membership {
  const droppedMembers = membership.members.filter((member) =>
    isDroppedByRecovery(member, source, membership),
  );
  const learners = sortedById(membership.members)
    .filter((member) => member !== source && !droppedMembers.includes(member))
    .map((member): ClusterMember =>
      votesWithItsSite(membership, member) || member.replaces !== undefined
        ? { ...asVoter(member), standing: shallVote(member) ? "joining" : "standby" }
        : member,
    );
  return {
    ...retireWitnessKeys(membership),
    members: sortedById([asVoter(source), ...learners]),
    removed: sortedIds([...membership.removed, ...droppedMembers.map((member) => member.id)]),
    configuration: { incoming: [source.id], outgoing: [], learners: learners.map((member) => member.id) },
  };
}

/**
 * True if a recovery drops this member because it was part of an unfinished replacement. In such a
 * replacement, an old and a new member are both listed for one vote. The new member is kept, unless the
 * recovery starts from the old member.
 */
function isDroppedByRecovery(
  member: ClusterMember,
  source: ClusterMember,
  { members, configuration }: Membership,
): boolean {
  if (member === source) return false;
  const isOutgoing = ({ id, standing }: ClusterMember): boolean =>
    configuration.outgoing.includes(id) && !configuration.incoming.includes(id) && standing === undefined;
  const replacesSource =
    member.replaces === source.id ||
    (isOutgoing(source) &&
      !configuration.outgoing.includes(member.id) &&
      configuration.incoming.includes(member.id));
  return replacesSource || isOutgoing(member) || members.some(({ replaces }) => replaces === member.id);
}

/** Records that the member `id` has left or was replaced, and then applies `change` to the result. */
function recordDeparture(
  membership: Membership,
  id: MemberId,
  { why, at }: Pick<Departure, "why" | "at">,
  change: (withDeparture: Membership) => MembershipResult,
): MembershipResult {
  const member = findMember(membership, id);
  if (member === undefined) return membershipFailure("member-not-found");
  const departures = [...(membership.departures ?? []), { id, name: member.name, why, at }];
  return change({ ...membership, departures: departures.slice(-REMEMBERED_DEPARTURES) });
}

function asVoter({ standing: _standing, replaces: _replaces, ...member }: ClusterMember): ClusterMember {
  return member;
}

/** Changes the voters. Members that are not in the new configuration are removed. */
function reconfigure(
  membership: Membership,
  change: ConfigurationChange,
  witnessKey?: string,
): MembershipResult {
  const result = changeConfiguration(membership.configuration, change, witnessKey);
  if (!result.ok) return membershipFailure(MEMBERSHIP_ERROR_CODES[result.error]);
  const { configuration } = result;
  const remainingIds = new Set(membersOf(configuration));
  const removedIds = membership.members.filter(({ id }) => !remainingIds.has(id)).map(({ id }) => id);
  return {
    ok: true,
    membership: {
      ...membership,
      configuration,
      members: membership.members
        .filter(({ id }) => remainingIds.has(id))
        .map((member) => (configuration.incoming.includes(member.id) ? asVoter(member) : member)),
      removed: sortedIds([...membership.removed, ...removedIds]),
    },
  };
}

const MEMBERSHIP_ERROR_CODES: Readonly<Record<ConfigurationError, MembershipError["code"]>> = {
  joint: "membership-unsettled",
  "not-joint": "membership-unsettled",
  "object-in-use": "membership-unsettled",
  "member-exists": "member-exists",
  "member-not-found": "member-not-found",
  "not-a-learner": "member-not-learner",
  "no-voters-left": "no-voters-left",
};

type PublishedAttributes = Omit<Extract<MembershipChange, { kind: "publish" }>, "kind">;

/**
 * Whether the membership holds these attributes of a member already, so that an entry with them would change
 * nothing.
 */
export function isPublished(attributes: PublishedAttributes, membership: Membership): boolean {
  const currentMember = findMember(membership, attributes.id);
  if (currentMember === undefined) return false;
  const desiredMember = withPublishedAttributes(currentMember, membership, attributes);
  return (
    currentMember.name === desiredMember.name &&
    currentMember.clientUrls.join() === desiredMember.clientUrls.join() &&
    currentMember.clusterVersionMax === desiredMember.clusterVersionMax &&
    currentMember.site === desiredMember.site &&
    currentMember.standing === desiredMember.standing
  );
}

function withPublishedAttributes(
  { site: _formerSite, ...member }: ClusterMember,
  membership: Membership,
  { name, clientUrls, clusterVersionMax, site, isStandby }: PublishedAttributes,
): ClusterMember {
  const { storesVersions, storesSites } = rulesForVersion(membership.clusterVersion);
  return {
    ...member,
    name,
    clientUrls,
    ...(storesVersions && clusterVersionMax > 0 && { clusterVersionMax }),
    ...(storesSites && site !== undefined && { site }),
    ...(storesSites && becomesStandby(membership, member, isStandby) && { standing: "standby" }),
  };
}

function findMember(membership: Membership, id: MemberId): ClusterMember | undefined {
  return membership.members.find((member) => member.id === id);
}

function urlsInUse(membership: Membership, urls: readonly string[], exceptMemberId?: MemberId): boolean {
  return membership.members.some(
    ({ id, peerUrls }) => id !== exceptMemberId && peerUrls.some((url) => urls.includes(url)),
  );
}

function withMember(membership: Membership, member: ClusterMember): Membership {
  const others = membership.members.filter(({ id }) => id !== member.id);
  return { ...membership, members: sortedById([...others, member]) };
}

function sortedById(members: readonly ClusterMember[]): ClusterMember[] {
  return [...members].sort((a, b) => (a.id < b.id ? -1 : 1));
}

function sortedIds(ids: readonly MemberId[]): MemberId[] {
  return [...ids].sort((a, b) => (a < b ? -1 : 1));
}

function membershipFailure(code: MembershipError["code"]): MembershipResult {
  return { ok: false, error: { code } };
}
