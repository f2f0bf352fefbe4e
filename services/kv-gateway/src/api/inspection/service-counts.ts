// Counts the live gateways, fan-outs and brokers, from which the cluster's fault tolerance is computed. The
// overview's service list waits 5 to 13 seconds before it calls a service unresponsive, to avoid false
// alarms. Here it is worse to overstate the fault tolerance, so a service is no longer counted as soon as one
// of its reports is overdue.
import {
  DEVELOPMENT_BROKER,
  PRESENCE_INTERVAL_MS,
  type ProcessFacts,
  type ServiceCounts,
} from "@quorate/inspection";
import { PRIVATE_BROKER_SUFFIX } from "@quorate/protocol";
import { parseNewestReports, newestReports } from "./status-reports";
import { isSameProcess, type SeparateServices } from "./separate-services";

const REPORT_OVERDUE_MS = 1.5 * PRESENCE_INTERVAL_MS;

/** Counts the services that the members' status reports prove to be alive. */
export function countServices({
  running,
  all: allSeparateServices,
  currentReports,
}: SeparateServices): ServiceCounts {
  const liveServices = running.filter(({ ageMs }) => ageMs <= REPORT_OVERDUE_MS);
  // A member creates its "machine" status report only while it responds to a status query. So every member
  // with such a report is alive.
  const memberProcesses = currentReports.flatMap(
    (report) => parseNewestReports("machine", [report])[0]?.process ?? [],
  );
  /**
   * Returns the live processes of one kind that have no presence report (heartbeat). Services inside a
   * member's process never send one, and the first presence report of a standalone service may not have
   * arrived yet.
   */
  const findProcessesWithoutPresence = (kind: "gateway" | "fanout"): ProcessFacts[] =>
    newestReports(kind, currentReports)
      .map((report) => ({ ageMs: report.ageMs, process: parseNewestReports(kind, [report])[0]!.process }))
      .filter(({ process }) => !allSeparateServices.some((each) => isSameProcess(each.process, process)))
      .filter(
        ({ ageMs, process }) =>
          ageMs <= REPORT_OVERDUE_MS || memberProcesses.some((each) => isSameProcess(each, process)),
      )
      .map(({ process }) => process);
  const gateways = findProcessesWithoutPresence("gateway");
  const fanouts = findProcessesWithoutPresence("fanout");
  const processes = [
    ...memberProcesses,
    ...liveServices.map(({ process }) => process),
    ...gateways,
    ...fanouts,
  ];
  const brokers = new Set(processes.flatMap((process) => process.broker?.name ?? []));
  const isDevelopment = brokers.size === 1 && brokers.has(DEVELOPMENT_BROKER + PRIVATE_BROKER_SUFFIX);
  return {
    // This gateway is alive, even if no member has its status report yet.
    gateways: Math.max(1, gateways.length + liveServices.filter(({ kind }) => kind === "gateway").length),
    fanouts: fanouts.length + liveServices.filter(({ kind }) => kind === "fan-out").length,
    brokers: brokers.size,
    ...(isDevelopment && { isDevelopment }),
  };
}
