import {
  KEPT_SECONDS,
  mergeActivity,
  numberText,
  watcherCountOf,
  type Activity,
  type BrokerFacts,
  type MemberOverview,
  type NoteContents,
  type ProcessFacts,
  type ServiceOverview,
} from "@quorate/inspection";
import { PRIVATE_BROKER_SUFFIX } from "@quorate/protocol";
import type { AgedNote } from "@quorate/wire";
import { contentsOf } from "./note-contents";
import { isSameProcess, SeparateServices, type Presence } from "./separate-services";

/** In the order of the list. An idle gateway reports every ten seconds, and so does its broker through it. */
const SILENT_AFTER_MS: Readonly<Record<ServiceOverview["kind"], number>> = {
  gateway: 13_000,
  "fan-out": 5000,
  broker: 13_000,
  "backup agent": 5000,
};
/** A service that doesn't report its presence may have been stopped on purpose, so it leaves the list in the end. */
const FORGET_MS = 10 * 60_000;
const REMEMBERED_MAX = 256;
const ENDED_REPORTS_MAX = 16;
/** A member may have been up and down again between two overviews that are further apart. */
const GAP_MS = 60_000;

interface Heard {
  readonly service: ServiceOverview;
  readonly at: number;
  readonly process?: ProcessFacts | undefined;
  /** Set for a broker that runs only while the member of its name does. */
  readonly isOfMember?: boolean;
}

/** Remembers the members and services of earlier overviews. So one that fails stays in the list, with the time when it was last seen. */
export class LastSeenServices {
  #services = new Map<string, Heard>();
  #silentSince = new Map<string, number>();
  #reports = new Map<string, { readonly activity: Activity; readonly at: number }>();
  #lastAt = -Infinity;

  /** Adds `silentSince` to each silent member for which the leader has told no time. */
  members(members: readonly MemberOverview[], time: number): MemberOverview[] {
    const before = time - this.#lastAt <= GAP_MS ? this.#silentSince : undefined;
    const silent = members.filter(({ state }) => state === undefined);
    this.#silentSince = new Map(silent.map(({ id }) => [id, before?.get(id) ?? time]));
    this.#lastAt = time;
    return members.map((member) => ({
      ...member,
      silentSince: member.silentSince ?? this.#silentSince.get(member.id),
    }));
  }

  /** Adds up the activity of the gateways, also of those that have ended. Else a failure would erase the charts that explain it. */
  activity(notes: readonly AgedNote[], time: number): Activity {
    const current = contentsOf("gateway", notes);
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
      .filter(([id, { at }]) => !reports.has(id) && time - at <= 1000 * KEPT_SECONDS)
      .slice(0, ENDED_REPORTS_MAX);
    this.#reports = new Map([...reports, ...ended]);
    const aged = ended.map(([, { activity, at }]) => ({
      activity,
      ageSeconds: Math.floor(time / 1000) - Math.floor(at / 1000),
    }));
    return mergeActivity([...current, ...aged]);
  }

  /** Returns the services that the notes tell of, and those that have lately fallen silent. */
  services(notes: readonly AgedNote[], members: readonly MemberOverview[], time: number): ServiceOverview[] {
    const separate = new SeparateServices(notes);
    const noted = heardIn(separate.currentNotes, separate.running, time);
    const lacksPresence = (each: Heard): boolean =>
      !separate.all.some((presence) => describes(presence, each));
    const latest = noted.filter((each) => !noted.some((other) => isSuccessor(other, each)));
    const heard = latest.filter(lacksPresence);
    // A member keeps the notes of its own services, so they end together.
    const down = new Set(members.filter(({ state }) => state === undefined).map(({ name }) => name));
    const current = new Set(latest.map(({ service }) => nameOf(service)));
    const missing = [...this.#services.values()]
      .filter(lacksPresence)
      .filter(({ service, at }) => time - at < FORGET_MS && !current.has(nameOf(service)));
    const all = [...heard, ...missing.slice(0, REMEMBERED_MAX)];
    this.#services = new Map(all.map((each) => [nameOf(each.service), each]));
    const kinds = Object.keys(SILENT_AFTER_MS);
    const others = all.map((each) => {
      const { service, at } = each;
      // Only an idle gateway leaves its note unchanged for seconds.
      const hasStopped = missing.includes(each) || (service.kind !== "gateway" && time - at > 1000);
      const isSilent = time - at > SILENT_AFTER_MS[service.kind] || (down.has(service.name) && hasStopped);
      // Only the services that use a broker tell of it. So nothing shows whether a broker without them is down.
      if (isSilent && service.kind === "broker" && !(each.isOfMember && down.has(service.name)))
        return { ...service, work: "used by no service" };
      return isSilent ? { ...service, work: "", silentSince: at } : service;
    });
    const running = separate.running.map((presence) => ({
      ...rowOf(presence),
      work: noted.find((each) => describes(presence, each))?.service.work ?? "",
    }));
    const dead = separate.dead.map((presence) => ({
      ...rowOf(presence),
      silentSince: time - presence.ageMs,
    }));
    return [...others, ...running, ...dead].sort(
      (a, b) => kinds.indexOf(a.kind) - kinds.indexOf(b.kind) || a.name.localeCompare(b.name),
    );
  }
}

/** Returns a broker's name for people. The broker of a member has the member's name, with an ending. */
export function shownBrokerName(name: string): string {
  return name.replace(/-private$/, "");
}

function rowOf({
  kind,
  name,
  clientUrls = [],
  process: { host, version, startedAt },
}: Presence): ServiceOverview {
  return {
    kind,
    name,
    address: onHost(clientUrls, host) || host,
    version,
    startedAt,
    work: "",
    isSeparate: true,
  };
}

/** The active agent tells only the names of the others, not their processes. */
function describes(presence: Presence, { service, process }: Heard): boolean {
  return (
    presence.kind === service.kind &&
    presence.name === service.name &&
    (process === undefined || isSameProcess(presence.process, process))
  );
}

function heardIn(notes: readonly AgedNote[], running: readonly Presence[], time: number): Heard[] {
  const gateways = contentsOf("gateway", notes);
  const fanouts = contentsOf("fanout", notes);
  const agents = contentsOf("backups", notes).slice(0, 1);
  const nodes = notes.flatMap((note) => contentsOf("machine", [note]));
  const heard = (
    { ageSeconds, process }: { readonly ageSeconds: number; readonly process?: ProcessFacts | undefined },
    service: ServiceOverview,
  ): Heard => ({
    service: { address: process?.host, version: process?.version, startedAt: process?.startedAt, ...service },
    at: time - 1000 * ageSeconds,
    process,
  });
  const others = [...gateways, ...fanouts, ...agents].filter(
    ({ process }) => !running.some((each) => isSameProcess(each.process, process)),
  );
  const connected = [...nodes, ...running, ...others]
    .flatMap(({ process, ageSeconds }) => (process.broker ? [{ ...process.broker, ageSeconds }] : []))
    .sort((a, b) => a.ageSeconds - b.ageSeconds);
  return [
    ...gateways.map((note) =>
      heard(note, {
        kind: "gateway",
        name: note.name,
        ...(note.clientUrls.length && { address: onHost(note.clientUrls, note.process.host) }),
        work: counted(note.watchers, "gRPC or HTTP watcher"),
      }),
    ),
    ...fanouts.map((note) =>
      heard(note, {
        kind: "fan-out",
        name: note.name,
        work: `${counted(note.streams, "stream")}, ${counted(watcherCountOf(note.natsWatchers), "NATS watcher")}`,
      }),
    ),
    ...[...Map.groupBy(connected, ({ name }) => name).values()].map((same) => {
      const { name, version, ageSeconds } = same[0]!;
      const address = applicationAddressOf(same[0]!, gateways);
      const users = same.filter((each) => 1000 * each.ageSeconds <= SILENT_AFTER_MS.broker).length;
      const work = `used by ${counted(users, "service")}`;
      const service = {
        kind: "broker",
        name: shownBrokerName(name),
        address,
        version,
        work,
      } as const;
      const isOfMember =
        name !== service.name || gateways.some((each) => each.name === name && each.ownBrokerUrls);
      return { ...heard({ ageSeconds }, service), isOfMember };
    }),
    ...agents.flatMap(({ active, standby = [], ageSeconds, process }) => [
      ...(active
        ? [
            heard(
              { ageSeconds, process },
              { kind: "backup agent", name: active.name, work: "makes the backups" },
            ),
          ]
        : []),
      ...standby.map(({ name, startedAt }) =>
        heard({ ageSeconds }, { kind: "backup agent", name, startedAt, work: "stands by" }),
      ),
    ]),
  ];
}

/** A member's services reach their broker at an internal port. Only the member's gateway knows the address for applications. */
function applicationAddressOf(
  { name, address }: BrokerFacts,
  gateways: readonly NoteContents["gateway"][],
): string | undefined {
  const owner = gateways.find(({ process, ownBrokerUrls }) => ownBrokerUrls && process.broker?.name === name);
  if (owner?.ownBrokerUrls) return onHost(owner.ownBrokerUrls, owner.process.host) || undefined;
  const mayBeInternal = name.endsWith(PRIVATE_BROKER_SUFFIX) && address.startsWith("127.0.0.1:");
  return mayBeInternal ? undefined : address;
}

/** A process that has started again has a new id, and its old note is kept for a while. */
function isSuccessor(next: Heard, old: Heard): boolean {
  const isLate = next.at - old.at > SILENT_AFTER_MS[old.service.kind];
  return (
    nameOf(next.service) === nameOf(old.service) && (isLate || (next.service.startedAt ?? 0) > old.at + 1000)
  );
}

/** The processes of a broker may know it by different addresses. */
function nameOf({ kind, name, address }: ServiceOverview): string {
  return [kind, name, kind === "gateway" || kind === "fan-out" ? address : ""].join();
}

function counted(count: number, thing: string): string {
  return `${numberText(count)} ${thing}${count === 1 ? "" : "s"}`;
}

/** An address that stands for all of a host says nothing without the host. */
function onHost(urls: readonly string[], host: string): string {
  return urls.join(", ").replaceAll(/(?<=\/\/)(0\.0\.0\.0|\[::\])/g, () => host);
}
