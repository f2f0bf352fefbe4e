import { seededPrng, type Prng } from "@quorate/base";

import { NotInTimeError } from "../../../harness/eventually";
import { shuffled } from "../nemesis";
import { judgeRound, type JudgedOptions, type RoundReport, type Play } from "../round";
import { giveDiskBack, injure, type Injury } from "./data-faults";
import { KeptMembers } from "./supervised-members";

export interface HealingRoundOptions extends JudgedOptions {
  /** Each comes at least once, in this order. Then they are drawn until the time is over. */
  readonly injuries: readonly Injury[];
  readonly members: number;
  /** How many members are injured at the same moment. */
  readonly atOnce: number;
}

/** Light enough to run beside other work. */
const CALL_EVERY_MS = 200;
const HEALED_WITHIN_MS = 120_000;
/** After this time, a cluster that has lost a majority of its disks counts as waiting. */
const PATIENCE_MS = 30_000;
/** Answers to each load between two injuries, so that each has new writes to lose. */
const ANSWERS_BETWEEN = 20;
/** A member may end when it finds corruption or is replaced (docs/reference/formats.md). Never with 71, a broken invariant. */
const ALLOWED_EXITS: readonly (number | null)[] = [69, 70, 73, 74, 75, 77];

/** Runs one round in which disks and brokers fail under load, and nobody helps. */
export function runHealingRound(
  options: HealingRoundOptions,
  note: (line: string) => void,
): Promise<RoundReport> {
  return judgeRound(options, note, async () => {
    // A short log makes new members fetch a snapshot.
    const cluster = await KeptMembers.start(
      options.members,
      options.seed % 2 === 0 ? ["--log-keep-bytes", "65536"] : [],
    );
    return {
      cluster,
      ready: () => cluster.untilWhole(HEALED_WITHIN_MS),
      callEveryMs: CALL_EVERY_MS,
      play: (parts) => play(options, cluster, parts),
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

async function play(
  options: HealingRoundOptions,
  cluster: KeptMembers,
  { loads, note }: Play,
): Promise<ReadonlyMap<Injury, number>> {
  const prng = seededPrng(options.seed);
  const until = performance.now() + options.seconds * 1000;
  const due = [...options.injuries];
  const done = new Map<Injury, number>();
  while (due.length > 0 || performance.now() < until) {
    const victims = drawVictims(options, cluster, due, prng);
    const from = performance.now();
    note(await injure(cluster, victims, prng));
    await untilHealed(cluster, victims, note);
    note(`whole after ${((performance.now() - from) / 1000).toFixed(1)} s`);
    for (const injury of victims.values()) done.set(injury, (done.get(injury) ?? 0) + 1);
    await loads.renew();
    await loads.untilAnswered(ANSWERS_BETWEEN, HEALED_WITHIN_MS);
  }
  return done;
}

function drawVictims(
  { injuries, atOnce }: HealingRoundOptions,
  cluster: KeptMembers,
  due: Injury[],
  prng: Prng,
): Map<string, Injury> {
  const names = shuffled(prng, cluster.members).slice(0, atOnce);
  return new Map(names.map((name) => [name, due.shift() ?? shuffled(prng, injuries)[0]!]));
}

/**
 * While a majority has its data, the cluster must heal. Otherwise it may wait, but must not have changed its members meanwhile: with
 * the disks that it had, it is whole again, and the checkers find every write.
 */
async function untilHealed(
  cluster: KeptMembers,
  victims: ReadonlyMap<string, Injury>,
  note: (line: string) => void,
): Promise<void> {
  const hurt = [...victims].filter(([, injury]) => injury !== "hang-broker").map(([name]) => name);
  if (2 * hurt.length < cluster.members.length) return await cluster.untilWhole(HEALED_WITHIN_MS);
  const sound = cluster.members.find((name) => !victims.has(name))!;
  for (;;) {
    try {
      return await cluster.untilWhole(PATIENCE_MS);
    } catch (error) {
      if (!(error instanceof NotInTimeError)) throw error;
    }
    const isWritable = await cluster
      .ask(sound, (client) => client.deleteRange({ key: Buffer.from("harness/none") }))
      .then(
        () => true,
        () => false,
      );
    // With a majority again, the rest is the cluster's job.
    if (isWritable || hurt.length === 0) return await cluster.untilWhole(HEALED_WITHIN_MS);
    const name = hurt.shift()!;
    note(`the cluster waits: ${name} gets its disk back`);
    await giveDiskBack(cluster, name);
  }
}
