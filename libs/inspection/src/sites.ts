import { isStandby, standbySitesOf } from "@quorate/quorum";
import type { Problem } from "./advice";
import { numberText } from "./amounts";
import type { MemberOverview } from "./overview";
import { isUp, assessQuorum } from "./quorum-status";
import { isShownAsVoter } from "./shown-role";
import { summarizeWitness } from "./witness";

/** The members with the same `--site`, such as one data center. */
export interface SiteOverview {
  readonly name: string;
  /** The names of the site's members. */
  readonly members: readonly string[];
  /** The names of the site's members that don't respond, or can't serve. */
  readonly down: readonly string[];
  /** Whether the members that are up now would keep a quorum without this site. */
  readonly isLossSurvived: boolean;
  /**
   * Set if the site has only standby members (learners kept for failover) and no voter. `lag` is the
   * replication lag of the most up-to-date running standby, from which a failover would continue.
   */
  readonly standby?: Pick<MemberOverview, "lag"> | undefined;
  /**
   * For each other site, the longest measured round-trip time between a member of this site and a member of
   * that site.
   */
  readonly roundTrips: readonly { readonly site: string; readonly ms: number }[];
}

/** Groups the members by site, sorted by site name. Members without a site are left out. */
export function groupBySite(members: readonly MemberOverview[]): SiteOverview[] {
  const siteNames = [...new Set(members.flatMap(({ site }) => site ?? []))].sort();
  const membersOfSite = (name: string): MemberOverview[] => members.filter(({ site }) => site === name);
  return siteNames.map((name) => {
    const membersIfSiteIsLost = members.map((member) =>
      member.site === name ? { ...member, state: undefined } : member,
    );
    const [mostUpToDateStandby] = membersOfSite(name)
      .filter(isStandby)
      .filter(isUp)
      .sort((a, b) => (a.lag?.seconds ?? Number.MAX_VALUE) - (b.lag?.seconds ?? Number.MAX_VALUE));
    return {
      name,
      members: membersOfSite(name).map((member) => member.name),
      down: membersOfSite(name).flatMap((member) => (isUp(member) ? [] : member.name)),
      isLossSurvived: assessQuorum(membersIfSiteIsLost, summarizeWitness(members)).margin >= 0,
      ...(standbySitesOf(members, isShownAsVoter).includes(name) && {
        standby: { lag: mostUpToDateStandby?.lag },
      }),
      roundTrips: siteNames.flatMap((site) => {
        const roundTripTimesMs = membersOfSite(name).flatMap(({ state }) =>
          membersOfSite(site).flatMap(({ id }) => state?.machine?.roundTripsMs[id] ?? []),
        );
        return site === name || roundTripTimesMs.length === 0
          ? []
          : { site, ms: roundTripTimesMs.reduce((a, b) => Math.max(a, b)) };
      }),
    };
  });
}

/**
 * Returns an error for each standby site (a site kept for failover) in which no standby member responds.
 * After a failover, the site that failed gets this error until it returns.
 */
export function standbySiteProblems(members: readonly MemberOverview[]): Problem[] {
  return standbySitesOf(members, isShownAsVoter).flatMap((site) => {
    const standbys = members.filter((member) => member.site === site && isStandby(member));
    if (standbys.some(({ state }) => state !== undefined)) return [];
    const names = standbys.map(({ name }) => name).join(", ");
    const removalCommands = standbys.map(({ id }) => `quorate member remove ${id}`).join("; ");
    return {
      subject: `site ${site}`,
      state: "error",
      text: "none of its standbys answers, so it can't take over if the voters are lost",
      remedy:
        `Start ${names}, or repair the network to this site. After a failover, former voters rejoin as standbys by themselves. ` +
        `If the site won't return, remove its standbys: ${removalCommands}.`,
    };
  });
}

/** Formats a site's round-trip times, such as "40 ms to west, 2 ms to north". */
export function roundTripsText({ roundTrips }: SiteOverview): string {
  return roundTrips.map(({ site, ms }) => `${numberText(ms)} ms to ${site}`).join(", ");
}

/** Formats a site's members, such as "m3, m4 (down); standby, 0 s and 0 revisions behind". */
export function siteMembersText({ members, down, standby }: SiteOverview): string {
  const names = members.map((name) => (down.includes(name) ? `${name} (down)` : name)).join(", ");
  return standby === undefined ? names : `${names}; ${standbyText(standby)}`;
}

function standbyText({ lag }: Pick<MemberOverview, "lag">): string {
  return lag === undefined
    ? "standby, lag unknown"
    : `standby, ${numberText(lag.seconds)} s and ${numberText(lag.revisions)} revisions behind`;
}

/**
 * Describes a site in one line: its members, whether the cluster survives its loss, and its round-trip times.
 */
export function siteText(site: SiteOverview): string {
  const survivalText = `survives the loss of site ${site.name}: ${site.isLossSurvived ? "yes" : "no"}`;
  return [siteMembersText(site), survivalText, roundTripsText(site)].filter((part) => part !== "").join("; ");
}
