import { randomChance, randomPick, seededPrng } from "@quorate/base";

const MACHINE_FAILURES = ["crash", "pause", "partition"] as const;
const OF_MEMBERS = ["silent-member"] as const;
const OF_SERVICES = [
  "silent-gateway",
  "silent-fanout",
  "silent-leader",
  "silent-home-member",
  "silent-agent",
] as const;
const BETWEEN_BROKERS = ["cut-routes"] as const;
const OPERATIONS = [
  "rolling-restart",
  "stop-all",
  "rotate-certificates",
  "rotate-passwords",
  "wiped-disk",
  "quorum-loss",
  "stale-survivor",
  "second-recovery",
  "restore",
  "rotate-nats-secrets",
] as const;
const BETWEEN_SITES = ["switch", "failover", "failback"] as const;

export const TOPOLOGIES = ["members", "services", "witness", "standby"] as const;
/** One process or machine crashes, freezes or is isolated. */
export const SINGLE_FAILURES = [...MACHINE_FAILURES, ...OF_MEMBERS, "silent-broker", ...OF_SERVICES] as const;
export const EVENTS = [
  "upgrade",
  ...SINGLE_FAILURES,
  ...BETWEEN_BROKERS,
  ...OPERATIONS,
  ...BETWEEN_SITES,
] as const;

export type Topology = (typeof TOPOLOGIES)[number];
export type EventName = (typeof EVENTS)[number];

/** The events that one cluster and one application go through. */
export interface Plan {
  readonly topology: Topology;
  readonly events: readonly EventName[];
  /** Chooses the machines that are hit. Without it, a fault hits the leader. */
  readonly seed?: number | undefined;
  /** Other tests run beside it. So single failures are judged like all other events, and only a call that takes seconds counts as slow. */
  readonly isMachineBusy?: boolean;
}

/** The part of a client that waited longest, and for how long. */
export interface Wait {
  readonly part: string;
  readonly waitedMs: number;
  /** It tells a part that lost calls from one that was only slow. */
  readonly failedCalls: number;
}

/** The result of one event in one topology. */
export interface Cell {
  readonly topology: Topology;
  readonly event: EventName;
  /** For a single failure, it counts from the fault. */
  readonly slowest: Wait;
  /** Only for a single failure: the longest wait while the process or machine returns. */
  readonly afterRepair?: Wait | undefined;
  /** The number of acknowledged writes that are gone. */
  readonly lost: number;
  /** Each begins with the name of the check that has failed, and a colon. */
  readonly findings: readonly string[];
}

export function eventsOf(topology: Topology): readonly EventName[] {
  const absent: readonly EventName[] = [
    ...(topology === "services" ? OF_MEMBERS : [...OF_SERVICES, ...BETWEEN_BROKERS]),
    ...(topology === "standby" ? [] : BETWEEN_SITES),
  ];
  return EVENTS.filter((event) => !absent.includes(event));
}

const EVENTS_OF_SEED = 5;

export function drawPlan(seed: number): Plan {
  const prng = seededPrng(seed);
  const topology = randomPick(prng, TOPOLOGIES);
  // Only a cluster that the last release has started can be upgraded.
  const later = eventsOf(topology).filter((event) => event !== "upgrade");
  const events = Array.from({ length: EVENTS_OF_SEED }, (_, at) =>
    at === 0 && randomChance(prng, 0.25) ? "upgrade" : randomPick(prng, later),
  );
  return { topology, events, seed };
}
