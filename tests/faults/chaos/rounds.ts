import { type Fault, possibleFaults } from "./nemeses";
import { runRound, type RoundReport } from "./round";
import type { Workload } from "./round-loads";

const ROUND_MS = 180_000;
const FAULT_MS_MAX = 4000;
const THREE_OF_EACH = { members: 3, brokers: 3 } as const;

interface Round {
  readonly workloads: readonly Workload[];
  /** A round plays all its faults, one after another. */
  readonly faults: readonly Fault[];
}

export const ROUNDS = {
  "members are killed": {
    workloads: ["register", "txn", "list-append", "leases", "queue"],
    faults: ["kill-leader", "kill-majority", "kill-all"],
  },
  "processes freeze": {
    workloads: ["txn", "locks", "kubernetes"],
    faults: ["pause-leader", "pause-broker", "pause-gateway"],
  },
  "the network is cut": {
    workloads: ["register", "list-append", "kubernetes"],
    faults: ["partition-route", "partition-leader", "slow-member"],
  },
  "power is lost and disks fail": {
    workloads: ["register", "txn", "leases"],
    faults: ["power-loss-all", "minority-wakes", "fsync-failure"],
  },
  "disks rot and brokers crash": {
    workloads: ["register", "list-append"],
    faults: ["corruption", "kill-broker"],
  },
  "operators are at work": {
    workloads: ["txn", "list-append", "kubernetes"],
    faults: ["membership", "move-leader", "compaction", "clock-jump-all", "blackhole-until-snapshot"],
  },
} as const satisfies Record<string, Round>;

export type RoundName = keyof typeof ROUNDS;

/** The round that the gate plays. It has a spec of its own, because the stages of CI select whole specs. */
export const GATE_ROUND = "members are killed" satisfies RoundName;

// Goal: a cluster of real processes keeps its promises to clients under any fault. Method: each round has a
// new cluster, with a broker for each member, and records what its clients and watchers get. All checkers
// then read the records. `npm run chaos` does the same for longer, with overlapping faults. QUORATE_SEED
// repeats a round.
export function declareRounds(names: readonly RoundName[]): void {
  const seed = Number(process.env["QUORATE_SEED"] ?? Date.now() % 1_000_000);
  const possible = new Set(possibleFaults());

  it.each(names)(
    "a cluster of real processes keeps its promises while %s",
    async (what) => {
      const { workloads, faults }: Round = ROUNDS[what];
      const possibleHere = faults.filter((fault) => possible.has(fault));
      if (possibleHere.length < faults.length)
        process.stderr.write(`While ${what}: without a C compiler only ${possibleHere.join(", ")}.\n`);
      const report = await runRound(
        {
          ...{ seed, workloads, faults: possibleHere, faultMsMax: FAULT_MS_MAX, topology: THREE_OF_EACH },
          seconds: 0,
          isSequential: true,
          command: `QUORATE_SEED=${seed} npm run test:all -- --selectProjects tests/faults/chaos -t "${what}"`,
        },
        () => undefined,
      );
      process.stderr.write(`While ${what}, seed ${seed}: ${summarize(report)}\n`);
      if (report.kind !== "kept") throw new Error(`${report.kind}: ${report.text}`);
    },
    ROUND_MS,
  );
}

function summarize({ operations, unknown, faults, text }: RoundReport): string {
  return `${operations} operations, ${unknown} of unknown outcome, ${faults} faults, ${text}`;
}
