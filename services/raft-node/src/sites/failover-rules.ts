/**
 * The plan for `quorate site failover`. A failover is an in-place recovery (`recovery/in-place.ts` in
 * libs/lifecycle) that also chooses which sites vote.
 *
 * A failover bypasses Raft, because no majority agrees to it. No member can distinguish a lost site from a
 * broken link, so the operator must make that judgement. A failover is refused only if the responding members
 * show that the cluster is still alive, or the witness shows that it may be.
 */
import { maxOf } from "@quorate/base";
import { RECOVERY_EFFECTS_TEXT, ageText, mostUpToDateFirst, revisionRangeText } from "@quorate/lifecycle";
import { compareLogEnds } from "@quorate/lineage";
import { isQuorum, isVoter } from "@quorate/quorum";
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
  /** The member whose data the cluster continues with. */
  readonly sourceId: MemberId;
  /** The sites that vote after the failover. */
  readonly sites: readonly string[];
}

/**
 * Returns the plan of a failover, or why it is refused. A dry run gets a plan even while the cluster is
 * alive, because it serves as a rehearsal.
 *
 * @param now The current time in milliseconds since 1970.
 */
export function planFailover(
  request: Pick<SiteChangeRequest, "site" | "dryRun" | "source">,
  survey: SiteSurvey,
  now: number,
): FailoverPlan | SiteRefusal {
  const { membership, reports, voterActivity } = survey;
  if (!hasStandbys(membership)) return NO_STANDBY;
  const sites = request.site === "" ? inferSite(survey) : parseSites(request.site);
  if ("refusal" in sites) return sites;
  const unknownSiteName =
    sites.length === 0 ? request.site : sites.find((name) => votersAt(membership, name).length === 0);
  if (unknownSiteName !== undefined) return unknownSiteRefusal(unknownSiteName, membership);
  const siteListText = sites.join();
  const evidenceOfLiveCluster = describeLiveness(survey);
  if (evidenceOfLiveCluster !== undefined && !request.dryRun)
    return {
      refusal: `the cluster lives (${evidenceOfLiveCluster}), so nothing was changed. \`quorate site switch\` moves the votes without a loss`,
    };
  const hiddenVoters = [...(voterActivity?.mayRun ?? [])].filter(
    ([voter]) => !reports.some(({ id }) => id === voter),
  );
  if (evidenceOfLiveCluster === undefined && hiddenVoters.length > 0) {
    const names = hiddenVoters.map(([voter]) => memberNameById(membership, voter)).join(", ");
    const waitSeconds = Math.ceil(maxOf(hiddenVoters.map(([, waitMs]) => waitMs)) / 1000);
    const failure = voterActivity?.failure;
    const advice =
      failure === undefined
        ? "If that is refused too, they still run: repair the network, stop them, or cut them off from the witness"
        : `The witness can't be read (${failure}). Mend that if you can, or the failover then goes on without its check`;
    return {
      refusal: `the witness doesn't show yet that these voters have stopped: ${names}. Nothing was changed. Try again in ${waitSeconds} s. ${advice}`,
    };
  }
  const siteMembers = sites.flatMap((name) => votersAt(membership, name));
  const runningSiteMembers = siteMembers.filter(({ id }) =>
    reports.some((report) => report.id === id && report.isSound),
  );
  if (runningSiteMembers.length === 0)
    return {
      refusal: `no member of site ${siteListText} runs with whole data. Start one, or name the site that shall take over`,
    };
  // If the cluster is alive, this must be a dry run, which rehearses the loss of all other sites. So members
  // of other sites can't be the source (the member whose data the cluster continues with).
  const mayUseOtherSites = evidenceOfLiveCluster === undefined;
  const sourceCandidatesAtOtherSites = membership.members.filter(
    (member) => mayUseOtherSites && !siteMembers.includes(member) && votesWithItsSite(membership, member),
  );
  const sourceReport = findMostUpToDate(
    [...runningSiteMembers.toSorted((a, b) => (a.id < b.id ? -1 : 1)), ...sourceCandidatesAtOtherSites],
    survey,
  );
  const sourceName = memberNameById(membership, sourceReport.id);
  if ((request.source ?? sourceName) !== sourceName)
    return {
      refusal: `the most up-to-date member that answers is ${sourceName} now, and not ${request.source}. Nothing was changed`,
    };
  const unavailableSiteMembers = siteMembers.filter((member) => !runningSiteMembers.includes(member));
  const operatorMessages = [
    evidenceOfLiveCluster !== undefined &&
      `The cluster lives (${evidenceOfLiveCluster}), so a failover would be refused now.`,
    `Site ${siteListText} becomes the cluster: ${formatMemberNames(runningSiteMembers)}. It goes on with the data of ${sourceName}.`,
    sourceCandidatesAtOtherSites.some(({ id }) => id === sourceReport.id)
      ? `Keep ${sourceName} running until the command has finished: it has the newest writes, passes them on, and then becomes a standby.`
      : runningSiteMembers.length > 1 &&
        "Until the others have followed that member, new writes are on one disk.",
    unavailableSiteMembers.length > 0 &&
      `Warning: these members of the site don't answer, and may have newer writes: ${formatMemberNames(unavailableSiteMembers)}. Start them first if you can.`,
    reports.some(({ abandoned = [] }) => abandoned.length > 0) &&
      "Warning: an earlier failover was ordered here. If it serves behind a broken link, this one replaces it, and its writes until now are lost.",
    membership.configuration.incomingObject !== undefined &&
      reports.some(({ id }) => isVoter(membership.configuration, id)) &&
      "Warning: this cluster has a witness, so half of its voters take over by themselves. If this site has not, the other one has probably " +
        "claimed the witness, and has served alone since. `quorate witness` tells.",
    voterActivity?.failure !== undefined &&
      `Warning: the witness can't be read (${voterActivity.failure}), so it can't show whether the other site still runs.`,
    ...describeDataLoss(sourceReport, survey, now),
    `The revision jumps. ${RECOVERY_EFFECTS_TEXT}`,
    "If the other site still runs, both sites take writes and give out locks until they meet. That is a split brain, which you must then resolve.",
    faultToleranceWarning(runningSiteMembers.length),
  ].filter((note) => note !== false);
  return {
    site: siteListText,
    voters: runningSiteMembers.map(memberDisplayName).sort(),
    notes: operatorMessages,
    clusterId: membership.clusterId,
    sourceId: sourceReport.id,
    sites,
    ...(evidenceOfLiveCluster === undefined && { source: sourceName }),
  };
}

/**
 * Returns the report of the most up-to-date candidate. A tie goes to the first candidate, so that every
 * member chooses the same source for the failover.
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
 * Infers the target site from the responding members, if the failover request names no site. The responding
 * members need not be standbys. They can have other roles if a site was lost during a site switch, or if an
 * earlier failover has lost the member whose data it started from.
 */
function inferSite({ membership, reports }: SiteSurvey): string[] | SiteRefusal {
  const responsiveMembers = membership.members.filter(({ id }) => reports.some((report) => report.id === id));
  const joiningMembers = responsiveMembers.filter(
    ({ standing }) => standing === "joining" && membership.isUnused === true,
  );
  const standbys = standbysOf(membership).filter((member) => responsiveMembers.includes(member));
  const sites = listSites(
    [joiningMembers, standbys, responsiveMembers].find((group) => group.length > 0) ?? [],
  );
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

function describeDataLoss(
  sourceReport: SiteReport,
  { membership, reports }: SiteSurvey,
  now: number,
): string[] {
  const { revision, writtenAt, hasLeader } = sourceReport;
  const newerCopies = reports.filter(
    (report) =>
      !hasLeader && compareLogEnds(report.last, sourceReport.last) > 0 && report.revision > revision,
  );
  return [
    `May be lost: writes after revision ${revision} that have not reached ${memberNameById(membership, sourceReport.id)}; ${ageText(writtenAt, now)}.`,
    ...newerCopies.map(
      (report) =>
        `Also missing: ${revisionRangeText({ fromRevision: revision + 1, toRevision: report.revision })}, which ${memberNameById(membership, report.id)} has. It quarantines them.`,
    ),
  ];
}
