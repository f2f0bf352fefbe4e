import { randomChance, randomInteger, randomPick, type Prng } from "@quorate/base";
import {
  BOUNDARIES,
  type Fault,
  type FaultKind,
  type FaultOf,
  type Schedule,
  type ScheduleItem,
  type Victim,
} from "./schedule";
import { drawDamageScenario, drawWitnessFaults, type WITNESS_FAULTS } from "./draw-witness-faults";
import { OPERATOR_ACTIONS } from "./simulated-operator";
import { streamOf } from "./streams";
import { drawScenario } from "./scenarios";

export interface ScheduleOptions {
  /** All faults end at this time. */
  readonly endMs: number;
  /** True if disks may lose the end of a log although it was synced. */
  readonly losesLogs: boolean;
  readonly operated: boolean;
  readonly mixesBuilds: boolean;
  readonly compacts: boolean;
  readonly keepsLittle: boolean;
  readonly hasWitness?: boolean;
  readonly voters: number;
  /** The names of all clients and watch clients. */
  readonly callers: readonly string[];
}

/** Larger than any number of choices, and divisible by most of them. */
const PICK_MAX = 5039;

type Draw<K extends FaultKind> = (
  prng: Prng,
  options: ScheduleOptions,
) => Omit<FaultOf<K>, "kind"> & { forMs?: number };
type Drawn = Exclude<
  FaultKind,
  "join" | "order" | "roll" | "compact" | "returning-leader" | "upset" | (typeof WITNESS_FAULTS)[number]
>;

const pick = (prng: Prng): number => randomInteger(prng, 0, PICK_MAX);
const victim = (prng: Prng): Victim => (randomChance(prng, 0.3) ? "leader" : pick(prng));
const disk = (prng: Prng): "log" | "state" => randomPick(prng, ["log", "log", "state"]);

/** Draws the parameters of each fault. Without `forMs`, a fault lasts {@link lastMs}. */
const DRAWS: { readonly [K in Drawn]: Draw<K> } = {
  crash: (prng, { losesLogs }) => ({
    victim: victim(prng),
    powerLoss: randomChance(prng, 0.7),
    loses: randomPick(prng, [
      "nothing",
      "state",
      "anchor-slot",
      ...(losesLogs ? (["log", "log"] as const) : (["nothing"] as const)),
    ]),
    pick: randomInteger(prng, 1, 20),
  }),
  "crash-all": (prng) => ({ powerLoss: randomChance(prng, 0.7) }),
  "crash-at": (prng) => ({
    victim: victim(prng),
    boundary: randomPick(prng, BOUNDARIES),
    skip: randomPick(prng, [0, 1, 5, 30]),
    powerLoss: randomChance(prng, 0.7),
  }),
  "restart-storm": (prng) => ({ victim: victim(prng), everyMs: randomPick(prng, [20, 100, 400]) }),
  pause: (prng) => ({ victim: randomChance(prng, 0.3) ? "leader" : victim(prng) }),
  "foreign-cluster": (prng) => ({ pick: pick(prng) }),
  "crash-watching": (prng) => ({ pick: randomInteger(prng, 1, 15) }),
  "sync-error": (prng) => ({ victim: victim(prng), disk: disk(prng), reaches: randomChance(prng, 0.5) }),
  "disk-full": (prng) => ({ victim: victim(prng) }),
  "slow-sync": (prng) => ({
    victim: victim(prng),
    disk: disk(prng),
    forMs: randomInteger(prng, 0, randomPick(prng, [500, 3000, 30_000])),
  }),
  "clock-rate": (prng) => ({
    victim: victim(prng),
    percent: randomInteger(prng, 80, 120),
    forMs: randomInteger(prng, 1000, 12_000),
  }),
  "clock-stall": (prng) => ({ victim: victim(prng) }),
  isolate: (prng) => ({ victim: victim(prng) }),
  "isolate-watching": (prng) => ({ pick: pick(prng), from: pick(prng) }),
  halves: (prng) => ({ left: pick(prng) }),
  bridge: (prng) => ({ left: pick(prng), victim: victim(prng) }),
  ring: () => ({}),
  "one-way": (prng) => ({ victim: victim(prng), deaf: randomChance(prng, 0.5) }),
  clog: (prng) => ({
    victim: victim(prng),
    way: randomPick(prng, ["in", "out", "both"]),
    forMs: randomInteger(prng, 100, 5000),
  }),
  disconnect: (prng) => ({ pick: pick(prng) }),
  "slow-consumer": (prng) => ({ pick: pick(prng), forMs: randomInteger(prng, 1, 60) }),
  replay: (prng) => ({ from: randomInteger(prng, 0, 99), count: randomPick(prng, [5, 50, 300]), forMs: 0 }),
  "network-quality": (prng) => ({ ...networkQuality(prng), forMs: 0 }),
  "broker-crash": (prng) => ({ broker: pick(prng), reconnectMs: randomPick(prng, [10, 100, 1000]) }),
  "broker-pause": (prng) => ({ broker: pick(prng) }),
  "route-cut": (prng) => ({ broker: pick(prng) }),
};
/** Each kind must occur in every set of seeds that is large enough. */
export const DRAWN_FAULTS = Object.keys(DRAWS) as Drawn[];

/** Kinds with many variants, which are drawn more often. */
const OFTEN: readonly Drawn[] = ["crash", "crash", "crash-at"];

/** Draws all events of a seed: the kinds of faults, their times, targets and lengths, and the operators' actions. */
export function drawSchedule(seed: number, options: ScheduleOptions): Schedule {
  const { hasWitness = false, losesLogs, endMs } = options;
  const damage = hasWitness && losesLogs ? drawDamageScenario(streamOf(seed, "damage"), endMs) : undefined;
  const items: ScheduleItem[] = [
    ...(damage ?? drawScenario(seed, options) ?? drawFaults(streamOf(seed, "faults"), options)),
    ...drawOperations(streamOf(seed, "operations"), options),
    ...(hasWitness && damage === undefined ? drawWitnessFaults(streamOf(seed, "witness"), endMs) : []),
  ];
  items.push(...drawUpsets(streamOf(seed, "upsets"), items, options));
  return items.sort((left, right) => left.atMs - right.atMs);
}

function drawFaults(prng: Prng, options: ScheduleOptions): ScheduleItem[] {
  const { endMs } = options;
  const items: ScheduleItem[] = [];
  if (randomChance(prng, 0.7))
    items.push({ atMs: 0, forMs: 0, kind: "network-quality", ...networkQuality(prng) });
  // Swarm testing: each seed has its own subset of faults, because some faults hide the effects of others.
  const share = randomPick(prng, [0.1, 0.3, 0.6]);
  const kinds = DRAWN_FAULTS.filter((kind) => randomChance(prng, OFTEN.includes(kind) ? 0.6 : share));
  const weighted = [...kinds, ...OFTEN.filter((kind) => kinds.includes(kind))];
  const quietMsMax = randomPick(prng, [500, 2000]) * paceOf(options);
  // The number of faults that may overlap.
  const lanes = kinds.length === 0 ? 0 : randomPick(prng, [1, 1, 2, 3]);
  for (let lane = 0; lane < lanes; lane += 1) {
    for (let atMs = randomInteger(prng, 0, quietMsMax); atMs < endMs;) {
      const item = drawFault(prng, randomPick(prng, weighted), atMs, options);
      items.push(item);
      atMs += Math.min(item.forMs, 3500) + randomInteger(prng, 0, quietMsMax);
    }
  }
  return items;
}

function drawFault(prng: Prng, kind: Drawn, atMs: number, options: ScheduleOptions): ScheduleItem {
  const { forMs = lastMs(prng), ...rest } = (DRAWS[kind] as Draw<FaultKind>)(prng, options);
  const fault = { kind, ...rest } as Fault;
  return { atMs, forMs: Math.min(forMs, options.endMs - atMs), ...fault };
}

function drawOperations(prng: Prng, options: ScheduleOptions): ScheduleItem[] {
  const { endMs, operated, mixesBuilds, compacts, callers } = options;
  const items: ScheduleItem[] = callers.map((caller) => ({ atMs: 0, forMs: 0, kind: "join", caller }));
  const often = (minMs: number, maxMs: number, fault: () => Fault): void => {
    for (
      let atMs = randomInteger(prng, minMs, maxMs);
      atMs < endMs;
      atMs += randomInteger(prng, minMs, maxMs)
    )
      items.push({ atMs, forMs: 0, ...fault() });
  };
  if (operated)
    often(100, 1500, () => ({ kind: "order", action: randomPick(prng, OPERATOR_ACTIONS), pick: pick(prng) }));
  if (mixesBuilds) often(300, 2500 * paceOf(options), () => ({ kind: "roll", pick: pick(prng) }));
  // Sometimes compacts at a revision close to the current one, so that slow watchers fall behind it.
  if (compacts) often(100, 2000, () => ({ kind: "compact", behind: randomInteger(prng, 0, 20) }));
  return items;
}

/** In most seeds with an operator, a member gets into a rare state shortly before some changes of the voters. */
function drawUpsets(prng: Prng, items: Schedule, { endMs, losesLogs }: ScheduleOptions): ScheduleItem[] {
  const chance = randomPick(prng, [0, 0.5, 1]);
  return items.flatMap((item): ScheduleItem[] => {
    if (item.kind !== "order" || item.action === "add" || item.action === "move-leader") return [];
    if (!randomChance(prng, chance)) return [];
    const state = randomPick(prng, ["held", "held", "state-lost", losesLogs ? "log-lost" : "held"] as const);
    // A repair is over at once.
    const atMs = Math.max(1, item.atMs - (state === "log-lost" ? 1 : randomInteger(prng, 10, 250)));
    const skip = state === "held" && item.action === "replace" ? 1 : 0;
    const forMs = Math.min(randomInteger(prng, 1000, 3500), endMs - atMs);
    return [{ atMs, forMs, kind: "upset", victim: pick(prng), state, skip, pick: pick(prng) }];
  });
}

/** A witness needs some quiet seconds for the test of its store, and for each renewal. So its seeds have longer pauses. */
function paceOf({ hasWitness }: ScheduleOptions): number {
  return hasWitness === true ? 4 : 1;
}

function lastMs(prng: Prng): number {
  return randomInteger(prng, 100, 3500);
}

function networkQuality(prng: Prng): Omit<FaultOf<"network-quality">, "kind"> {
  return {
    delayMs: randomPick(prng, [1, 10, 100]),
    lossChance: randomPick(prng, [0, 0.01, 0.1, 0.3]),
    duplicateChance: randomPick(prng, [0, 0.05, 0.3]),
    reorderChance: randomPick(prng, [0, 0.05, 0.3]),
    reorderMs: randomPick(prng, [20, 500, 8000]),
    outliveChance: randomPick(prng, [0, 0.5, 1]),
    interestLagMs: randomPick(prng, [0, 0, 20, 300]),
  };
}
