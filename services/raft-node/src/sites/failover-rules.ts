/**
 * Plans `quorate site failover`: a recovery in place (`recovery/in-place.ts` in libs/lifecycle) that also chooses the sites that vote.
 *
 * A failover goes against Raft, because no majority agrees to it. No member can tell a lost site from a broken link, so that judgement is
 * the operator's. The rules refuse only if the members that answer show that the cluster lives.
 */
import { AFTERMATH, ageText, mostUpToDateFirst, keptRevisionsText } from "@quorate/lifecycle";
import { compareLogEnds } from "@quorate/lineage";
import { isQuorum } from "@quorate/quorum";
import type { MemberId } from "@quorate/raft";
import { standbysOf, votersAt, votesWithItsSite, type ClusterMember } from "@quorate/state-machine";
import type { SiteOrder, SitePlan, SiteRefusal } from "@quorate/wire";
import {
  hasStandbys,
  NO_STANDBY,
  nameIn,
  nameOf,
  namesOf,
  parseSites,
  reserveNote,
  sitesAmong,
  unknownSite,
  type SiteReport,
  type SiteSurvey,
} from "./site-rules";

export interface FailoverPlan extends SitePlan {
  readonly sourceId: MemberId;
  readonly sites: readonly string[];
}

/**
 * A dry run also gets a plan while the cluster lives, because it is the rehearsal.
 *
 * @param now In milliseconds since 1970.
 */
export function judgeFailover(
  order: Pick<SiteOrder, "site" | "dryRun" | "source">,
  survey: SiteSurvey,
  now: number,
): FailoverPlan | SiteRefusal {
  const { membership, reports } = survey;
  if (!hasStandbys(membership)) return NO_STANDBY;
  const sites = order.site === "" ? onlySite(survey) : parseSites(order.site);
  if ("refusal" in sites) return sites;
  const unknown =
    sites.length === 0 ? order.site : sites.find((one) => votersAt(membership, one).length === 0);
  if (unknown !== undefined) return unknownSite(unknown, membership);
  const site = sites.join();
  const life = signOfLife(survey);
  if (life !== undefined && !order.dryRun)
    return {
      refusal: `the cluster lives (${life}), so nothing was changed. \`quorate site switch\` moves the votes without a loss`,
    };
  const listed = sites.flatMap((one) => votersAt(membership, one));
  const running = listed.filter(({ id }) => reports.some((one) => one.id === id && one.isSound));
  if (running.length === 0)
    return {
      refusal: `no member of site ${site} runs with whole data. Start one, or name the site that shall take over`,
    };
  // A rehearsal shows what the loss of the other sites would mean.
  const takesOthers = life === undefined;
  const others = membership.members.filter(
    (one) => takesOthers && !listed.includes(one) && votesWithItsSite(membership, one),
  );
  const source = newestOf([...running.toSorted((a, b) => (a.id < b.id ? -1 : 1)), ...others], survey);
  const sourceName = nameIn(membership, source.id);
  if ((order.source ?? sourceName) !== sourceName)
    return {
      refusal: `the most up-to-date member that answers is ${sourceName} now, and not ${order.source}. Nothing was changed`,
    };
  const missing = listed.filter((one) => !running.includes(one));
  const notes = [
    life !== undefined && `The cluster lives (${life}), so a failover would be refused now.`,
    `Site ${site} becomes the cluster: ${namesOf(running)}. It goes on with the data of ${sourceName}.`,
    others.some(({ id }) => id === source.id)
      ? `Keep ${sourceName} running until the command has finished: it has the newest writes, passes them on, and then becomes a standby.`
      : running.length > 1 && "Until the others have followed that member, new writes are on one disk.",
    missing.length > 0 &&
      `Warning: these members of the site don't answer, and may have newer writes: ${namesOf(missing)}. Start them first if you can.`,
    reports.some(({ abandoned = [] }) => abandoned.length > 0) &&
      "Warning: an earlier failover was ordered here. If it serves behind a broken link, this one replaces it, and its writes until now are lost.",
    membership.configuration.incomingObject !== undefined &&
      "Warning: this cluster has a witness, so half of its voters take over by themselves. If this site has not, the other one has probably " +
        "claimed the witness, and has served alone since. `quorate witness` tells.",
    ...lossNotes(source, survey, now),
    `The revision jumps. ${AFTERMATH}`,
    "If the other site still runs, both sites take writes and give out locks until they meet. That is a split brain, which you must then resolve.",
    reserveNote(running.length),
  ].filter((note) => note !== false);
  return {
    site,
    voters: running.map(nameOf).sort(),
    notes,
    clusterId: membership.clusterId,
    sourceId: source.id,
    sites,
    ...(life === undefined && { source: sourceName }),
  };
}

/** Whoever is asked chooses the same source: among equal copies, the first candidate. */
function newestOf(
  candidates: readonly ClusterMember[],
  { membership: { clusterId }, reports }: SiteSurvey,
): SiteReport {
  const fit = candidates.flatMap(({ id }) => reports.filter((one) => one.id === id && one.isSound));
  const lineage = { clusterId, ancestors: [] };
  const [newest] = mostUpToDateFirst(
    fit.map(({ id, last, revision }) => ({ name: "", where: "", memberId: id, lineage, last, revision })),
  );
  return fit.find(({ id }) => id === newest!.memberId)!;
}

/** A site that was lost in the middle of a switch leaves members that are not standbys. So does a failover that has lost its source. */
function onlySite({ membership, reports }: SiteSurvey): string[] | SiteRefusal {
  const answering = membership.members.filter(({ id }) => reports.some((one) => one.id === id));
  const joining = answering.filter(({ standing }) => standing === "joining" && membership.isUnused === true);
  const standbys = standbysOf(membership).filter((one) => answering.includes(one));
  const sites = sitesAmong([joining, standbys, answering].find((some) => some.length > 0) ?? []);
  if (sites.length === 0) return unknownSite("", membership);
  return sites.length === 1
    ? sites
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
  const votes = (member: MemberId): boolean =>
    reports.some(({ id, isSound, isAwaiting }) => id === member && isSound && isAwaiting !== true);
  return isQuorum(membership.configuration, votes) ? "a majority of the voters runs" : undefined;
}

function lossNotes(source: SiteReport, { membership, reports }: SiteSurvey, now: number): string[] {
  const { revision, writtenAt, hasLeader } = source;
  const fuller = reports.filter(
    (one) => !hasLeader && compareLogEnds(one.last, source.last) > 0 && one.revision > revision,
  );
  return [
    `May be lost: writes after revision ${revision} that have not reached ${nameIn(membership, source.id)}; ${ageText(writtenAt, now)}.`,
    ...fuller.map(
      (one) =>
        `Also missing: ${keptRevisionsText({ fromRevision: revision + 1, toRevision: one.revision })}, which ${nameIn(membership, one.id)} has. It quarantines them.`,
    ),
  ];
}
