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
import {
  generateDataLossScenario,
  generateWitnessFaults,
  type WITNESS_FAULTS,
} from "./generate-witness-faults";
import { OPERATOR_ACTIONS } from "./simulated-operator";
import { randomStream } from "./streams";
import { generateScenario } from "./scenarios";

export interface ScheduleOptions {
  /** All faults end at this time. */
  readonly endMs: number;
  /** True if disks may lose the end of a log although it was synced. */
  readonly losesLogs: boolean;
  /** True if an operator changes the membership. */
  readonly hasOperator: boolean;
  readonly mixesBuilds: boolean;
  readonly compacts: boolean;
  readonly hasShortLogs: boolean;
  readonly hasWitness?: boolean;
  readonly voters: number;
  /** The names of all clients and watch clients. */
  readonly callers: readonly string[];
}

/**
 * The upper bound of a `pick`, a random number that a fault reduces modulo its number of choices. The range
 * is larger than any number of choices, and divisible by most of them.
 */
const PICK_MAX = 5039;

type FaultGenerator<K extends FaultKind> = (
  prng: Prng,
  options: ScheduleOptions,
) => Omit<FaultOf<K>, "kind"> & { forMs?: number };
type RandomFaultKind = Exclude<
  FaultKind,
  "join" | "order" | "roll" | "compact" | "returning-leader" | "upset" | (typeof WITNESS_FAULTS)[number]
>;

const randomChoice = (prng: Prng): number => randomInteger(prng, 0, PICK_MAX);
const randomVictim = (prng: Prng): Victim => (randomChance(prng, 0.3) ? "leader" : randomChoice(prng));
const randomDisk = (prng: Prng): "log" | "state" => randomPick(prng, ["log", "log", "state"]);

/**
 * Generates the random parameters of each kind of fault. Without `forMs`, a fault lasts
 * {@link randomDurationMs}.
 */
const FAULT_GENERATORS: { readonly [K in RandomFaultKind]: FaultGenerator<K> } = {
  crash: (prng, { losesLogs }) => ({
    victim: randomVictim(prng),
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
    victim: randomVictim(prng),
    boundary: randomPick(prng, BOUNDARIES),
    skip: randomPick(prng, [0, 1, 5, 30]),
    powerLoss: randomChance(prng, 0.7),
  }),
  "restart-storm": (prng) => ({ victim: randomVictim(prng), everyMs: randomPick(prng, [20, 100, 400]) }),
  pause: (prng) => ({ victim: randomChance(prng, 0.3) ? "leader" : randomVictim(prng) }),
  "foreign-cluster": (prng) => ({ pick: randomChoice(prng) }),
  "crash-watching": (prng) => ({ pick: randomInteger(prng, 1, 15) }),
  "sync-error": (prng) => ({
    victim: randomVictim(prng),
    disk: randomDisk(prng),
    reaches: randomChance(prng, 0.5),
  }),
  "disk-full": (prng) => ({ victim: randomVictim(prng) }),
  "slow-sync": (prng) => ({
    victim: randomVictim(prng),
    disk: randomDisk(prng),
    forMs: randomInteger(prng, 0, randomPick(prng, [500, 3000, 30_000])),
  }),
  "clock-rate": (prng) => ({
    victim: randomVictim(prng),
    percent: randomInteger(prng, 80, 120),
    forMs: randomInteger(prng, 1000, 12_000),
  }),
  "clock-stall": (prng) => ({ victim: randomVictim(prng) }),
  isolate: (prng) => ({ victim: randomVictim(prng) }),
  "isolate-watching": (prng) => ({ pick: randomChoice(prng), from: randomChoice(prng) }),
  halves: (prng) => ({ left: randomChoice(prng) }),
  bridge: (prng) => ({ left: randomChoice(prng), victim: randomVictim(prng) }),
  ring: () => ({}),
  "one-way": (prng) => ({ victim: randomVictim(prng), deaf: randomChance(prng, 0.5) }),
  clog: (prng) => ({
    victim: randomVictim(prng),
    way: randomPick(prng, ["in", "out", "both"]),
    forMs: randomInteger(prng, 100, 5000),
  }),
  disconnect: (prng) => ({ pick: randomChoice(prng) }),
  "slow-consumer": (prng) => ({ pick: randomChoice(prng), forMs: randomInteger(prng, 1, 60) }),
  replay: (prng) => ({ from: randomInteger(prng, 0, 99), count: randomPick(prng, [5, 50, 300]), forMs: 0 }),
  "network-quality": (prng) => ({ ...randomNetworkQuality(prng), forMs: 0 }),
  "broker-crash": (prng) => ({ broker: randomChoice(prng), reconnectMs: randomPick(prng, [10, 100, 1000]) }),
  "broker-pause": (prng) => ({ broker: randomChoice(prng) }),
  "route-cut": (prng) => ({ broker: randomChoice(prng) }),
};
/**
 * The kinds of faults that are generated at random. Each must occur in every set of seeds that is large
 * enough.
 */
export const RANDOM_FAULT_KINDS = Object.keys(FAULT_GENERATORS) as RandomFaultKind[];

/** Kinds with many variants, which are picked more often. */
const FREQUENT_FAULT_KINDS: readonly RandomFaultKind[] = ["crash", "crash", "crash-at"];

/**
 * Generates all events of a seed: the kinds of faults, their times, targets and lengths, and the operators'
 * actions.
 */
export function generateSchedule(seed: number, options: ScheduleOptions): Schedule {
  const { hasWitness = false, losesLogs, endMs } = options;
  const dataLossScenario =
    hasWitness && losesLogs ? generateDataLossScenario(randomStream(seed, "damage"), endMs) : undefined;
  const items: ScheduleItem[] = [
    ...(dataLossScenario ??
      generateScenario(seed, options) ??
      generateFaults(randomStream(seed, "faults"), options)),
    ...generateOperations(randomStream(seed, "operations"), options),
    ...(hasWitness && dataLossScenario === undefined
      ? generateWitnessFaults(randomStream(seed, "witness"), endMs)
      : []),
  ];
  items.push(...generateUpsets(randomStream(seed, "upsets"), items, options));
  return items.sort((left, right) => left.atMs - right.atMs);
}

function generateFaults(prng: Prng, options: ScheduleOptions): ScheduleItem[] {
  const { endMs } = options;
  const items: ScheduleItem[] = [];
  if (randomChance(prng, 0.7))
    items.push({ atMs: 0, forMs: 0, kind: "network-quality", ...randomNetworkQuality(prng) });
  // Swarm testing: each seed has its own subset of faults, because some faults hide the effects of others.
  const kindChance = randomPick(prng, [0.1, 0.3, 0.6]);
  const kinds = RANDOM_FAULT_KINDS.filter((kind) =>
    randomChance(prng, FREQUENT_FAULT_KINDS.includes(kind) ? 0.6 : kindChance),
  );
  const weighted = [...kinds, ...FREQUENT_FAULT_KINDS.filter((kind) => kinds.includes(kind))];
  const quietMsMax = randomPick(prng, [500, 2000]) * pauseFactor(options);
  // The number of faults that may overlap.
  const trackCount = kinds.length === 0 ? 0 : randomPick(prng, [1, 1, 2, 3]);
  for (let track = 0; track < trackCount; track += 1) {
    for (let atMs = randomInteger(prng, 0, quietMsMax); atMs < endMs;) {
      const item = generateFault(prng, randomPick(prng, weighted), atMs, options);
      items.push(item);
      atMs += Math.min(item.forMs, 3500) + randomInteger(prng, 0, quietMsMax);
    }
  }
  return items;
}

function generateFault(
  prng: Prng,
  kind: RandomFaultKind,
  atMs: number,
  options: ScheduleOptions,
): ScheduleItem {
  const { forMs = randomDurationMs(prng), ...parameters } = (
    FAULT_GENERATORS[kind] as FaultGenerator<FaultKind>
  )(prng, options);
  const fault = { kind, ...parameters } as Fault;
  return { atMs, forMs: Math.min(forMs, options.endMs - atMs), ...fault };
}

function generateOperations(prng: Prng, options: ScheduleOptions): ScheduleItem[] {
  const { endMs, hasOperator: operated, mixesBuilds, compacts, callers } = options;
  const items: ScheduleItem[] = callers.map((caller) => ({ atMs: 0, forMs: 0, kind: "join", caller }));
  const addRepeatedly = (minMs: number, maxMs: number, fault: () => Fault): void => {
    for (
      let atMs = randomInteger(prng, minMs, maxMs);
      atMs < endMs;
      atMs += randomInteger(prng, minMs, maxMs)
    )
      items.push({ atMs, forMs: 0, ...fault() });
  };
  if (operated)
    addRepeatedly(100, 1500, () => ({
      kind: "order",
      action: randomPick(prng, OPERATOR_ACTIONS),
      pick: randomChoice(prng),
    }));
  if (mixesBuilds)
    addRepeatedly(300, 2500 * pauseFactor(options), () => ({ kind: "roll", pick: randomChoice(prng) }));
  // Sometimes compacts at a revision close to the current one, so that slow watchers fall behind it.
  if (compacts) addRepeatedly(100, 2000, () => ({ kind: "compact", behind: randomInteger(prng, 0, 20) }));
  return items;
}

/**
 * In most seeds with an operator, a member gets into a rare state shortly before some changes of the voters.
 */
function generateUpsets(prng: Prng, items: Schedule, { endMs, losesLogs }: ScheduleOptions): ScheduleItem[] {
  const chance = randomPick(prng, [0, 0.5, 1]);
  return items.flatMap((item): ScheduleItem[] => {
    if (item.kind !== "order" || item.action === "add" || item.action === "move-leader") return [];
    if (!randomChance(prng, chance)) return [];
    const state = randomPick(prng, ["held", "held", "state-lost", losesLogs ? "log-lost" : "held"] as const);
    // A repair is over at once.
    const atMs = Math.max(1, item.atMs - (state === "log-lost" ? 1 : randomInteger(prng, 10, 250)));
    const skip = state === "held" && item.action === "replace" ? 1 : 0;
    const forMs = Math.min(randomInteger(prng, 1000, 3500), endMs - atMs);
    return [
      { atMs, forMs, kind: "upset", victim: randomChoice(prng), state, skip, pick: randomChoice(prng) },
    ];
  });
}

/**
 * Returns the factor by which pauses are stretched. A witness needs some quiet seconds for the test of its
 * store and for each renewal, so its seeds have longer pauses.
 */
function pauseFactor({ hasWitness }: ScheduleOptions): number {
  return hasWitness === true ? 4 : 1;
}

function randomDurationMs(prng: Prng): number {
  return randomInteger(prng, 100, 3500);
}

function randomNetworkQuality(prng: Prng): Omit<FaultOf<"network-quality">, "kind"> {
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
