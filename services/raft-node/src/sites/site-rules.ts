/**
 * Decides whether the votes may move to a site, and says what that means for the operator. The rules are pure: a member asks all members how
 * they are, and carries out the plan that it gets here.
 *
 * A switch is one joint change, so Raft keeps it safe, and the rules only keep its pause short. A failover goes against Raft, because no
 * majority agrees to it. No member can tell a lost site from a broken link, so that judgement is the operator's. The rules refuse only if
 * the members that answer show that the cluster lives, or that another failover has begun.
 */
import { hexId } from "@quorate/base";
import { compareLogEnds, keptRevisionsText, type LogEnd } from "@quorate/lifecycle";
import { isQuorum, standbySitesOf } from "@quorate/quorum";
import { isJoint, type MemberId } from "@quorate/raft";
import {
  SINCE,
  standbysOf,
  votersAt,
  type ClusterMember,
  type Membership,
  type SiteChange,
} from "@quorate/state-machine";
import type { SiteOrder, SitePlan, SiteRefusal } from "@quorate/wire";

/** What a running member tells about itself. */
export interface SiteReport {
  readonly id: MemberId;
  readonly last: LogEnd;
  readonly applied: number;
  readonly revision: number;
  /** It serves, can apply entries, and no alarm names it. */
  readonly isSound: boolean;
  readonly hasLeader: boolean;
  /** How long ago it last had a leader. `undefined`: not since its start. */
  readonly leaderlessMs?: number | undefined;
  /** The source of a failover to which it has agreed lately. */
  readonly source?: MemberId | undefined;
  /** The clusters of earlier failovers to which it has agreed, and of which it has heard nothing since. */
  readonly abandoned?: readonly bigint[] | undefined;
}

export interface SiteSurvey {
  /** As the asking member has applied it. */
  readonly membership: Membership;
  readonly reports: readonly SiteReport[];
}

/** Splits the `site` of an order, such as "a,b,c". The name of a site has no comma. */
export function parseSites(list: string): string[] {
  return [...new Set(list.split(",").flatMap((name) => name.trim() || []))];
}

/** @param recentIndex What the leader had applied a moment ago. Writes would wait for a new voter that lags more. */
export function judgeSwitch(
  list: string,
  { membership, reports }: SiteSurvey,
  recentIndex: number,
): (SitePlan & { readonly change?: SiteChange }) | SiteRefusal {
  const { members, configuration, clusterId } = membership;
  const sites = parseSites(list);
  const unknown = sites.length === 0 ? list : sites.find((one) => votersAt(membership, one).length === 0);
  if (unknown !== undefined) return unknownSite(unknown, membership);
  const site = sites.join();
  const voters = sites.flatMap((one) => votersAt(membership, one));
  const plan = { site, voters: voters.map(nameOf).sort(), clusterId };
  const former = members.filter((one) => configuration.incoming.includes(one.id) && !voters.includes(one));
  const gaining = voters.filter(({ id }) => !configuration.incoming.includes(id));
  if (former.length + gaining.length === 0)
    return { ...plan, notes: [`Site ${site} has the votes already.`] };
  if (gaining.length === 0) return { refusal: `site ${site} has no standby` };
  if (isJoint(configuration) || members.some(({ replaces }) => replaces !== undefined))
    return {
      refusal: "another change of the members is not finished. `quorate doctor` says what it waits for",
    };
  const unfit = voters.filter(
    ({ id }) => !reports.some((one) => one.id === id && one.isSound && one.applied >= recentIndex),
  );
  if (unfit.length > 0)
    return {
      refusal: `every member of site ${site} must run and keep up, and these don't: ${namesOf(unfit)}. Wait for them, or remove them`,
    };
  const nowhere = former.filter((one) => one.site === undefined);
  const notes = [
    `The votes move to site ${site}: ${namesOf(voters)}. Nothing is lost.`,
    former.length > 0 && `These voters become standbys: ${namesOf(former)}.`,
    nowhere.length > 0 && `Warning: the way back needs --site at ${namesOf(nowhere)}.`,
    sites.length === 1 && fewerVotersNote(site, voters.length, membership),
    reserveNote(voters.length),
  ].filter((note) => note !== false);
  return { ...plan, notes, change: { kind: "switch", voters: voters.map(({ id }) => id) } };
}

/** An operator who returns to three zones may name only one of them, and would get a single voter. */
function fewerVotersNote(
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

/** A dry run also gets a plan while the cluster lives, because it is the rehearsal. */
export function judgeFailover(
  order: Pick<SiteOrder, "site" | "dryRun" | "source">,
  survey: SiteSurvey,
): (SitePlan & { readonly sourceId: MemberId }) | SiteRefusal {
  const { membership, reports } = survey;
  const site = order.site || onlySite(survey);
  if (typeof site !== "string") return site;
  const listed = votersAt(membership, site);
  if (listed.length === 0) return unknownSite(site, membership);
  const life = signOfLife(survey);
  if (life !== undefined && !order.dryRun)
    return {
      refusal: `the cluster lives (${life}), so nothing was changed. \`quorate site switch\` moves the votes without a loss`,
    };
  // Whoever is asked chooses the same source.
  const fit = reports
    .filter(({ id, isSound }) => isSound && listed.some((one) => one.id === id))
    .sort((a, b) => compareLogEnds(b.last, a.last) || (a.id < b.id ? -1 : 1));
  const [source] = fit;
  if (source === undefined)
    return {
      refusal: `no member of site ${site} runs with whole data. Start one, or name the site that shall take over`,
    };
  const sourceName = nameIn(membership, source.id);
  if ((order.source ?? sourceName) !== sourceName)
    return {
      refusal: `the fullest member that answers is ${sourceName} now, and not ${order.source}. Nothing was changed`,
    };
  const begun = reports.find((one) => (one.source ?? source.id) !== source.id)?.source;
  if (begun !== undefined)
    return {
      refusal: `a failover to ${nameIn(membership, begun)} may have begun. If the site doesn't serve within a minute, try again`,
    };
  const running = listed.filter(({ id }) => fit.some((one) => one.id === id));
  const missing = listed.filter((one) => !running.includes(one));
  const notes = [
    life !== undefined && `The cluster lives (${life}), so a failover would be refused now.`,
    `Site ${site} becomes the cluster: ${namesOf(running)}. It goes on with the data of ${sourceName}.`,
    running.length > 1 && "Until the others have followed that member, new writes are on one disk.",
    missing.length > 0 &&
      `Warning: these members of the site don't answer, and may have newer writes: ${namesOf(missing)}. Start them first if you can.`,
    reports.some(({ abandoned = [] }) => abandoned.length > 0) &&
      "Warning: an earlier failover was ordered here. If it serves behind a broken link, this one replaces it, and its writes are set aside.",
    membership.configuration.incomingObject !== undefined &&
      "Warning: this cluster has a witness, so half of its voters take over by themselves. If this site has not, the other one has probably " +
        "claimed the witness, and has served alone since. `quorate witness` tells.",
    ...lossNotes(source, survey),
    "The revision jumps, and all earlier ones count as compacted, so watchers and caches read anew. Users must log in again.",
    "If the other site still runs, both sites take writes and give out locks until it hears of the failover. It then sets its writes aside.",
    reserveNote(running.length),
  ].filter((note) => note !== false);
  return {
    site,
    voters: running.map(nameOf).sort(),
    notes,
    clusterId: membership.clusterId,
    sourceId: source.id,
    ...(life === undefined && { source: sourceName }),
  };
}

/** A site that was lost in the middle of a switch leaves members that are not standbys. */
function onlySite({ membership, reports }: SiteSurvey): string | SiteRefusal {
  const answers = ({ id }: ClusterMember): boolean => reports.some((one) => one.id === id);
  const standbys = standbysOf(membership).filter(answers);
  const sites = sitesAmong(standbys.length > 0 ? standbys : membership.members.filter(answers));
  if (sites.length === 0) return unknownSite("", membership);
  return sites.length === 1
    ? sites[0]!
    : { refusal: `members of several sites answer. Name one of them: ${sites.join(", ")}` };
}

function signOfLife({ membership, reports }: SiteSurvey): string | undefined {
  const led = reports.find(({ hasLeader }) => hasLeader);
  if (led !== undefined) {
    const sites = sitesAmong(
      membership.members.filter(({ id }) => membership.configuration.incoming.includes(id)),
    );
    return `${nameIn(membership, led.id)} has a leader${sites.length === 1 ? `, and site ${sites[0]} has the votes` : ""}`;
  }
  const runs = (member: MemberId): boolean => reports.some(({ id, isSound }) => id === member && isSound);
  return isQuorum(membership.configuration, runs) ? "a majority of the voters runs" : undefined;
}

function lossNotes(source: SiteReport, { membership, reports }: SiteSurvey): string[] {
  const { revision, leaderlessMs, hasLeader } = source;
  const when =
    leaderlessMs === undefined
      ? "has heard no leader since its start"
      : `last heard a leader ${Math.round(leaderlessMs / 1000)} s ago`;
  const fuller = reports.filter(
    (one) => !hasLeader && compareLogEnds(one.last, source.last) > 0 && one.revision > revision,
  );
  return [
    `May be lost: writes after revision ${revision} that have not reached ${nameIn(membership, source.id)}, which ${when}.`,
    ...fuller.map(
      (one) =>
        `Also missing: ${keptRevisionsText({ fromRevision: revision + 1, toRevision: one.revision })}, which ${nameIn(membership, one.id)} has. It sets them aside.`,
    ),
  ];
}

function unknownSite(site: string, { members, clusterVersion }: Membership): SiteRefusal {
  if (clusterVersion < SINCE.standbys)
    return {
      refusal:
        "the cluster has no standby. A member with --standby becomes one while all members run, and none of them an earlier build. " +
        "Without one, a lost majority needs `quorate recover`",
    };
  return {
    refusal: `no voter or standby is at site "${site}". The sites are: ${sitesAmong(members).join(", ")}`,
  };
}

function reserveNote(voters: number): string | false {
  return voters < 3 && "Warning: with fewer than three voters, the loss of one stops the cluster.";
}

function sitesAmong(members: readonly ClusterMember[]): string[] {
  return [...new Set(members.flatMap(({ site }) => site ?? []))].sort();
}

function nameIn({ members }: Membership, id: MemberId): string {
  return nameOf(members.find((one) => one.id === id) ?? { id, name: "" });
}

function nameOf({ id, name }: Pick<ClusterMember, "id" | "name">): string {
  return name || `member ${hexId(id)}`;
}

function namesOf(members: readonly ClusterMember[]): string {
  return members.map(nameOf).sort().join(", ");
}
