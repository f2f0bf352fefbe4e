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
import { isSameProcess, SeparateServices, type Presence } from "./separate-services";

/**
 * After how long without a report each kind of service counts as unresponsive. The order of the keys is that
 * of the service list. An idle gateway reports every ten seconds, and so does its broker through it.
 */
const UNRESPONSIVE_AFTER_MS: Readonly<Record<ServiceOverview["kind"], number>> = {
  gateway: 13_000,
  "fan-out": 5000,
  broker: 13_000,
  "backup agent": 5000,
};
/**
 * An unresponsive service without presence reports leaves the list after this time, because it may have been
 * stopped on purpose.
 */
const FORGET_MS = 10 * 60_000;
const REMEMBERED_MAX = 256;
const ENDED_REPORTS_MAX = 16;
/** If two overviews are further apart than this, a member may have been up and down again between them. */
const OVERVIEW_GAP_MS_MAX = 60_000;

/** A service, and when it was last seen. */
interface SeenService {
  readonly service: ServiceOverview;
  readonly lastSeenAt: number;
  readonly process?: ProcessFacts | undefined;
  /** Set for a broker that runs only while the member of its name does. */
  readonly isEmbeddedBroker?: boolean;
}

/**
 * Remembers the members and services of earlier overviews. So one that fails stays in the list, with the time
 * when it was last seen.
 */
export class LastSeenServices {
  #services = new Map<string, SeenService>();
  #unresponsiveSince = new Map<string, number>();
  #reports = new Map<string, { readonly activity: Activity; readonly at: number }>();
  #lastOverviewAt = -Infinity;

  /** Adds `silentSince` to each unresponsive member for which the leader has reported no time. */
  members(members: readonly MemberOverview[], time: number): MemberOverview[] {
    const previous = time - this.#lastOverviewAt <= OVERVIEW_GAP_MS_MAX ? this.#unresponsiveSince : undefined;
    const unresponsive = members.filter(({ state }) => state === undefined);
    this.#unresponsiveSince = new Map(unresponsive.map(({ id }) => [id, previous?.get(id) ?? time]));
    this.#lastOverviewAt = time;
    return members.map((member) => ({
      ...member,
      silentSince: member.silentSince ?? this.#unresponsiveSince.get(member.id),
    }));
  }

  /**
   * Adds up the activity of the gateways, including those that have exited. Otherwise a failure would erase
   * the charts that explain it.
   */
  activity(statusReports: readonly StatusReportWithAge[], time: number): Activity {
    const current = parseNewestReports("gateway", statusReports);
    const reports = new Map(
      current.map(
        ({ name, process, activity, ageSeconds }) =>
          [
            [name, process.host, process.startedAt].join(),
            { activity, at: time - 1000 * ageSeconds },
          ] as const,
      ),
    );
    const ended = [...this.#reports]
      .filter(([id, { at }]) => !reports.has(id) && time - at <= 1000 * ACTIVITY_HISTORY_SECONDS)
      .slice(0, ENDED_REPORTS_MAX);
    this.#reports = new Map([...reports, ...ended]);
    const aged = ended.map(([, { activity, at }]) => ({
      activity,
      ageSeconds: Math.floor(time / 1000) - Math.floor(at / 1000),
    }));
    return mergeActivity([...current, ...aged]);
  }

  /**
   * Returns the services that appear in the status reports, and those that have recently become unresponsive.
   */
  services(
    reports: readonly StatusReportWithAge[],
    members: readonly MemberOverview[],
    time: number,
  ): ServiceOverview[] {
    const separate = new SeparateServices(reports);
    const reported = listReportedServices(separate.currentReports, separate.running, time);
    const lacksPresence = (seen: SeenService): boolean =>
      !separate.all.some((presence) => describes(presence, seen));
    const latest = reported.filter((each) => !reported.some((other) => isSuccessor(other, each)));
    const withoutPresence = latest.filter(lacksPresence);
    // A member stores the status reports of its own services, so they disappear together with it.
    const down = new Set(members.filter(({ state }) => state === undefined).map(({ name }) => name));
    const current = new Set(latest.map(({ service }) => serviceKey(service)));
    const missing = [...this.#services.values()]
      .filter(lacksPresence)
      .filter(({ service, lastSeenAt: at }) => time - at < FORGET_MS && !current.has(serviceKey(service)));
    const all = [...withoutPresence, ...missing.slice(0, REMEMBERED_MAX)];
    this.#services = new Map(all.map((each) => [serviceKey(each.service), each]));
    const kinds = Object.keys(UNRESPONSIVE_AFTER_MS);
    const others = all.map((seen) => {
      const { service, lastSeenAt: at } = seen;
      // Only an idle gateway leaves its status report unchanged for seconds.
      const hasStopped = missing.includes(seen) || (service.kind !== "gateway" && time - at > 1000);
      const isUnresponsive =
        time - at > UNRESPONSIVE_AFTER_MS[service.kind] || (down.has(service.name) && hasStopped);
      // A broker is reported only by the services that use it. So nothing shows whether an unused broker is
      // down.
      if (isUnresponsive && service.kind === "broker" && !(seen.isEmbeddedBroker && down.has(service.name)))
        return { ...service, work: "used by no service" };
      return isUnresponsive ? { ...service, work: "", silentSince: at } : service;
    });
    const running = separate.running.map((presence) => ({
      ...toServiceOverview(presence),
      work: reported.find((each) => describes(presence, each))?.service.work ?? "",
    }));
    const dead = separate.dead.map((presence) => ({
      ...toServiceOverview(presence),
      silentSince: time - presence.ageMs,
    }));
    return [...others, ...running, ...dead].sort(
      (a, b) => kinds.indexOf(a.kind) - kinds.indexOf(b.kind) || a.name.localeCompare(b.name),
    );
  }
}

/**
 * Returns a broker's display name. The broker of a member has the member's name plus a suffix, which is
 * removed.
 */
export function brokerDisplayName(name: string): string {
  return name.replace(/-private$/, "");
}

function toServiceOverview({
  kind,
  name,
  clientUrls = [],
  process: { host, version, startedAt },
}: Presence): ServiceOverview {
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
 * Whether a presence report is about this service. The process may be unknown: the active backup agent
 * reports only the names of the others.
 */
function describes(presence: Presence, { service, process }: SeenService): boolean {
  return (
    presence.kind === service.kind &&
    presence.name === service.name &&
    (process === undefined || isSameProcess(presence.process, process))
  );
}

/** Lists the gateways, fan-outs, brokers and backup agents that appear in the status reports. */
function listReportedServices(
  reports: readonly StatusReportWithAge[],
  running: readonly Presence[],
  time: number,
): SeenService[] {
  const gateways = parseNewestReports("gateway", reports);
  const fanouts = parseNewestReports("fanout", reports);
  const agents = parseNewestReports("backups", reports).slice(0, 1);
  const nodes = reports.flatMap((report) => parseNewestReports("machine", [report]));
  const toSeenService = (
    { ageSeconds, process }: { readonly ageSeconds: number; readonly process?: ProcessFacts | undefined },
    service: ServiceOverview,
  ): SeenService => ({
    service: { address: process?.host, version: process?.version, startedAt: process?.startedAt, ...service },
    lastSeenAt: time - 1000 * ageSeconds,
    process,
  });
  const others = [...gateways, ...fanouts, ...agents].filter(
    ({ process }) => !running.some((each) => isSameProcess(each.process, process)),
  );
  const brokerConnections = [...nodes, ...running, ...others]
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
      const users = connections.filter(
        (each) => 1000 * each.ageSeconds <= UNRESPONSIVE_AFTER_MS.broker,
      ).length;
      const work = `used by ${formatCount(users, "service")}`;
      const service = {
        kind: "broker",
        name: brokerDisplayName(name),
        address,
        version,
        work,
      } as const;
      const isEmbeddedBroker =
        name !== service.name || gateways.some((each) => each.name === name && each.ownBrokerUrls);
      return { ...toSeenService({ ageSeconds }, service), isEmbeddedBroker };
    }),
    ...agents.flatMap(({ active, standby = [], ageSeconds, process }) => [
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
 * A member's services reach their broker at an internal port. Only the member's gateway knows the address for
 * applications.
 */
function applicationAddressOf(
  { name, address }: BrokerFacts,
  gateways: readonly StatusReports["gateway"][],
): string | undefined {
  const owner = gateways.find(({ process, ownBrokerUrls }) => ownBrokerUrls && process.broker?.name === name);
  if (owner?.ownBrokerUrls) return formatUrlsWithHost(owner.ownBrokerUrls, owner.process.host) || undefined;
  const mayBeInternal = name.endsWith(PRIVATE_BROKER_SUFFIX) && address.startsWith("127.0.0.1:");
  return mayBeInternal ? undefined : address;
}

/**
 * Whether `next` is a restart of `old`. A restarted process has a new id, and its old status report is kept
 * for a while.
 */
function isSuccessor(next: SeenService, old: SeenService): boolean {
  const isLate = next.lastSeenAt - old.lastSeenAt > UNRESPONSIVE_AFTER_MS[old.service.kind];
  return (
    serviceKey(next.service) === serviceKey(old.service) &&
    (isLate || (next.service.startedAt ?? 0) > old.lastSeenAt + 1000)
  );
}

/**
 * Returns a key that identifies a service. That of a broker has no address, because its users may know it by
 * different addresses.
 */
function serviceKey({ kind, name, address }: ServiceOverview): string {
  return [kind, name, kind === "gateway" || kind === "fan-out" ? address : ""].join();
}

function formatCount(count: number, noun: string): string {
  return `${numberText(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/**
 * Joins URLs, and replaces wildcard addresses such as 0.0.0.0 with the host name, without which they say
 * nothing.
 */
function formatUrlsWithHost(urls: readonly string[], host: string): string {
  return urls.join(", ").replaceAll(/(?<=\/\/)(0\.0\.0\.0|\[::\])/g, () => host);
}
