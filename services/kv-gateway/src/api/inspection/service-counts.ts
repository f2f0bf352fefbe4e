// Counts the services on which the cluster's fault tolerance rests. The list of services waits for 5 to 13
// seconds before it calls one unresponsive, because a false alarm is costly. Here a false promise is the
// costly error, so a service stops counting as soon as one report is overdue.
import {
  DEVELOPMENT_BROKER,
  PRESENCE_INTERVAL_MS,
  type ProcessFacts,
  type ServiceCounts,
} from "@quorate/inspection";
import { PRIVATE_BROKER_SUFFIX } from "@quorate/protocol";
import { parseNewestReports, newestReports } from "./status-reports";
import { isSameProcess, type SeparateServices } from "./separate-services";

const OVERDUE_MS = 1.5 * PRESENCE_INTERVAL_MS;

/** Counts the services that the members' status reports prove to be alive. */
export function countServices({ running, all, currentReports }: SeparateServices): ServiceCounts {
  const present = running.filter(({ ageMs }) => ageMs <= OVERDUE_MS);
  // A member creates its machine report when it responds, so each of these members is alive.
  const members = currentReports.flatMap(
    (report) => parseNewestReports("machine", [report])[0]?.process ?? [],
  );
  /**
   * Returns the live processes without a presence report. A member's own services send none, and that of a
   * separate service may not have arrived yet.
   */
  const withoutPresence = (kind: "gateway" | "fanout"): ProcessFacts[] =>
    newestReports(kind, currentReports)
      .map((report) => ({ ageMs: report.ageMs, process: parseNewestReports(kind, [report])[0]!.process }))
      .filter(({ process }) => !all.some((each) => isSameProcess(each.process, process)))
      .filter(
        ({ ageMs, process }) => ageMs <= OVERDUE_MS || members.some((each) => isSameProcess(each, process)),
      )
      .map(({ process }) => process);
  const gateways = withoutPresence("gateway");
  const fanouts = withoutPresence("fanout");
  const processes = [...members, ...present.map(({ process }) => process), ...gateways, ...fanouts];
  const brokers = new Set(processes.flatMap((process) => process.broker?.name ?? []));
  const isDevelopment = brokers.size === 1 && brokers.has(DEVELOPMENT_BROKER + PRIVATE_BROKER_SUFFIX);
  return {
    // This gateway is alive, even if no member has its status report yet.
    gateways: Math.max(1, gateways.length + present.filter(({ kind }) => kind === "gateway").length),
    fanouts: fanouts.length + present.filter(({ kind }) => kind === "fan-out").length,
    brokers: brokers.size,
    ...(isDevelopment && { isDevelopment }),
  };
}
