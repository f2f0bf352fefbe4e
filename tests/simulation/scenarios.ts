import { randomChance, randomInteger, randomPick, type Prng } from "@quorate/base";
import type { Boundary, Fault, ScheduleItem } from "./schedule";
import { randomStream } from "./streams";

export interface ScenarioOptions {
  readonly endMs: number;
  readonly losesLogs: boolean;
  readonly hasOperator: boolean;
  /** True if a member needs a snapshot after a short outage. */
  readonly hasShortLogs: boolean;
  readonly voters: number;
}

/** A sequence of faults that leads to one rare state, repeated several times. */
interface Scenario {
  /** True if such a cluster can reach the state. */
  readonly isApplicable: (options: ScenarioOptions) => boolean;
  /** Generates one attempt, starting at time 0. */
  readonly generate: (prng: Prng, options: ScenarioOptions) => readonly ScheduleItem[];
  /** The duration of one attempt. */
  readonly durationMs: number;
}

const SCENARIO_CHANCE = 0.25;
/** The time until there is a first leader with some data. */
const BEGIN_MS = 2000;

/** Starts a fault at `atMs` that lasts `forMs`. */
function faultAt(atMs: number, forMs: number, fault: Fault): ScheduleItem {
  return { atMs, forMs, ...fault };
}

/** The time until a new member has caught up. */
const CATCH_UP_MS = 700;

/** The faults that may hit the replacement of a member. */
const DURING_REPLACEMENT: readonly ((prng: Prng) => readonly ScheduleItem[])[] = [
  () => [
    faultAt(CATCH_UP_MS, 1400, {
      kind: "crash-at",
      victim: "leader",
      boundary: "joint",
      skip: 0,
      powerLoss: false,
    }),
  ],
  (prng) => [
    faultAt(CATCH_UP_MS + randomInteger(prng, 0, 50), randomInteger(prng, 50, 500), {
      kind: "slow-sync",
      victim: "leader",
      disk: "log",
    }),
  ],
  // The other members have applied the joint configuration, but the leader hasn't.
  (prng) => [
    faultAt(CATCH_UP_MS, 400, { kind: "slow-sync", victim: "leader", disk: "state" }),
    faultAt(CATCH_UP_MS + randomInteger(prng, 50, 400), 900, {
      kind: "crash",
      victim: "leader",
      powerLoss: false,
      loses: "nothing",
      pick: 0,
    }),
  ],
];

const SCENARIOS: readonly Scenario[] = [
  // A disk loses entries that its member has acknowledged but not applied. The member restarts once more
  // before it gets them back.
  {
    isApplicable: ({ losesLogs, voters }) => losesLogs && voters > 2,
    durationMs: 3000,
    generate: (prng, { voters }) => {
      const victim = randomInteger(prng, 0, voters - 1);
      const crash = { kind: "crash", victim, powerLoss: true } as const;
      return [
        faultAt(0, 1000, { kind: "slow-sync", victim, disk: "state" }),
        faultAt(randomInteger(prng, 100, 900), 200, {
          ...crash,
          loses: "log",
          pick: randomInteger(prng, 1, 20),
        }),
        faultAt(950, 1200, { kind: "isolate", victim }),
        faultAt(1500, 200, { ...crash, loses: "nothing", pick: 1 }),
      ];
    },
  },
  // A member that was down for long ends while a snapshot is replacing its state.
  {
    isApplicable: ({ hasShortLogs: keepsLittle, voters }) => keepsLittle && voters > 2,
    durationMs: 3000,
    generate: (prng, { voters }) => {
      const victim = randomInteger(prng, 0, voters - 1);
      const boundary = randomPick<Boundary>(prng, ["snapshot-staged", "snapshot-decided"]);
      return [
        faultAt(0, 1500, { kind: "isolate", victim }),
        faultAt(1400, 1500, {
          kind: "crash-at",
          victim,
          boundary,
          skip: 0,
          powerLoss: randomChance(prng, 0.5),
        }),
      ];
    },
  },
  // A new member replaces another one while disks are slow, or while the leader ends.
  {
    isApplicable: ({ hasOperator: operated }) => operated,
    durationMs: 2200,
    generate: (prng) => [
      faultAt(0, 0, { kind: "order", action: "add", pick: 0 }),
      faultAt(CATCH_UP_MS, 0, { kind: "order", action: "replace", pick: randomInteger(prng, 0, 99) }),
      ...randomPick(prng, DURING_REPLACEMENT)(prng),
    ],
  },
  // A leader is isolated. When the next leader replaces its last entries, they are still being written to its
  // disk.
  {
    isApplicable: ({ voters }) => voters > 2,
    durationMs: 3300,
    generate: (prng) => [
      faultAt(0, 2500, { kind: "one-way", victim: "leader", deaf: false }),
      faultAt(randomInteger(prng, 0, 300), 2500, { kind: "slow-sync", victim: "leader", disk: "log" }),
    ],
  },
  // Some members miss a few entries. Another one loses at least as many, and those that hold them are down.
  {
    isApplicable: ({ losesLogs, voters }) => losesLogs && voters > 2,
    durationMs: 3300,
    generate: (prng, { voters }) => {
      const loser = randomInteger(prng, 0, voters - 1);
      const others = Array.from({ length: voters - 1 }, (_, nth) => (loser + nth + 1) % voters);
      const missMs = randomInteger(prng, 20, 150);
      return [
        ...others.slice(0, voters >> 1).map((victim) => faultAt(0, missMs, { kind: "isolate", victim })),
        ...others.slice(voters >> 1).map((victim) => faultAt(missMs, 2500, { kind: "isolate", victim })),
        faultAt(missMs, 50, { kind: "crash", victim: loser, powerLoss: true, loses: "log", pick: 20 }),
      ];
    },
  },
  // The former leader leads again. It has new entries at indexes where it lost old ones, and gets requests
  // from its former term.
  {
    isApplicable: ({ voters }) => voters > 2,
    durationMs: 4900,
    generate: (prng) => [faultAt(0, 4800, { kind: "returning-leader", holdsUp: randomChance(prng, 0.5) })],
  },
];

/**
 * Generates the events of a seed that has a scenario instead of random faults. Returns `undefined` for most
 * seeds.
 */
export function generateScenario(seed: number, options: ScenarioOptions): ScheduleItem[] | undefined {
  const prng = randomStream(seed, "theme");
  if (!randomChance(prng, SCENARIO_CHANCE)) return undefined;
  const suitable = SCENARIOS.filter(({ isApplicable: suits }) => suits(options));
  if (suitable.length === 0) return undefined;
  const { generate, durationMs: lastsMs } = randomPick(prng, suitable);
  const items: ScheduleItem[] = [];
  for (let beginMs = BEGIN_MS; beginMs + lastsMs <= options.endMs; beginMs += lastsMs)
    for (const item of generate(prng, options)) items.push({ ...item, atMs: beginMs + item.atMs });
  return items;
}
