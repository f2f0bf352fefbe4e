import { hexId, maxOf } from "@quorate/base";
import { type MemberState, type Overview, type OverviewDetails, shownRole } from "@quorate/inspection";
import { ALARM_NAMES } from "@quorate/protocol";
import { hasVote } from "@quorate/quorum";
import type { StatusReportWithAge, NodeMember, StatusWithReports } from "@quorate/wire";
import { SeparateServices } from "./separate-services";
import { countServices } from "./service-counts";
import { parseNewestReports, countNatsWatchers } from "./status-reports";

type ReportedDetails = Pick<OverviewDetails, "gateways" | "natsWatchers" | "growingPrefix" | "backups">;

/** Returns the status of the member with the highest applied index. */
export function mostUpToDateStatus(statuses: readonly StatusWithReports[]): StatusWithReports | undefined {
  return statuses.toSorted((a, b) => b.appliedIndex - a.appliedIndex)[0];
}

/**
 * Builds the overview from the members' statuses.
 *
 * @param members All members, also those that haven't responded.
 */
export function buildOverview(
  members: readonly NodeMember[],
  statuses: readonly StatusWithReports[],
  now: number,
): Omit<Overview, "cluster" | "details"> & {
  readonly details: ReportedDetails & Pick<OverviewDetails, "credentials" | "reportedBackups">;
} {
  const highestCommitIndex = maxOf([0, ...statuses.map(({ commitIndex }) => commitIndex)]);
  // A deposed leader may still believe that it leads, so the leader with the highest term is chosen.
  const [leader] = statuses.filter((each) => each.leader === each.memberId).sort((a, b) => b.term - a.term);
  const spareMemberIds =
    parseNewestReports("machine", mostUpToDateStatus(statuses)?.notes ?? [])[0]?.spares ?? [];
  const {
    absences: absenceByMember = {},
    silentMs: unresponsiveMsByMember = {},
    standbys: standbyStateByMember = {},
  } = parseNewestReports("machine", leader?.notes ?? [])[0] ?? {};
  const memberOverviews = members.map(({ id, name, clientUrls, peerUrls, role, isStandby }) => {
    const status = statuses.find(({ memberId }) => memberId === id);
    const unresponsiveMs = status ? undefined : unresponsiveMsByMember[hexId(id)];
    // If the member responded, take its site from its own report. Otherwise take it from the reports of the
    // other members.
    const [site] = (status ? [status] : statuses).flatMap(
      ({ notes }) => parseNewestReports("machine", notes)[0]?.sites[hexId(id)] ?? [],
    );
    return {
      id: hexId(id),
      name: name || `member ${hexId(id)}`,
      clientUrls,
      // A raft-node that has no peer URLs reports the URLs of its NATS brokers instead. Leave these out.
      peerUrls: peerUrls.filter((url) => /^(?:http|unix)/.test(url)),
      role: shownRole(role, id === leader?.memberId),
      ...(!hasVote({ role }) && spareMemberIds.includes(hexId(id)) && { isSpare: true }),
      ...(isStandby === true && { isStandby, lag: standbyStateByMember[hexId(id)]?.lag }),
      ...(site !== undefined && { site }),
      ...(name === "" && { isUnstarted: true }),
      absence: absenceByMember[hexId(id)],
      state: status && toMemberState(status, highestCommitIndex),
      silentSince: unresponsiveMs === undefined ? undefined : now - unresponsiveMs,
    } as const;
  });
  const alarms = mostUpToDateStatus(statuses)?.alarms ?? [];
  const separateServices = new SeparateServices(statuses.flatMap(({ notes }) => notes));
  const memberCredentials = statuses.flatMap(({ memberId, notes }) => {
    const memberName = memberOverviews.find(({ id }) => id === hexId(memberId))?.name;
    const { credentials = [] } = parseNewestReports("machine", notes)[0] ?? {};
    return memberName === undefined
      ? []
      : credentials.map((credential) => ({ ...credential, owner: memberName }));
  });
  return {
    time: now,
    members: memberOverviews.sort(byName),
    alarms: alarms.map(({ type, memberId }) => ({ type: ALARM_NAMES[type], memberId: hexId(memberId) })),
    healing: leader?.healing,
    serviceCounts: countServices(separateServices),
    details: {
      ...toReportedDetails(separateServices.currentReports),
      credentials: [...memberCredentials, ...separateServices.credentials(now)],
      reportedBackups: separateServices.backups,
    },
  };
}

function toMemberState(status: StatusWithReports, highestCommitIndex: number): MemberState {
  const { version, clusterVersion, revision, quotaBytes, notes } = status;
  return {
    version,
    clusterVersion,
    revision,
    lagEntries: Math.max(0, highestCommitIndex - status.appliedIndex),
    usedBytes: status.storedBytes,
    quotaBytes,
    fault: describeFault(status),
    machine: parseNewestReports("machine", notes).map(
      ({
        growingPrefix: _rootOnlyGrowingPrefix,
        credentials: _rootOnlyCredentials,
        spares: _omittedSpares,
        standbys: _omittedStandbys,
        absences: _omittedAbsences,
        sites: _omittedSites,
        silentMs: _omittedSilentMs,
        process,
        ...machine
      }) => ({
        ...machine,
        // Only the root user may see the brokers, so the broker is removed from this public part.
        process: { ...process, broker: undefined },
      }),
    )[0],
  };
}

function describeFault({ repairing, heldIndex }: StatusWithReports): string | undefined {
  if (repairing) return "its log is being repaired";
  return heldIndex > 0 ? `it can't apply entry ${heldIndex}` : undefined;
}

function toReportedDetails(reports: readonly StatusReportWithAge[]): ReportedDetails {
  const gateways = parseNewestReports("gateway", reports);
  return {
    gateways: gateways.map(({ activity: _, process: _omittedProcess, ...gateway }) => gateway).sort(byName),
    natsWatchers: countNatsWatchers(reports),
    growingPrefix: parseNewestReports("machine", reports).find((each) => each.growingPrefix)?.growingPrefix,
    backups: parseNewestReports("backups", reports)[0],
  };
}

function byName(a: { readonly name: string }, b: { readonly name: string }): number {
  return a.name.localeCompare(b.name);
}
