import { randomChance, randomPick, seededPrng } from "@quorate/base";

const EVERYWHERE = [
  "upgrade",
  "crash",
  "pause",
  "partition",
  "rolling-restart",
  "stop-all",
  "rotate-certificates",
  "rotate-passwords",
  "wiped-disk",
  "quorum-loss",
  "restore",
  "rotate-nats-secrets",
] as const;
const BETWEEN_SITES = ["switch", "failover", "failback"] as const;

export const TOPOLOGIES = ["members", "services", "witness", "standby"] as const;
export const EVENTS = [...EVERYWHERE, ...BETWEEN_SITES] as const;

export type Topology = (typeof TOPOLOGIES)[number];
export type EventName = (typeof EVENTS)[number];

/** The events that one cluster and one application go through. */
export interface Plan {
  readonly topology: Topology;
  readonly events: readonly EventName[];
  /** Chooses the machines that are hit. Without it, a fault hits the leader. */
  readonly seed?: number | undefined;
}

/** The result of one event in one topology. */
export interface Cell {
  readonly topology: Topology;
  readonly event: EventName;
  /** The longest time in which no instance of the application could write. */
  readonly downtimeMs: number;
  /** The part of the application that waited longest, and for how long. */
  readonly slowest: { readonly part: string; readonly waitedMs: number };
  /** The number of acknowledged writes that are gone. */
  readonly lost: number;
  /** Each begins with the name of the check that has failed, and a colon. */
  readonly findings: readonly string[];
}

export function eventsOf(topology: Topology): readonly EventName[] {
  return topology === "standby" ? EVENTS : EVERYWHERE;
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
