import { brokerConfig } from "@quorate/broker";
import { TestClusterError } from "./errors";
import type { SeparateServicesOptions, ServiceKind } from "./test-cluster";

export interface MemberSettings {
  readonly name: string;
  readonly cluster: string;
  readonly dataDir: string;
  /** Peer URLs of all members, by name. */
  readonly peerUrls: ReadonlyMap<string, string>;
  readonly listenClientUrl: string;
  /** The address of the member's broker, as the member reaches it. */
  readonly natsUrl: string;
  /** The URL at which etcd clients outside the cluster reach the member. */
  readonly advertisedClientUrl: string;
}

/**
 * The election timeout of a test cluster. A new leader takes over after 0.5 to 1 s. A shorter timeout would
 * cause spurious elections on busy machines.
 */
const ELECTION_TIMEOUT_MS = 500;
/** The election timeout of a single-member cluster, which need not wait for others. */
const SINGLE_MEMBER_ELECTION_TIMEOUT_MS = 100;
const HEARTBEATS_PER_ELECTION_TIMEOUT = 5;
const NO_BACKGROUND_WORK_FLAGS = { "ballast-bytes": 0, "corrupt-check-time": 0, "scrub-interval": 0 };
/** How long a service waits for its broker. A test may start a service while its broker is stopped. */
const BROKER_WAIT_MS = 3_600_000;

/** Returns the arguments of `quorate` for a member that starts fast and does no work in the background. */
export function memberArguments(settings: MemberSettings): string[] {
  const { name, cluster, dataDir, peerUrls } = settings;
  const electionTimeoutMs = electionTimeoutMsOf(settings);
  const flags = {
    name,
    "initial-cluster-token": cluster,
    "data-dir": dataDir,
    "listen-client-urls": settings.listenClientUrl,
    "advertise-client-urls": settings.advertisedClientUrl,
    "initial-advertise-peer-urls": peerUrls.get(name)!,
    "initial-cluster": [...peerUrls].map(([member, url]) => `${member}=${url}`).join(),
    "nats-url": settings.natsUrl,
    "election-timeout": electionTimeoutMs,
    "heartbeat-interval": electionTimeoutMs / HEARTBEATS_PER_ELECTION_TIMEOUT,
    ...NO_BACKGROUND_WORK_FLAGS,
  };
  return commandLine("member", flags);
}

export type QuorateService = Exclude<ServiceKind, "broker">;

/** Returns the separate services of a member, without its broker. */
export function servicesOf(member: string, { backupAgent }: SeparateServicesOptions): QuorateService[] {
  const standardServices = ["kv-gateway", "raft-node", "watch-fanout"] as const;
  return backupAgent === true && member === "n1"
    ? [...standardServices, "backup-agent"]
    : [...standardServices];
}

/**
 * Returns the arguments of `quorate` for a separate service. Each service serves its health endpoints at
 * `listenClientUrl`.
 */
export function serviceArguments(kind: QuorateService, settings: MemberSettings): string[] {
  const { name, cluster, listenClientUrl } = settings;
  const commonFlags = { name, cluster, "nats-url": settings.natsUrl, "broker-wait-ms": BROKER_WAIT_MS };
  const metricsFlags = { "listen-metrics-urls": listenClientUrl };
  const memberFlags = {
    "election-timeout": electionTimeoutMsOf(settings),
    "advertise-client-urls": settings.advertisedClientUrl,
  };
  const initialMembers = [...settings.peerUrls.keys()].join();
  const flagsByKind = {
    "raft-node": {
      ...metricsFlags,
      ...memberFlags,
      ...NO_BACKGROUND_WORK_FLAGS,
      "data-dir": settings.dataDir,
      "initial-cluster": initialMembers,
    },
    "kv-gateway": { ...memberFlags, "listen-client-urls": listenClientUrl, "home-member": name },
    "watch-fanout": metricsFlags,
    "backup-agent": metricsFlags,
  };
  return commandLine(kind, { ...commonFlags, ...flagsByKind[kind] });
}

function electionTimeoutMsOf({ peerUrls }: MemberSettings): number {
  return peerUrls.size === 1 ? SINGLE_MEMBER_ELECTION_TIMEOUT_MS : ELECTION_TIMEOUT_MS;
}

function commandLine(command: string, flags: Readonly<Record<string, string | number>>): string[] {
  return [command, ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)];
}

/**
 * Returns the configuration of a member's NATS broker, with no restrictions on subjects. So the services
 * under test can also use the broker to talk to each other. In contrast, the broker that a member starts by
 * itself accepts only requests to the cluster.
 */
export function openBrokerConfig(
  { name, cluster, peerUrls }: Pick<MemberSettings, "name" | "cluster" | "peerUrls">,
  listenUrl: string,
  peerUrl: string,
): string {
  const peers = [...peerUrls].flatMap(([member, url]) => (member === name ? [] : [url]));
  // The brokers don't advertise their addresses, because clients outside the containers could not reach those
  // addresses.
  return brokerConfig({ name, listenUrl, routes: { cluster, peerUrl, peers, hidesBrokers: true } });
}

/** Returns the names of `count` members. */
export function memberNames(count: number): string[] {
  return Array.from({ length: count }, (_, index) => `n${index + 1}`);
}

/**
 * The maximum number of members in a test cluster. More members don't make a cluster safer, and slow the test
 * machine down.
 */
const MEMBERS_MAX = 7;

/** @throws {TestClusterError} A cluster can't have this many members. */
export function checkMemberCount(count: number): void {
  if (Number.isInteger(count) && count >= 1 && count <= MEMBERS_MAX) return;
  throw new TestClusterError("usage", `A cluster has 1 to ${MEMBERS_MAX} members, not ${count}.`);
}

/** @throws {TestClusterError} The name can't be part of NATS subjects. */
export function checkClusterName(name: string): void {
  if (/^[A-Za-z0-9_-]{1,64}$/.test(name)) return;
  throw new TestClusterError(
    "usage",
    `A cluster's name has up to 64 letters, digits, _ and -, unlike ${JSON.stringify(name)}.`,
  );
}
