import { numberText } from "./amounts";
import type { MemberOverview } from "./overview";
import { reserveOf } from "./reserve";
import { isShownAsVoter } from "./shown-role";

/** The members that `--site` puts in one place. */
export interface SiteOverview {
  readonly name: string;
  /** Their names. */
  readonly members: readonly string[];
  /** Whether the members that are up now would go on without this site. */
  readonly isLossSurvived: boolean;
  /** Set if it has standbys and no voter. `lag` is that of the fullest one, with which a failover would go on. */
  readonly standby?: Pick<MemberOverview, "lag"> | undefined;
  /** The longest round trip from a member here to a member of each other site, as far as it is measured. */
  readonly roundTrips: readonly { readonly site: string; readonly ms: number }[];
}

/** Groups the members by their sites, which are sorted by name. A member without a site belongs to none. */
export function sitesOf(members: readonly MemberOverview[]): SiteOverview[] {
  const names = [...new Set(members.flatMap(({ site }) => site ?? []))].sort();
  const at = (name: string): MemberOverview[] => members.filter(({ site }) => site === name);
  return names.map((name) => {
    const left = members.map((member) => (member.site === name ? { ...member, state: undefined } : member));
    const [standby] = at(name)
      .filter(({ isStandby }) => isStandby)
      .sort(
        (one, other) => (one.lag?.seconds ?? Number.MAX_VALUE) - (other.lag?.seconds ?? Number.MAX_VALUE),
      );
    return {
      name,
      members: at(name).map((member) => member.name),
      isLossSurvived: reserveOf(left).spare >= 0,
      ...(standby && !at(name).some(isShownAsVoter) && { standby: { lag: standby.lag } }),
      roundTrips: names.flatMap((site) => {
        const times = at(name).flatMap(({ state }) =>
          at(site).flatMap(({ id }) => state?.machine?.roundTripsMs?.[id] ?? []),
        );
        return site === name || times.length === 0
          ? []
          : { site, ms: times.reduce((one, other) => Math.max(one, other)) };
      }),
    };
  });
}

/** Such as "40 ms to west, 2 ms to north". */
export function roundTripsText({ roundTrips }: SiteOverview): string {
  return roundTrips.map(({ site, ms }) => `${numberText(ms)} ms to ${site}`).join(", ");
}

/** Empty for a site without standbys. */
export function standbyText({ standby }: SiteOverview): string {
  if (standby === undefined) return "";
  const { lag } = standby;
  return lag === undefined
    ? "standby, lag unknown"
    : `standby, ${numberText(lag.seconds)} s and ${numberText(lag.revisions)} revisions behind`;
}

/** Says in one line what a site holds, and what its loss would mean. */
export function siteText(site: SiteOverview): string {
  const survives = `survives the loss of site ${site.name}: ${site.isLossSurvived ? "yes" : "no"}`;
  return [site.members.join(", "), standbyText(site), survives, roundTripsText(site)]
    .filter((part) => part !== "")
    .join("; ");
}
