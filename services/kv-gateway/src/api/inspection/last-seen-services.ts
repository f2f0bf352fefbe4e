import {
  ACTIVITY_HISTORY_SECONDS,
  mergeActivity,
  numberText,
  countWatchers,
  type Activity,
  type BrokerFacts,
  type MemberOverview,
  type StatusReports,
  type ProcessFacts,
  type ServiceOverview,
} from "@quorate/inspection";
import { PRIVATE_BROKER_SUFFIX } from "@quorate/protocol";
import type { StatusReportWithAge } from "@quorate/wire";
import { parseNewestReports } from "./status-reports";
import { isSameProcess, SeparateServices, type ServicePresence } from "./separate-services";

/**
 * For each kind of service, the time without a status report after which the service counts as unresponsive.
 * The overview lists the services in the order of these keys. An idle gateway reports only every ten seconds,
 * and its report also covers its broker, so these two kinds get more time.
 */
const UNRESPONSIVE_AFTER_MS: Readonly<Record<ServiceOverview["kind"], number>> = {
  gateway: 13_000,
  "fan-out": 5000,
  broker: 13_000,
  "backup agent": 5000,
};
/**
 * An unresponsive service that sends no presence reports (periodic heartbeats) is removed from the service
 * list after this time, because it may have been stopped on purpose.
 */
const FORGET_SERVICE_AFTER_MS = 10 * 60_000;
/** The maximum number of services that are still listed although their status reports have vanished. */
const MISSING_SERVICES_MAX = 256;
/** The maximum number of exited gateways whose activity statistics are kept. */
const EXITED_GATEWAY_REPORTS_MAX = 16;
/**
 * If two overviews are further apart than this, the remembered times since which members are unresponsive are
 * discarded. A member may have been up and down again between the two overviews.
 */
const OVERVIEW_GAP_MS_MAX = 60_000;

/** A service, and when it was last seen. */
interface SeenService {
  readonly service: ServiceOverview;
  readonly lastSeenAt: number;
  readonly process?: ProcessFacts | undefined;
  /**
   * True for a broker that is embedded in the member with the same name, and so runs only while that member
   * runs.
   */
  readonly isEmbeddedBroker?: boolean;
}

/**
 * Remembers the members and services of earlier overviews, so that a failed member or service stays in the
 * overview with the time when it was last seen.
 */
export class LastSeenServices {
  #services = new Map<string, SeenService>();
  #unresponsiveSinceByMember = new Map<string, number>();
  #activityByGateway = new Map<string, { readonly activity: Activity; readonly at: number }>();
  #lastOverviewAt = -Infinity;

  /**
   * Sets `silentSince`, the time since which a member has been unresponsive. If the leader has reported no
   * such time, the time of the first overview that found the member unresponsive is used.
   */
  addUnresponsiveSince(members: readonly MemberOverview[], now: number): MemberOverview[] {
    const previousUnresponsiveSince =
      now - this.#lastOverviewAt <= OVERVIEW_GAP_MS_MAX ? this.#unresponsiveSinceByMember : undefined;
    const unresponsive = members.filter(({ state }) => state === undefined);
    this.#unresponsiveSinceByMember = new Map(
      unresponsive.map(({ id }) => [id, previousUnresponsiveSince?.get(id) ?? now]),
    );
    this.#lastOverviewAt = now;
    return members.map((member) => ({
      ...member,
      silentSince: member.silentSince ?? this.#unresponsiveSinceByMember.get(member.id),
    }));
  }

  /**
   * Adds up the activity statistics of all gateways, including gateways that have exited. Otherwise a
   * gateway's crash would remove its data from the very charts that explain the crash.
   */
  activity(statusReports: readonly StatusReportWithAge[], now: number): Activity {
    const currentGatewayReports = parseNewestReports("gateway", statusReports);
    const currentActivityByGateway = new Map(
      currentGatewayReports.map(
        ({ name, process, activity, ageSeconds }) =>
          [
            [name, process.host, process.startedAt].join(),
            { activity, at: now - 1000 * ageSeconds },
          ] as const,
      ),
    );
    const exitedGateways = [...this.#activityByGateway]
      .filter(
        ([id, { at }]) => !currentActivityByGateway.has(id) && now - at <= 1000 * ACTIVITY_HISTORY_SECONDS,
      )
      .slice(0, EXITED_GATEWAY_REPORTS_MAX);
    this.#activityByGateway = new Map([...currentActivityByGateway, ...exitedGateways]);
    const exitedGatewayReports = exitedGateways.map(([, { activity, at }]) => ({
      activity,
      ageSeconds: Math.floor(now / 1000) - Math.floor(at / 1000),
    }));
    return mergeActivity([...currentGatewayReports, ...exitedGatewayReports]);
  }

  /**
   * Returns the services that appear in the status reports, and those that have recently become unresponsive.
   */
  services(
    reports: readonly StatusReportWithAge[],
    members: readonly MemberOverview[],
    now: number,
  ): ServiceOverview[] {
    const separateServices = new SeparateServices(reports);
    const reportedServices = listReportedServices(
      separateServices.currentReports,
      separateServices.running,
      now,
    );
    const sendsNoHeartbeat = (seen: SeenService): boolean =>
      !separateServices.all.some((presence) => isPresenceOfService(presence, seen));
    const latestInstances = reportedServices.filter(
      (each) => !reportedServices.some((other) => isRestartOf(other, each)),
    );
    const servicesWithoutHeartbeat = latestInstances.filter(sendsNoHeartbeat);
    // The services that run inside a member send their status reports to that member. So their reports
    // disappear when the member goes down.
    const downMemberNames = new Set(
      members.filter(({ state }) => state === undefined).map(({ name }) => name),
    );
    const currentServiceKeys = new Set(latestInstances.map(({ service }) => serviceKey(service)));
    const missingServices = [...this.#services.values()]
      .filter(sendsNoHeartbeat)
      .filter(
        ({ service, lastSeenAt }) =>
          now - lastSeenAt < FORGET_SERVICE_AFTER_MS && !currentServiceKeys.has(serviceKey(service)),
      );
    const trackedServices = [...servicesWithoutHeartbeat, ...missingServices.slice(0, MISSING_SERVICES_MAX)];
    this.#services = new Map(trackedServices.map((each) => [serviceKey(each.service), each]));
    const kindsInDisplayOrder = Object.keys(UNRESPONSIVE_AFTER_MS);
    const trackedOverviews = trackedServices.map((seen) => {
      const { service, lastSeenAt } = seen;
      // A status report that is over a second old means that the service has stopped. Gateways are the
      // exception, because an idle gateway reports less often.
      const hasStopped =
        missingServices.includes(seen) || (service.kind !== "gateway" && now - lastSeenAt > 1000);
      const isUnresponsive =
        now - lastSeenAt > UNRESPONSIVE_AFTER_MS[service.kind] ||
        (downMemberNames.has(service.name) && hasStopped);
      // A broker is reported only by the services that are connected to it. Without such reports it is
      // unknown whether the broker is down, so it is shown as unused.
      if (
        isUnresponsive &&
        service.kind === "broker" &&
        !(seen.isEmbeddedBroker && downMemberNames.has(service.name))
      )
        return { ...service, work: "used by no service" };
      return isUnresponsive ? { ...service, work: "", silentSince: lastSeenAt } : service;
    });
    const runningOverviews = separateServices.running.map((presence) => ({
      ...toServiceOverview(presence),
      work: reportedServices.find((each) => isPresenceOfService(presence, each))?.service.work ?? "",
    }));
    const deadOverviews = separateServices.dead.map((presence) => ({
      ...toServiceOverview(presence),
      silentSince: now - presence.ageMs,
    }));
    return [...trackedOverviews, ...runningOverviews, ...deadOverviews].sort(
      (a, b) =>
        kindsInDisplayOrder.indexOf(a.kind) - kindsInDisplayOrder.indexOf(b.kind) ||
        a.name.localeCompare(b.name),
    );
  }
}

/**
 * Returns a broker's display name. A member's embedded broker is named after the member plus the suffix
 * `-private`, which is removed here.
 */
export function brokerDisplayName(name: string): string {
  return name.replace(/-private$/, "");
}

function toServiceOverview({
  kind,
  name,
  clientUrls = [],
  process: { host, version, startedAt },
}: ServicePresence): ServiceOverview {
  return {
    kind,
    name,
    address: formatUrlsWithHost(clientUrls, host) || host,
    version,
    startedAt,
    work: "",
    isSeparate: true,
  };
}

/**
 * Whether a presence report (a service's periodic heartbeat) belongs to the given service. The service's
 * process is compared only if it is known: standby backup agents are known by name alone, from the active
 * agent's report.
 */
function isPresenceOfService(presence: ServicePresence, { service, process }: SeenService): boolean {
  return (
    presence.kind === service.kind &&
    presence.name === service.name &&
    (process === undefined || isSameProcess(presence.process, process))
  );
}

/** Lists the gateways, fan-outs, brokers and backup agents that appear in the status reports. */
function listReportedServices(
  reports: readonly StatusReportWithAge[],
  runningServiceHeartbeats: readonly ServicePresence[],
  now: number,
): SeenService[] {
  const gateways = parseNewestReports("gateway", reports);
  const fanouts = parseNewestReports("fanout", reports);
  const newestAgentReports = parseNewestReports("backups", reports).slice(0, 1);
  const machineReports = reports.flatMap((report) => parseNewestReports("machine", [report]));
  const toSeenService = (
    { ageSeconds, process }: { readonly ageSeconds: number; readonly process?: ProcessFacts | undefined },
    service: ServiceOverview,
  ): SeenService => ({
    service: { address: process?.host, version: process?.version, startedAt: process?.startedAt, ...service },
    lastSeenAt: now - 1000 * ageSeconds,
    process,
  });
  const reportsOfServicesWithoutHeartbeat = [...gateways, ...fanouts, ...newestAgentReports].filter(
    ({ process }) => !runningServiceHeartbeats.some((each) => isSameProcess(each.process, process)),
  );
  const brokerConnections = [
    ...machineReports,
    ...runningServiceHeartbeats,
    ...reportsOfServicesWithoutHeartbeat,
  ]
    .flatMap(({ process, ageSeconds }) => (process.broker ? [{ ...process.broker, ageSeconds }] : []))
    .sort((a, b) => a.ageSeconds - b.ageSeconds);
  return [
    ...gateways.map((report) =>
      toSeenService(report, {
        kind: "gateway",
        name: report.name,
        ...(report.clientUrls.length && {
          address: formatUrlsWithHost(report.clientUrls, report.process.host),
        }),
        work: formatCount(report.watchers, "gRPC or HTTP watcher"),
      }),
    ),
    ...fanouts.map((report) =>
      toSeenService(report, {
        kind: "fan-out",
        name: report.name,
        work: `${formatCount(report.streams, "stream")}, ${formatCount(countWatchers(report.natsWatchers), "NATS watcher")}`,
      }),
    ),
    ...[...Map.groupBy(brokerConnections, ({ name }) => name).values()].map((connections) => {
      const { name, version, ageSeconds } = connections[0]!;
      const address = applicationAddressOf(connections[0]!, gateways);
      const connectedServiceCount = connections.filter(
        (each) => 1000 * each.ageSeconds <= UNRESPONSIVE_AFTER_MS.broker,
      ).length;
      const usageText = `used by ${formatCount(connectedServiceCount, "service")}`;
      const service = {
        kind: "broker",
        name: brokerDisplayName(name),
        address,
        version,
        work: usageText,
      } as const;
      const isEmbeddedBroker =
        name !== service.name || gateways.some((each) => each.name === name && each.ownBrokerUrls);
      return { ...toSeenService({ ageSeconds }, service), isEmbeddedBroker };
    }),
    ...newestAgentReports.flatMap(({ active, standby = [], ageSeconds, process }) => [
      ...(active
        ? [
            toSeenService(
              { ageSeconds, process },
              { kind: "backup agent", name: active.name, work: "makes the backups" },
            ),
          ]
        : []),
      ...standby.map(({ name, startedAt }) =>
        toSeenService({ ageSeconds }, { kind: "backup agent", name, startedAt, work: "stands by" }),
      ),
    ]),
  ];
}

/**
 * Returns the address at which applications reach a broker. A member's own services connect to its embedded
 * broker at an internal port, so only the report of that member's gateway has the public address.
 */
function applicationAddressOf(
  { name, address }: BrokerFacts,
  gateways: readonly StatusReports["gateway"][],
): string | undefined {
  const owningGateway = gateways.find(
    ({ process, ownBrokerUrls }) => ownBrokerUrls && process.broker?.name === name,
  );
  if (owningGateway?.ownBrokerUrls)
    return formatUrlsWithHost(owningGateway.ownBrokerUrls, owningGateway.process.host) || undefined;
  const mayBeInternal = name.endsWith(PRIVATE_BROKER_SUFFIX) && address.startsWith("127.0.0.1:");
  return mayBeInternal ? undefined : address;
}

/**
 * Whether `newer` is the restarted process of the service `older`. Both can appear at once, because a
 * restarted process reports under a new id and the old status report is kept for a while.
 */
function isRestartOf(newer: SeenService, older: SeenService): boolean {
  const hasOlderStoppedReporting =
    newer.lastSeenAt - older.lastSeenAt > UNRESPONSIVE_AFTER_MS[older.service.kind];
  return (
    serviceKey(newer.service) === serviceKey(older.service) &&
    (hasOlderStoppedReporting || (newer.service.startedAt ?? 0) > older.lastSeenAt + 1000)
  );
}

/**
 * Returns a key that identifies a service. A broker's key leaves out the address, because different services
 * may reach the same broker at different addresses.
 */
function serviceKey({ kind, name, address }: ServiceOverview): string {
  return [kind, name, kind === "gateway" || kind === "fan-out" ? address : ""].join();
}

function formatCount(count: number, noun: string): string {
  return `${numberText(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/**
 * Joins URLs with commas. A wildcard address such as 0.0.0.0 tells the reader nothing, so it is replaced with
 * the host name.
 */
function formatUrlsWithHost(urls: readonly string[], host: string): string {
  return urls.join(", ").replaceAll(/(?<=\/\/)(0\.0\.0\.0|\[::\])/g, () => host);
}
