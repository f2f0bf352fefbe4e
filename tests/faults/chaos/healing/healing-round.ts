import { seededPrng, type Prng } from "@quorate/base";

import { NotInTimeError } from "../../../harness/eventually";
import { shuffled } from "../nemesis";
import { runAndCheckRound, type CommonRoundOptions, type RoundReport, type RoundContext } from "../round";
import { restoreDisk, injectFaults, type HealableFault } from "./healable-faults";
import { SupervisedMembers } from "./supervised-members";

export interface HealingRoundOptions extends CommonRoundOptions {
  /**
   * The faults to inject. Each comes at least once, in this order. Then they are chosen at random until the
   * time is over.
   */
  readonly faults: readonly HealableFault[];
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
/**
 * The exit codes of a member that finds corruption or is replaced (docs/reference/formats.md). Code 71, a
 * broken invariant, is never allowed.
 */
const ALLOWED_EXITS: readonly (number | null)[] = [69, 70, 73, 74, 75, 77];

/** Runs one round in which disks and brokers fail under load, and no operator intervenes. */
export function runHealingRound(
  options: HealingRoundOptions,
  onProgress: (line: string) => void,
): Promise<RoundReport> {
  return runAndCheckRound(options, onProgress, async () => {
    // A short log makes new members fetch a snapshot.
    const cluster = await SupervisedMembers.start(
      options.members,
      options.seed % 2 === 0 ? ["--log-keep-bytes", "65536"] : [],
    );
    return {
      cluster,
      ready: () => cluster.untilHealthy(HEALED_WITHIN_MS),
      callEveryMs: CALL_EVERY_MS,
      runFaults: (parts) => runFaults(options, cluster, parts),
      exitViolations: () =>
        cluster.unrequestedExits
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
  cluster: SupervisedMembers,
  { loads, onProgress: note }: RoundContext,
): Promise<ReadonlyMap<HealableFault, number>> {
  const prng = seededPrng(options.seed);
  const until = performance.now() + options.seconds * 1000;
  const pendingFaults = [...options.faults];
  const faultCounts = new Map<HealableFault, number>();
  while (pendingFaults.length > 0 || performance.now() < until) {
    const victims = assignFaults(options, cluster, pendingFaults, prng);
    const from = performance.now();
    note(await injectFaults(cluster, victims, prng));
    await untilHealed(cluster, victims, note);
    note(`whole after ${((performance.now() - from) / 1000).toFixed(1)} s`);
    for (const fault of victims.values()) faultCounts.set(fault, (faultCounts.get(fault) ?? 0) + 1);
    await loads.renew();
    await loads.waitForSuccesses(CALLS_BETWEEN_FAULTS, HEALED_WITHIN_MS);
  }
  return faultCounts;
}

function assignFaults(
  { faults: injuries, atOnce }: HealingRoundOptions,
  cluster: SupervisedMembers,
  pendingFaults: HealableFault[],
  prng: Prng,
): Map<string, HealableFault> {
  const names = shuffled(prng, cluster.members).slice(0, atOnce);
  return new Map(names.map((name) => [name, pendingFaults.shift() ?? shuffled(prng, injuries)[0]!]));
}

/**
 * Waits until the cluster is healthy. While a majority has its data, the cluster must heal itself. Otherwise
 * it may wait, but must not change its membership meanwhile: once the members get their disks back, it is
 * healthy again, and the checkers find every write.
 */
async function untilHealed(
  cluster: SupervisedMembers,
  victims: ReadonlyMap<string, HealableFault>,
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
    await restoreDisk(cluster, name);
  }
}
