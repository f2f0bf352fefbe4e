/**
 * Plans `quorate site failover`: a recovery in place (`recovery/in-place.ts` in libs/lifecycle) that also
 * chooses the sites that vote.
 *
 * A failover goes against Raft, because no majority agrees to it. No member can tell a lost site from a
 * broken link, so that judgement is the operator's. The rules refuse only if the members that answer show
 * that the cluster lives.
 */
import { RECOVERY_EFFECTS_TEXT, ageText, mostUpToDateFirst, revisionRangeText } from "@quorate/lifecycle";
import { compareLogEnds } from "@quorate/lineage";
import { isQuorum } from "@quorate/quorum";
import type { MemberId } from "@quorate/raft";
import { standbysOf, votersAt, votesWithItsSite, type ClusterMember } from "@quorate/state-machine";
import type { SiteChangeRequest, SitePlan, SiteRefusal } from "@quorate/wire";
import {
  hasStandbys,
  NO_STANDBY,
  memberNameById,
  memberDisplayName,
  formatMemberNames,
  parseSites,
  faultToleranceWarning,
  listSites,
  unknownSiteRefusal,
  type SiteReport,
  type SiteSurvey,
} from "./site-rules";

export interface FailoverPlan extends SitePlan {
  readonly sourceId: MemberId;
  readonly sites: readonly string[];
}

/**
 * Returns the plan of a failover, or why it is refused. A dry run gets a plan even while the cluster is
 * alive, because it serves as a rehearsal.
 *
 * @param now In milliseconds since 1970.
 */
export function planFailover(
  request: Pick<SiteChangeRequest, "site" | "dryRun" | "source">,
  survey: SiteSurvey,
  now: number,
): FailoverPlan | SiteRefusal {
  const { membership, reports } = survey;
  if (!hasStandbys(membership)) return NO_STANDBY;
  const sites = request.site === "" ? inferSite(survey) : parseSites(request.site);
  if ("refusal" in sites) return sites;
  const unknownName =
    sites.length === 0 ? request.site : sites.find((name) => votersAt(membership, name).length === 0);
  if (unknownName !== undefined) return unknownSiteRefusal(unknownName, membership);
  const site = sites.join();
  const aliveReason = describeLiveness(survey);
  if (aliveReason !== undefined && !request.dryRun)
    return {
      refusal: `the cluster lives (${aliveReason}), so nothing was changed. \`quorate site switch\` moves the votes without a loss`,
    };
  const siteMembers = sites.flatMap((name) => votersAt(membership, name));
  const running = siteMembers.filter(({ id }) =>
    reports.some((report) => report.id === id && report.isSound),
  );
  if (running.length === 0)
    return {
      refusal: `no member of site ${site} runs with whole data. Start one, or name the site that shall take over`,
    };
  // A rehearsal shows what the loss of the other sites would mean.
  const mayUseOtherSites = aliveReason === undefined;
  const otherCandidates = membership.members.filter(
    (member) => mayUseOtherSites && !siteMembers.includes(member) && votesWithItsSite(membership, member),
  );
  const source = findMostUpToDate(
    [...running.toSorted((a, b) => (a.id < b.id ? -1 : 1)), ...otherCandidates],
    survey,
  );
  const sourceName = memberNameById(membership, source.id);
  if ((request.source ?? sourceName) !== sourceName)
    return {
      refusal: `the most up-to-date member that answers is ${sourceName} now, and not ${request.source}. Nothing was changed`,
    };
  const missing = siteMembers.filter((member) => !running.includes(member));
  const notes = [
    aliveReason !== undefined && `The cluster lives (${aliveReason}), so a failover would be refused now.`,
    `Site ${site} becomes the cluster: ${formatMemberNames(running)}. It goes on with the data of ${sourceName}.`,
    otherCandidates.some(({ id }) => id === source.id)
      ? `Keep ${sourceName} running until the command has finished: it has the newest writes, passes them on, and then becomes a standby.`
      : running.length > 1 && "Until the others have followed that member, new writes are on one disk.",
    missing.length > 0 &&
      `Warning: these members of the site don't answer, and may have newer writes: ${formatMemberNames(missing)}. Start them first if you can.`,
    reports.some(({ abandoned = [] }) => abandoned.length > 0) &&
      "Warning: an earlier failover was ordered here. If it serves behind a broken link, this one replaces it, and its writes until now are lost.",
    membership.configuration.incomingObject !== undefined &&
      "Warning: this cluster has a witness, so half of its voters take over by themselves. If this site has not, the other one has probably " +
        "claimed the witness, and has served alone since. `quorate witness` tells.",
    ...describeDataLoss(source, survey, now),
    `The revision jumps. ${RECOVERY_EFFECTS_TEXT}`,
    "If the other site still runs, both sites take writes and give out locks until they meet. That is a split brain, which you must then resolve.",
    faultToleranceWarning(running.length),
  ].filter((note) => note !== false);
  return {
    site,
    voters: running.map(memberDisplayName).sort(),
    notes,
    clusterId: membership.clusterId,
    sourceId: source.id,
    sites,
    ...(aliveReason === undefined && { source: sourceName }),
  };
}

/**
 * Returns the report of the most up-to-date candidate. Among equal copies it is the first candidate, so every
 * member chooses the same source.
 */
function findMostUpToDate(
  candidates: readonly ClusterMember[],
  { membership: { clusterId }, reports }: SiteSurvey,
): SiteReport {
  const healthyReports = candidates.flatMap(({ id }) =>
    reports.filter((report) => report.id === id && report.isSound),
  );
  const lineage = { clusterId, ancestors: [] };
  const [newest] = mostUpToDateFirst(
    healthyReports.map(({ id, last, revision }) => ({
      name: "",
      where: "",
      memberId: id,
      lineage,
      last,
      revision,
    })),
  );
  return healthyReports.find(({ id }) => id === newest!.memberId)!;
}

/**
 * Infers the site of a failover that names none, from the members that answer. They need not be standbys: a
 * site that was lost in the middle of a switch leaves other members, and so does a failover that has lost its
 * source.
 */
function inferSite({ membership, reports }: SiteSurvey): string[] | SiteRefusal {
  const responsive = membership.members.filter(({ id }) => reports.some((report) => report.id === id));
  const joining = responsive.filter(({ standing }) => standing === "joining" && membership.isUnused === true);
  const standbys = standbysOf(membership).filter((member) => responsive.includes(member));
  const sites = listSites([joining, standbys, responsive].find((group) => group.length > 0) ?? []);
  if (sites.length === 0) return unknownSiteRefusal("", membership);
  return sites.length === 1
    ? sites
    : { refusal: `members of several sites answer. Name one of them: ${sites.join(", ")}` };
}

/**
 * Describes the evidence that the cluster is alive: a leader, or a running majority. `undefined` if there is
 * none.
 */
function describeLiveness({ membership, reports }: SiteSurvey): string | undefined {
  const reportWithLeader = reports.find(({ hasLeader }) => hasLeader);
  if (reportWithLeader !== undefined) {
    const sites = listSites(
      membership.members.filter(({ id }) => membership.configuration.incoming.includes(id)),
    );
    return `${memberNameById(membership, reportWithLeader.id)} has a leader${sites.length === 1 ? `, and site ${sites[0]} has the votes` : ""}`;
  }
  const canVote = (member: MemberId): boolean =>
    reports.some(({ id, isSound, isAwaiting }) => id === member && isSound && isAwaiting !== true);
  return isQuorum(membership.configuration, canVote) ? "a majority of the voters runs" : undefined;
}

function describeDataLoss(source: SiteReport, { membership, reports }: SiteSurvey, now: number): string[] {
  const { revision, writtenAt, hasLeader } = source;
  const newerCopies = reports.filter(
    (report) => !hasLeader && compareLogEnds(report.last, source.last) > 0 && report.revision > revision,
  );
  return [
    `May be lost: writes after revision ${revision} that have not reached ${memberNameById(membership, source.id)}; ${ageText(writtenAt, now)}.`,
    ...newerCopies.map(
      (report) =>
        `Also missing: ${revisionRangeText({ fromRevision: revision + 1, toRevision: report.revision })}, which ${memberNameById(membership, report.id)} has. It quarantines them.`,
    ),
  ];
}
