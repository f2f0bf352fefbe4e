/**
 * Decides whether the votes may move to a site, and describes the consequences for the operator. These rules
 * are pure functions: a member collects the reports of all members, and carries out the resulting plan. A
 * site switch is one joint-consensus change, so Raft keeps it safe. The rules only keep the pause in writes
 * short.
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
import type { VoterActivityReport } from "../witness/voter-activity";

/** What a running member reports about itself for a switch or a failover. */
export interface SiteReport {
  readonly id: MemberId;
  /** The last entry of the member's log. */
  readonly last: LogEnd;
  /** The member's applied index. */
  readonly applied: number;
  readonly revision: number;
  /** True if the member serves, can apply entries, and has no corruption alarm. */
  readonly isSound: boolean;
  readonly hasLeader: boolean;
  /**
   * True if the member still waits for missing log entries, such as the entry that begins a recovery. Until
   * then it can't help to elect a leader.
   */
  readonly isAwaiting?: boolean | undefined;
  /** When the leader wrote the newest revision that this member has, in milliseconds since 1970. */
  readonly writtenAt?: number | undefined;
  /**
   * The cluster ids of earlier failovers that were proposed to this member. The member doesn't know whether
   * those failovers took place.
   */
  readonly abandoned?: readonly bigint[] | undefined;
}

/** The reports that one member has collected from all running members, before a site switch or failover. */
export interface SiteSurvey {
  /** The membership as the asking member has applied it. */
  readonly membership: Membership;
  readonly reports: readonly SiteReport[];
  readonly voterActivity?: VoterActivityReport | undefined;
}

/** Splits a comma-separated list of site names, such as "a,b,c", and removes duplicates. */
export function parseSites(siteList: string): string[] {
  return [...new Set(siteList.split(",").flatMap((name) => name.trim() || []))];
}

/**
 * Returns the plan for moving the votes to the sites in `siteList`, or the reason for a refusal.
 *
 * @param recentIndex The leader's applied index a moment ago. Each new voter must have reached it, or writes
 *   would have to wait for that voter.
 */
export function planSwitch(
  siteList: string,
  { membership, reports }: SiteSurvey,
  recentIndex: number,
): (SitePlan & { readonly change?: MembershipChange }) | SiteRefusal {
  const { members, configuration, clusterId } = membership;
  const sites = parseSites(siteList);
  const unknownSiteName =
    sites.length === 0 ? siteList : sites.find((name) => votersAt(membership, name).length === 0);
  if (unknownSiteName !== undefined) return unknownSiteRefusal(unknownSiteName, membership);
  const siteListText = sites.join();
  const newVoters = sites.flatMap((name) => votersAt(membership, name));
  const plan = { site: siteListText, voters: newVoters.map(memberDisplayName).sort(), clusterId };
  const votersToDemote = members.filter(
    (member) => configuration.incoming.includes(member.id) && !newVoters.includes(member),
  );
  const membersToPromote = newVoters.filter(({ id }) => !configuration.incoming.includes(id));
  if (votersToDemote.length + membersToPromote.length === 0)
    return { ...plan, notes: [`Site ${siteListText} has the votes already.`] };
  if (membersToPromote.length === 0) return { refusal: `site ${siteListText} has no standby` };
  if (isJoint(configuration) || members.some(({ replaces }) => replaces !== undefined))
    return {
      refusal: "another change of the members is not finished. `quorate doctor` says what it waits for",
    };
  const unreadyVoters = newVoters.filter(
    ({ id }) =>
      !reports.some((report) => report.id === id && report.isSound && report.applied >= recentIndex),
  );
  if (unreadyVoters.length > 0)
    return {
      refusal: `every member of site ${siteListText} must run and keep up, and these don't: ${formatMemberNames(unreadyVoters)}. Wait for them, or remove them`,
    };
  const demotedWithoutSite = votersToDemote.filter((member) => member.site === undefined);
  const operatorMessages = [
    `The votes move to site ${siteListText}: ${formatMemberNames(newVoters)}. Nothing is lost.`,
    votersToDemote.length > 0 && `These voters become standbys: ${formatMemberNames(votersToDemote)}.`,
    demotedWithoutSite.length > 0 &&
      `Warning: the way back needs --site at ${formatMemberNames(demotedWithoutSite)}.`,
    sites.length === 1 && fewerVotersWarning(siteListText, newVoters.length, membership),
    faultToleranceWarning(newVoters.length),
  ].filter((note) => note !== false);
  return {
    ...plan,
    notes: operatorMessages,
    change: { kind: "switch", voters: newVoters.map(({ id }) => id) },
  };
}

/**
 * Returns a warning if the switch reduces the number of voters. For example, an operator who switches back to
 * three zones may name only one zone by mistake, and would end up with a single voter.
 */
function fewerVotersWarning(
  site: string,
  newVoterCount: number,
  { members, configuration }: Membership,
): string | false {
  const { incoming } = configuration;
  const sites = new Set([site, ...standbySitesOf(members, ({ id }) => incoming.includes(id))]);
  return (
    newVoterCount < incoming.length &&
    sites.size > 1 &&
    `Warning: the number of voters falls from ${incoming.length} to ${newVoterCount}. Several sites can share the votes: \`quorate site switch ${[...sites].sort().join(" ")}\`.`
  );
}

/**
 * Whether the cluster can fail over, which normally requires a standby. A cluster without standbys qualifies
 * too if it has taken no write since its last failover. That failover may have made all members voters. It
 * must be repeatable in case the member whose data it started from is lost.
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

export function faultToleranceWarning(voterCount: number): string | false {
  return voterCount < 3 && "Warning: with fewer than three voters, the loss of one stops the cluster.";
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
