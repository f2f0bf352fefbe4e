/**
 * Decides whether the votes may move to a site, and says what that means for the operator. The rules are
 * pure: a member asks all members how they are, and carries out the plan that it gets here. A switch is one
 * joint change, so Raft keeps it safe, and the rules only keep its pause short.
 */
import { hexId } from "@quorate/base";
import type { LogEnd } from "@quorate/lineage";
import { standbySitesOf } from "@quorate/quorum";
import { isJoint, type MemberId } from "@quorate/raft";
import {
  standbysOf,
  votersAt,
  type ClusterMember,
  type Membership,
  type MembershipChange,
} from "@quorate/state-machine";
import type { SitePlan, SiteRefusal } from "@quorate/wire";

/** What a running member reports about itself for a switch or a failover. */
export interface SiteReport {
  readonly id: MemberId;
  readonly last: LogEnd;
  readonly applied: number;
  readonly revision: number;
  /** True if the member serves, can apply entries, and no alarm names it. */
  readonly isSound: boolean;
  readonly hasLeader: boolean;
  /**
   * True if the member has followed a recovery and lacks its entry, so that it can't help to elect a leader.
   */
  readonly isAwaiting?: boolean | undefined;
  /** When the leader wrote its newest revision, in milliseconds since 1970. */
  readonly writtenAt?: number | undefined;
  /**
   * The ids of the clusters of earlier failovers that were proposed to the member, and whose outcome it
   * doesn't know.
   */
  readonly abandoned?: readonly bigint[] | undefined;
}

export interface SiteSurvey {
  /** The membership as the asking member has applied it. */
  readonly membership: Membership;
  readonly reports: readonly SiteReport[];
}

/** Splits the `site` of a request, such as "a,b,c". The name of a site has no comma. */
export function parseSites(list: string): string[] {
  return [...new Set(list.split(",").flatMap((name) => name.trim() || []))];
}

/**
 * Returns the plan for moving the votes to the sites in `list`, or why that is refused.
 *
 * @param recentIndex What the leader had applied a moment ago. Writes would wait for a new voter that lags
 *   more.
 */
export function planSwitch(
  list: string,
  { membership, reports }: SiteSurvey,
  recentIndex: number,
): (SitePlan & { readonly change?: MembershipChange }) | SiteRefusal {
  const { members, configuration, clusterId } = membership;
  const sites = parseSites(list);
  const unknownName =
    sites.length === 0 ? list : sites.find((name) => votersAt(membership, name).length === 0);
  if (unknownName !== undefined) return unknownSiteRefusal(unknownName, membership);
  const site = sites.join();
  const voters = sites.flatMap((name) => votersAt(membership, name));
  const plan = { site, voters: voters.map(memberDisplayName).sort(), clusterId };
  const demoted = members.filter(
    (member) => configuration.incoming.includes(member.id) && !voters.includes(member),
  );
  const promoted = voters.filter(({ id }) => !configuration.incoming.includes(id));
  if (demoted.length + promoted.length === 0)
    return { ...plan, notes: [`Site ${site} has the votes already.`] };
  if (promoted.length === 0) return { refusal: `site ${site} has no standby` };
  if (isJoint(configuration) || members.some(({ replaces }) => replaces !== undefined))
    return {
      refusal: "another change of the members is not finished. `quorate doctor` says what it waits for",
    };
  const notReady = voters.filter(
    ({ id }) =>
      !reports.some((report) => report.id === id && report.isSound && report.applied >= recentIndex),
  );
  if (notReady.length > 0)
    return {
      refusal: `every member of site ${site} must run and keep up, and these don't: ${formatMemberNames(notReady)}. Wait for them, or remove them`,
    };
  const withoutSite = demoted.filter((member) => member.site === undefined);
  const notes = [
    `The votes move to site ${site}: ${formatMemberNames(voters)}. Nothing is lost.`,
    demoted.length > 0 && `These voters become standbys: ${formatMemberNames(demoted)}.`,
    withoutSite.length > 0 && `Warning: the way back needs --site at ${formatMemberNames(withoutSite)}.`,
    sites.length === 1 && fewerVotersWarning(site, voters.length, membership),
    faultToleranceWarning(voters.length),
  ].filter((note) => note !== false);
  return { ...plan, notes, change: { kind: "switch", voters: voters.map(({ id }) => id) } };
}

/**
 * Returns a warning if the switch reduces the number of voters. An operator who returns to three zones may
 * name only one of them, and would get a single voter.
 */
function fewerVotersWarning(
  site: string,
  voters: number,
  { members, configuration }: Membership,
): string | false {
  const { incoming } = configuration;
  const sites = new Set([site, ...standbySitesOf(members, ({ id }) => incoming.includes(id))]);
  return (
    voters < incoming.length &&
    sites.size > 1 &&
    `Warning: the number of voters falls from ${incoming.length} to ${voters}. Several sites can share the votes: \`quorate site switch ${[...sites].sort().join(" ")}\`.`
  );
}

/**
 * Whether the cluster can fail over. That is also true until a failover has taken a write: it may have given
 * the votes to all sites, and must be repeated if its source is lost.
 */
export function hasStandbys(membership: Membership): boolean {
  return membership.isUnused === true || standbysOf(membership).length > 0;
}

export const NO_STANDBY: SiteRefusal = {
  refusal:
    "the cluster has no standby. A member with --standby becomes one. Without one, a lost majority needs `quorate recover`",
};

export function unknownSiteRefusal(site: string, membership: Membership): SiteRefusal {
  if (!hasStandbys(membership)) return NO_STANDBY;
  return {
    refusal: `no voter or standby is at site "${site}". The sites are: ${listSites(membership.members).join(", ")}`,
  };
}

export function faultToleranceWarning(voters: number): string | false {
  return voters < 3 && "Warning: with fewer than three voters, the loss of one stops the cluster.";
}

export function listSites(members: readonly ClusterMember[]): string[] {
  return [...new Set(members.flatMap(({ site }) => site ?? []))].sort();
}

export function memberNameById({ members }: Membership, id: MemberId): string {
  return memberDisplayName(members.find((member) => member.id === id) ?? { id, name: "" });
}

export function memberDisplayName({ id, name }: Pick<ClusterMember, "id" | "name">): string {
  return name || `member ${hexId(id)}`;
}

export function formatMemberNames(members: readonly ClusterMember[]): string {
  return members.map(memberDisplayName).sort().join(", ");
}
