import { randomChance, randomPick, seededPrng } from "@quorate/base";

const MACHINE_FAILURES = ["crash", "pause", "partition"] as const;
const MEMBER_FAILURES = ["silent-member"] as const;
const SERVICE_FAILURES = [
  "silent-gateway",
  "silent-fanout",
  "silent-leader",
  "silent-home-member",
  "silent-agent",
] as const;
const ROUTE_FAILURES = ["cut-routes"] as const;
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
const SITE_EVENTS = ["switch", "failover", "failback"] as const;

export const TOPOLOGIES = ["members", "services", "witness", "standby"] as const;
/** The events in which one process or machine crashes, freezes or is isolated. */
export const SINGLE_FAILURES = [
  ...MACHINE_FAILURES,
  ...MEMBER_FAILURES,
  "silent-broker",
  ...SERVICE_FAILURES,
] as const;
export const EVENTS = [
  "upgrade",
  ...SINGLE_FAILURES,
  ...ROUTE_FAILURES,
  ...OPERATIONS,
  ...SITE_EVENTS,
] as const;

export type Topology = (typeof TOPOLOGIES)[number];
export type EventName = (typeof EVENTS)[number];

/** The events that one cluster and one application go through. */
export interface Plan {
  readonly topology: Topology;
  readonly events: readonly EventName[];
  /** The seed that chooses the machines to hit. Without it, a fault hits the leader. */
  readonly seed?: number | undefined;
  /**
   * True if other tests run at the same time. Single failures are then judged like all other events, and only
   * a call that takes seconds counts as slow.
   */
  readonly isMachineBusy?: boolean;
}

/** The part of a client that waited longest, and for how long. */
export interface Wait {
  readonly part: string;
  readonly waitedMs: number;
  /** The number of failed calls. It distinguishes a part that lost calls from one that was only slow. */
  readonly failedCalls: number;
}

/** The result of one event in one topology: a cell of the drill's table. */
export interface Cell {
  readonly topology: Topology;
  readonly event: EventName;
  /** The longest wait of any client. For a single failure, it counts from the fault. */
  readonly slowest: Wait;
  /** Only for a single failure: the longest wait while the process or machine returns. */
  readonly afterRepair?: Wait | undefined;
  /** The number of acknowledged writes that are gone. */
  readonly lost: number;
  /** The failed checks. Each text begins with the check's name and a colon. */
  readonly findings: readonly string[];
}

export function eventsOf(topology: Topology): readonly EventName[] {
  const absent: readonly EventName[] = [
    ...(topology === "services" ? MEMBER_FAILURES : [...SERVICE_FAILURES, ...ROUTE_FAILURES]),
    ...(topology === "standby" ? [] : SITE_EVENTS),
  ];
  return EVENTS.filter((event) => !absent.includes(event));
}

const EVENTS_PER_SEED = 5;

export function randomPlan(seed: number): Plan {
  const prng = seededPrng(seed);
  const topology = randomPick(prng, TOPOLOGIES);
  // Only a cluster that the last release has started can be upgraded.
  const repeatableEvents = eventsOf(topology).filter((event) => event !== "upgrade");
  const events = Array.from({ length: EVENTS_PER_SEED }, (_, index) =>
    index === 0 && randomChance(prng, 0.25) ? "upgrade" : randomPick(prng, repeatableEvents),
  );
  return { topology, events, seed };
}
