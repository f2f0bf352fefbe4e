import { assertNever } from "@quorate/base";
import { membersOf, type ByRole } from "@quorate/quorum";
import {
  changeConfiguration,
  isJoint,
  type Configuration,
  type ConfigurationChange,
  type ConfigurationError,
  type MemberId,
  ADDING,
} from "@quorate/raft";
import { assertApplicable, CLUSTER_VERSION_MAX } from "../cluster-version";
import {
  becomesStandby,
  owesJump,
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
import { afterOldFailover, CLUSTER_VERSION_MIN, rulesAt } from "../migrations/old-rules";

/** The number of change ids that are remembered. Changes are rare, and a repetition comes within seconds. */
const REMEMBERED_CHANGES = 64;
/** More than the highest `--auto-heal-limit`. A replaced member that is no longer among them can't come back by itself. */
const REMEMBERED_DEPARTURES = 512;
/** An object is deleted within seconds, unless a voter or the store is down. */
const REMEMBERED_OBJECTS = 4;

export type MembershipResult =
  | { readonly ok: true; readonly membership: Membership }
  | { readonly ok: false; readonly error: MembershipError };

/**
 * Applies `request` to `membership`. The checks have etcd's order, so that a request with two faults gets the same error.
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
  const result = changed(membership, change);
  if (result.ok) assertApplicable(result.membership.clusterVersion, clusterVersionMax);
  if (!result.ok || changeId === 0n) return result;
  const changes = [...membership.changes, changeId].slice(-REMEMBERED_CHANGES);
  return { ok: true, membership: { ...result.membership, changes } };
}

function changed(membership: Membership, change: MembershipChange): MembershipResult {
  if (change.kind === "found") return found(membership, change.clusterId, change.members);
  if (change.kind === "refound") return refound(membership, change);
  if (change.kind === "recover") return { ok: true, membership: recovered(membership, change) };
  if (!membership.founded) return failed("membership-unsettled");
  switch (change.kind) {
    case "add":
      return add(membership, change);
    case "promote":
      if (find(membership, change.id) === undefined) return failed("member-not-found");
      return reconfigured(membership, { kind: "promote", member: change.id });
    case "remove":
      if (find(membership, change.id) === undefined) return failed("member-not-found");
      return reconfigured(membership, { kind: "remove", member: change.id });
    case "replace":
      return replace(membership, change.id, change.by);
    case "admit":
      return admit(membership, change);
    case "displace":
      return displace(membership, change);
    case "leave":
      return departed(membership, change.id, { why: "left", at: change.at }, (noted) =>
        reconfigured(noted, { kind: "remove", member: change.id }),
      );
    case "switch":
      return switchVoters(membership, change.voters);
    case "failover": {
      const after = afterOldFailover(membership, change, withOnlyVoter);
      return after === undefined ? failed("member-not-found") : { ok: true, membership: after };
    }
    case "witness":
      return setWitness(membership, change);
    case "update": {
      const member = find(membership, change.id);
      if (member === undefined) return failed("member-not-found");
      if (urlsInUse(membership, change.peerUrls, change.id)) return failed("peer-urls-exist");
      return { ok: true, membership: withMember(membership, { ...member, peerUrls: change.peerUrls }) };
    }
    case "publish": {
      const member = find(membership, change.id);
      if (member === undefined) return failed("member-not-found");
      return { ok: true, membership: withMember(membership, published(member, membership, change)) };
    }
    case "raise-version":
      if (change.version <= membership.clusterVersion) return { ok: true, membership };
      return { ok: true, membership: { ...membership, clusterVersion: change.version } };
    case "jump":
      if (!owesJump(membership)) return { ok: true, membership };
      return { ok: true, membership: { ...membership, jumpAbove: undefined } };
    case "leave-joint":
      // Two leaders may both add this entry. The second one has no effect.
      if (!isJoint(membership.configuration)) return { ok: true, membership };
      return reconfigured(withFormerObject(membership), {
        ...change,
        staying: standbysOf(membership).map(({ id }) => id),
      });
    default:
      return assertNever(change);
  }
}

function found(
  membership: Membership,
  clusterId: bigint,
  members: readonly ClusterMember[],
): MembershipResult {
  if (membership.founded) return { ok: true, membership };
  if (members.length === 0) return failed("no-voters-left");
  const sorted = byId(members);
  const configuration: Configuration = { incoming: sorted.map(({ id }) => id), outgoing: [], learners: [] };
  return {
    ok: true,
    membership: { ...membership, founded: true, clusterId, members: sorted, configuration },
  };
}

/** The survivor becomes the only voter. All unfinished changes are dropped. */
function refound(
  membership: Membership,
  { clusterId, member, jumps }: Extract<MembershipChange, { kind: "refound" }>,
): MembershipResult {
  const survivor = find(membership, member.id) ?? member;
  const others = membership.members.filter(({ id }) => id !== survivor.id).map(({ id }) => id);
  const replacing = withoutWitness(membership);
  // Data at another address may be a copy for staging, whose original still needs its objects.
  const mayBeCopy =
    survivor.peerUrls.length > 0 && !survivor.peerUrls.some((url) => member.peerUrls.includes(url));
  return {
    ok: true,
    membership: {
      ...replacing,
      ...(mayBeCopy && replacing.witness && { witness: { formerObjects: [] } }),
      ...(jumps && { jumpAbove: membership.jumpAbove ?? 0 }),
      isUnused: undefined,
      interimVoter: undefined,
      founded: true,
      clusterId,
      members: [asVoter(survivor)],
      removed: idsInOrder([...membership.removed.filter((id) => id !== survivor.id), ...others]),
      configuration: { incoming: [survivor.id], outgoing: [], learners: [] },
    },
  };
}

function add(
  membership: Membership,
  { member, role, learnersMax }: Extract<MembershipChange, { kind: "add" }>,
): MembershipResult {
  if (membership.removed.includes(member.id)) return failed("member-not-found");
  if (find(membership, member.id) !== undefined) return failed("member-exists");
  if (urlsInUse(membership, member.peerUrls)) return failed("peer-urls-exist");
  const hasRoom: ByRole<boolean> = {
    voter: true,
    learner: membership.configuration.learners.length - standbysOf(membership).length < learnersMax,
  };
  if (!hasRoom[role]) return failed("too-many-learners");
  return reconfigured(withMember(membership, member), { kind: ADDING[role], member: member.id });
}

function replace(membership: Membership, id: MemberId, by: ClusterMember): MembershipResult {
  if (membership.removed.includes(by.id) || find(membership, id) === undefined)
    return failed("member-not-found");
  const known = find(membership, by.id);
  if (known === undefined && urlsInUse(membership, by.peerUrls)) return failed("peer-urls-exist");
  return reconfigured(withMember(membership, known ?? by), { kind: "replace", member: id, by: by.id });
}

function admit(
  membership: Membership,
  { member, former, at }: Extract<HealingChange, { kind: "admit" }>,
): MembershipResult {
  if (membership.removed.includes(member.id)) return failed("member-not-found");
  const added = (to: Membership): MembershipResult =>
    reconfigured(withMember(to, member), { kind: "add-learner", member: member.id });
  if (former === undefined) return added(membership);
  return departed(membership, former, { why: "lost", at }, (noted) => {
    if (!noted.configuration.learners.includes(former)) return added(noted);
    const result = reconfigured(noted, { kind: "remove", member: former });
    return result.ok ? added(result.membership) : result;
  });
}

/** A learner that was to replace the same voter becomes a spare, or the cluster would grow. */
function displace(
  membership: Membership,
  { id, by, at }: Extract<HealingChange, { kind: "displace" }>,
): MembershipResult {
  if (find(membership, by)?.standing !== "spare") return failed("member-not-learner");
  const members = membership.members.map((member): ClusterMember =>
    member.replaces === id ? { ...asVoter(member), standing: "spare" } : member,
  );
  return departed({ ...membership, members }, id, { why: "silent", at }, (noted) =>
    reconfigured(noted, { kind: "replace", member: id, by }),
  );
}

/** The former voters are marked as standbys now, so that "leave-joint" keeps them, whichever leader adds it. */
function switchVoters(
  { interimVoter, ...membership }: Membership,
  voters: readonly MemberId[],
): MembershipResult {
  // When only the interim voter leaves, members that are still to follow the failover keep their right to a vote.
  const endsInterim = membership.configuration.incoming.every(
    (id) => voters.includes(id) === (id !== interimVoter),
  );
  const isLeaving = (member: ClusterMember): boolean =>
    interimVoter !== undefined && endsInterim
      ? member.id === interimVoter
      : votesWithItsSite(membership, member);
  const members = membership.members.map((member): ClusterMember =>
    isLeaving(member) ? { ...asVoter(member), standing: "standby" } : member,
  );
  return reconfigured({ ...membership, members }, { kind: "switch", voters });
}

function setWitness(
  membership: Membership,
  { address, object }: Extract<MembershipChange, { kind: "witness" }>,
): MembershipResult {
  const { incoming, incomingObject } = membership.configuration;
  const changed = {
    ...membership,
    witness: { address, formerObjects: membership.witness?.formerObjects ?? [] },
  };
  if ((incomingObject ?? object) === undefined) return { ok: true, membership: changed };
  return reconfigured(changed, { kind: "switch", voters: incoming }, object);
}

/** The new cluster deletes the objects of the one that it replaces. Half of the former voters could otherwise claim one, and serve old data. */
function withoutWitness(membership: Membership): Membership {
  const { witness, configuration } = membership;
  if (witness === undefined) return membership;
  const objects = [...witness.formerObjects, configuration.outgoingObject, configuration.incomingObject];
  return {
    ...membership,
    witness: { formerObjects: objects.filter((object) => object !== undefined).slice(-REMEMBERED_OBJECTS) },
  };
}

function withFormerObject(membership: Membership): Membership {
  const { witness, configuration } = membership;
  if (witness === undefined || configuration.outgoingObject === undefined) return membership;
  const formerObjects = [...witness.formerObjects, configuration.outgoingObject].slice(-REMEMBERED_OBJECTS);
  return { ...membership, witness: { ...witness, formerObjects } };
}

/**
 * A cluster with standbys keeps its list of members, which says who votes. Any other one lists only the source, so that the operator can add
 * new members at once. Its former members aren't removed, because they may ask for their places again with their ids and data.
 */
function recovered(
  // The recovery makes a jump of its own.
  { jumpAbove: _owed, ...former }: Membership,
  { clusterId, member, sites }: Extract<MembershipChange, { kind: "recover" }>,
): Membership {
  const listed = find(former, member.id) ?? member;
  const source = member.peerUrls.length > 0 ? { ...listed, peerUrls: member.peerUrls } : listed;
  const others =
    sites.length + standbysOf(former).length > 0 ? former.members.filter((one) => one !== listed) : [];
  const standbys = standbysOf(former);
  const voting: readonly (string | undefined)[] = sites.length > 0 ? sites : [source.site];
  const keepsVoters = sites.length === 0 && !standbys.includes(listed);
  const votes = (one: ClusterMember): boolean =>
    keepsVoters ? !standbys.includes(one) && one.id !== former.interimVoter : voting.includes(one.site);
  const membership = withOnlyVoter({ ...former, members: [source, ...others] }, source, votes);
  // Data at another address may be a copy for staging, whose original still needs its objects.
  const mayBeCopy = !listed.peerUrls.some((url) => source.peerUrls.includes(url));
  return {
    ...membership,
    ...(mayBeCopy && membership.witness && { witness: { formerObjects: [] } }),
    founded: true,
    clusterId,
    isUnused: true,
    interimVoter: votes(source) ? undefined : source.id,
    clusterVersion: Math.max(former.clusterVersion, CLUSTER_VERSION_MIN),
    removed: membership.removed.filter((id) => id !== source.id),
  };
}

/**
 * One member becomes the only voter, so that the recovery is decided on one disk. Healing gives the others their votes as they follow. Former
 * voters that shall not vote stay listed as standbys, which is the place that they get if they return.
 */
function withOnlyVoter(
  membership: Membership,
  source: ClusterMember,
  votes: (member: ClusterMember) => boolean,
): Membership {
  const leaving = membership.members.filter((member) => isLeftOver(member, source, membership));
  const learners = byId(membership.members)
    .filter((member) => member !== source && !leaving.includes(member))
    .map((member): ClusterMember =>
      votesWithItsSite(membership, member) || member.replaces !== undefined
        ? { ...asVoter(member), standing: votes(member) ? "joining" : "standby" }
        : member,
    );
  return {
    ...withoutWitness(membership),
    members: byId([asVoter(source), ...learners]),
    removed: idsInOrder([...membership.removed, ...leaving.map((member) => member.id)]),
    configuration: { incoming: [source.id], outgoing: [], learners: learners.map((member) => member.id) },
  };
}

/** An unfinished healing has two members for one place. After a failover the successor keeps it, unless the other one is the source. */
function isLeftOver(
  member: ClusterMember,
  source: ClusterMember,
  { members, configuration }: Membership,
): boolean {
  if (member === source) return false;
  const isOutgoing = ({ id, standing }: ClusterMember): boolean =>
    configuration.outgoing.includes(id) && !configuration.incoming.includes(id) && standing === undefined;
  const succeedsSource =
    member.replaces === source.id ||
    (isOutgoing(source) &&
      !configuration.outgoing.includes(member.id) &&
      configuration.incoming.includes(member.id));
  return succeedsSource || isOutgoing(member) || members.some(({ replaces }) => replaces === member.id);
}

/** Notes the departure of `id`, and goes on with `change`. */
function departed(
  membership: Membership,
  id: MemberId,
  { why, at }: Pick<Departure, "why" | "at">,
  change: (noted: Membership) => MembershipResult,
): MembershipResult {
  const member = find(membership, id);
  if (member === undefined) return failed("member-not-found");
  const departures = [...(membership.departures ?? []), { id, name: member.name, why, at }];
  return change({ ...membership, departures: departures.slice(-REMEMBERED_DEPARTURES) });
}

function asVoter({ standing: _standing, replaces: _replaces, ...member }: ClusterMember): ClusterMember {
  return member;
}

/** Changes the voters. Members that are not in the new configuration are removed. */
function reconfigured(
  membership: Membership,
  change: ConfigurationChange,
  object?: string,
): MembershipResult {
  const result = changeConfiguration(membership.configuration, change, object);
  if (!result.ok) return failed(ERRORS[result.error]);
  const { configuration } = result;
  const staying = new Set(membersOf(configuration));
  const leaving = membership.members.filter(({ id }) => !staying.has(id)).map(({ id }) => id);
  return {
    ok: true,
    membership: {
      ...membership,
      configuration,
      members: membership.members
        .filter(({ id }) => staying.has(id))
        .map((member) => (configuration.incoming.includes(member.id) ? asVoter(member) : member)),
      removed: idsInOrder([...membership.removed, ...leaving]),
    },
  };
}

const ERRORS: Readonly<Record<ConfigurationError, MembershipError["code"]>> = {
  joint: "membership-unsettled",
  "not-joint": "membership-unsettled",
  "object-in-use": "membership-unsettled",
  "member-exists": "member-exists",
  "member-not-found": "member-not-found",
  "not-a-learner": "member-not-learner",
  "no-voters-left": "no-voters-left",
};

type Publication = Omit<Extract<MembershipChange, { kind: "publish" }>, "kind">;

/** Whether the membership holds these attributes of a member already, so that an entry with them would change nothing. */
export function isPublished(publication: Publication, membership: Membership): boolean {
  const known = find(membership, publication.id);
  if (known === undefined) return false;
  const wanted = published(known, membership, publication);
  return (
    known.name === wanted.name &&
    known.clientUrls.join() === wanted.clientUrls.join() &&
    known.clusterVersionMax === wanted.clusterVersionMax &&
    known.site === wanted.site &&
    known.standing === wanted.standing
  );
}

function published(
  { site: _former, ...member }: ClusterMember,
  membership: Membership,
  { name, clientUrls, clusterVersionMax, site, isStandby }: Publication,
): ClusterMember {
  const { storesVersions, storesSites } = rulesAt(membership.clusterVersion);
  return {
    ...member,
    name,
    clientUrls,
    ...(storesVersions && clusterVersionMax > 0 && { clusterVersionMax }),
    ...(storesSites && site !== undefined && { site }),
    ...(storesSites && becomesStandby(membership, member, isStandby) && { standing: "standby" }),
  };
}

function find(membership: Membership, id: MemberId): ClusterMember | undefined {
  return membership.members.find((member) => member.id === id);
}

function urlsInUse(membership: Membership, urls: readonly string[], except?: MemberId): boolean {
  return membership.members.some(
    ({ id, peerUrls }) => id !== except && peerUrls.some((url) => urls.includes(url)),
  );
}

function withMember(membership: Membership, member: ClusterMember): Membership {
  const others = membership.members.filter(({ id }) => id !== member.id);
  return { ...membership, members: byId([...others, member]) };
}

function byId(members: readonly ClusterMember[]): ClusterMember[] {
  return [...members].sort((a, b) => (a.id < b.id ? -1 : 1));
}

function idsInOrder(ids: readonly MemberId[]): MemberId[] {
  return [...ids].sort((a, b) => (a < b ? -1 : 1));
}

function failed(code: MembershipError["code"]): MembershipResult {
  return { ok: false, error: { code } };
}
