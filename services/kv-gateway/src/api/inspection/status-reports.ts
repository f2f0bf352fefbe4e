import { topWatchers, type NamedWatchers, type StatusReports } from "@quorate/inspection";
import type { StatusReportWithAge } from "@quorate/wire";

/**
 * Caches parsed status reports. Building one overview reads each report several times, and a busy gateway's
 * report is large.
 */
const PARSE_CACHE = new WeakMap<StatusReportWithAge, unknown>();

/**
 * Returns the newest status report of each sender, newest first. Several members may have reports of one
 * sender.
 */
export function newestReports(
  kind: keyof StatusReports,
  reports: readonly StatusReportWithAge[],
): StatusReportWithAge[] {
  const sorted = reports.filter((report) => report.kind === kind).sort((a, b) => a.ageMs - b.ageMs);
  return [...Map.groupBy(sorted, ({ sender }) => sender).values()].map(([newest]) => newest!);
}

/** Returns the parsed contents of {@link newestReports}. */
export function parseNewestReports<Kind extends keyof StatusReports>(
  kind: Kind,
  reports: readonly StatusReportWithAge[],
): (StatusReports[Kind] & { readonly ageSeconds: number })[] {
  return newestReports(kind, reports).map((report) => ({
    ...(parseReport(report) as StatusReports[Kind]),
    ageSeconds: Math.floor(report.ageMs / 1000),
  }));
}

/**
 * The maximum age of a fan-out's status report whose watchers are still counted. A fan-out reports every
 * second. If its report is older, its clients have moved to another fan-out.
 */
const FANOUT_REPORT_SECONDS_MAX = 3;

/** Adds up the watchers of NATS clients in the status reports of the fan-outs. */
export function countNatsWatchers(reports: readonly StatusReportWithAge[]): NamedWatchers[] {
  const recentFanoutReports = parseNewestReports("fanout", reports).filter(
    ({ ageSeconds }) => ageSeconds <= FANOUT_REPORT_SECONDS_MAX,
  );
  return topWatchers(recentFanoutReports.flatMap(({ natsWatchers }) => natsWatchers));
}

function parseReport(report: StatusReportWithAge): unknown {
  return PARSE_CACHE.getOrInsertComputed(report, () => JSON.parse(report.json) as unknown);
}
