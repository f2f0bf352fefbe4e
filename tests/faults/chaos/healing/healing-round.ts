import { seededPrng, type Prng } from "@quorate/base";

import { NotInTimeError } from "../../../harness/eventually";
import { shuffled } from "../nemesis";
import { judgeRound, type JudgedOptions, type RoundReport, type Play } from "../round";
import { giveDiskBack, injure, type Injury } from "./data-faults";
import { KeptMembers } from "./supervised-members";

export interface HealingRoundOptions extends JudgedOptions {
  /** The faults to inject. Each comes at least once, in this order. Then they are chosen at random until the time is over. */
  readonly injuries: readonly Injury[];
  readonly members: number;
  /** How many members get a fault at the same moment. */
  readonly atOnce: number;
}

/** The interval between a client's calls. The load is light enough to run beside other tests. */
const CALL_EVERY_MS = 200;
const HEALED_WITHIN_MS = 120_000;
/** After this time, a cluster that has lost a majority of its disks counts as waiting. */
const STUCK_AFTER_MS = 30_000;
/** The successful calls of each load between two faults, so that each fault has new writes to lose. */
const CALLS_BETWEEN_FAULTS = 20;
/** The exit codes of a member that finds corruption or is replaced (docs/reference/formats.md). Code 71, a broken invariant, is never allowed. */
const ALLOWED_EXITS: readonly (number | null)[] = [69, 70, 73, 74, 75, 77];

/** Runs one round in which disks and brokers fail under load, and no operator intervenes. */
export function runHealingRound(
  options: HealingRoundOptions,
  onProgress: (line: string) => void,
): Promise<RoundReport> {
  return judgeRound(options, onProgress, async () => {
    // A short log makes new members fetch a snapshot.
    const cluster = await KeptMembers.start(
      options.members,
      options.seed % 2 === 0 ? ["--log-keep-bytes", "65536"] : [],
    );
    return {
      cluster,
      ready: () => cluster.untilHealthy(HEALED_WITHIN_MS),
      callEveryMs: CALL_EVERY_MS,
      play: (parts) => runFaults(options, cluster, parts),
      exitViolations: () =>
        cluster.ownExits
          .filter(({ code }) => !ALLOWED_EXITS.includes(code))
          .map(
            ({ name, code }) =>
              `${name} ended by itself with ${code === null ? "a signal" : `exit code ${code}`}`,
          ),
    };
  });
}

async function runFaults(
  options: HealingRoundOptions,
  cluster: KeptMembers,
  { loads, onProgress: note }: Play,
): Promise<ReadonlyMap<Injury, number>> {
  const prng = seededPrng(options.seed);
  const until = performance.now() + options.seconds * 1000;
  const pendingFaults = [...options.injuries];
  const faultCounts = new Map<Injury, number>();
  while (pendingFaults.length > 0 || performance.now() < until) {
    const victims = assignFaults(options, cluster, pendingFaults, prng);
    const from = performance.now();
    note(await injure(cluster, victims, prng));
    await untilHealed(cluster, victims, note);
    note(`whole after ${((performance.now() - from) / 1000).toFixed(1)} s`);
    for (const fault of victims.values()) faultCounts.set(fault, (faultCounts.get(fault) ?? 0) + 1);
    await loads.renew();
    await loads.waitForSuccesses(CALLS_BETWEEN_FAULTS, HEALED_WITHIN_MS);
  }
  return faultCounts;
}

function assignFaults(
  { injuries, atOnce }: HealingRoundOptions,
  cluster: KeptMembers,
  pendingFaults: Injury[],
  prng: Prng,
): Map<string, Injury> {
  const names = shuffled(prng, cluster.members).slice(0, atOnce);
  return new Map(names.map((name) => [name, pendingFaults.shift() ?? shuffled(prng, injuries)[0]!]));
}

/** Waits until the cluster is healthy. While a majority has its data, the cluster must heal itself. Otherwise it may wait, but must not change its membership meanwhile: once the members get their disks back, it is healthy again, and the checkers find every write. */
async function untilHealed(
  cluster: KeptMembers,
  victims: ReadonlyMap<string, Injury>,
  onProgress: (line: string) => void,
): Promise<void> {
  const corruptMembers = [...victims].filter(([, fault]) => fault !== "hang-broker").map(([name]) => name);
  if (2 * corruptMembers.length < cluster.members.length) return await cluster.untilHealthy(HEALED_WITHIN_MS);
  const intactMember = cluster.members.find((name) => !victims.has(name))!;
  for (;;) {
    try {
      return await cluster.untilHealthy(STUCK_AFTER_MS);
    } catch (error) {
      if (!(error instanceof NotInTimeError)) throw error;
    }
    const isWritable = await cluster
      .withClient(intactMember, (client) => client.deleteRange({ key: Buffer.from("harness/none") }))
      .then(
        () => true,
        () => false,
      );
    // Once it has a quorum again, the cluster must heal the remaining members by itself.
    if (isWritable || corruptMembers.length === 0) return await cluster.untilHealthy(HEALED_WITHIN_MS);
    const name = corruptMembers.shift()!;
    onProgress(`the cluster waits: ${name} gets its disk back`);
    await giveDiskBack(cluster, name);
  }
}
