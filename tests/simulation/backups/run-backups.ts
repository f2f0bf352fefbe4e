import { setImmediate as turn } from "node:timers/promises";
import type { AgentStatus } from "@quorate/backup-agent";
import { randomChance, randomInteger, randomPick } from "@quorate/base";
import { AGENT_ACCIDENTS, skipTime, type Accident } from "./agent-accidents";
import { CLUSTER_ACCIDENTS, bootstrapCluster } from "./cluster-accidents";
import { Observer } from "./observer";
import { Operator } from "./operator";
import { checkRestores } from "./restore-checks";
import { DIRECTORY_ACCIDENTS, createKey, KEY_ACCIDENTS } from "./setup-accidents";
import type { Site } from "./site";
import { checkStatus } from "./status-checks";
import { TARGET_ACCIDENTS } from "./target-accidents";
import { SETTLE_MS, DETECTION_MS, SECOND } from "./times";
import { World, type Trace } from "./world";

const ACCIDENTS = {
  ...CLUSTER_ACCIDENTS,
  ...AGENT_ACCIDENTS,
  ...TARGET_ACCIDENTS,
  ...KEY_ACCIDENTS,
  ...DIRECTORY_ACCIDENTS,
};
export type AccidentKind = keyof typeof ACCIDENTS;

export interface RunOptions {
  /** Only these accidents happen. By default the seed chooses some. */
  readonly focus?: readonly AccidentKind[];
  readonly trace?: Trace | undefined;
}

const STEPS_PER_ACCIDENT_KIND = 3;
/** The pauses between accidents, in milliseconds. Some are too short for an agent to notice the last one. */
const PAUSES_MS = [
  0,
  700,
  4 * SECOND,
  15 * SECOND,
  40 * SECOND,
  40 * SECOND,
  DETECTION_MS + 10 * SECOND,
  SETTLE_MS + 10 * SECOND,
];
const CHECK_INTERVAL_MS = 25 * SECOND;

/**
 * Runs one seed of the backup simulation.
 *
 * @returns The world at its end.
 * @throws {Violation}
 */
export async function runBackups(seed: number, { focus, trace }: RunOptions = {}): Promise<World<Site>> {
  const world = new World<Site>(seed, (observed) => new Observer(observed), trace);
  const { prng } = world;
  // A seed has only some kinds of accidents, so that these often coincide.
  const all = Object.keys(ACCIDENTS) as AccidentKind[];
  const kinds =
    focus ?? Array.from({ length: randomPick(prng, [2, 3, 3, 5, 10]) }, () => randomPick(prng, all));
  if (kinds.some((kind) => kind in DIRECTORY_ACCIDENTS)) world.address = "/mnt/backups";
  if (randomChance(prng, kinds.some((kind) => kind in KEY_ACCIDENTS) ? 0.8 : 0.2))
    world.key = createKey(world);
  bootstrapCluster(world);
  await advanceWithChecks(world, 30 * SECOND);
  for (let step = 0; step < STEPS_PER_ACCIDENT_KIND * Math.max(2, kinds.length); step += 1) {
    for (const site of world.sites) site.copies.push(site.timeline.state);
    const kind = randomPick(prng, kinds);
    const site = randomPick(prng, [...world.sites]);
    world.recordAccident();
    if (randomChance(prng, 0.4)) skipTime(world);
    world.trace(`${site.name}: ${kind}`);
    world.count(kind);
    const accident: Accident = ACCIDENTS[kind];
    await accident(world, site);
    await advanceWithChecks(world, randomPick(prng, PAUSES_MS) + randomInteger(prng, 1, 500));
    await turn(); // lets the process see signals and deadlines
  }
  while (world.msSinceAccident < SETTLE_MS + CHECK_INTERVAL_MS)
    await advanceWithChecks(world, CHECK_INTERVAL_MS);
  return world;
}

/** Advances time, and runs the checks at intervals and at the end. */
async function advanceWithChecks(world: World<Site>, ms: number): Promise<void> {
  const end = world.time.now() + ms;
  do {
    await world.advance(Math.min(CHECK_INTERVAL_MS, end - world.time.now()));
    // No time passes during a check, so the statuses, the target and the truth are of one moment.
    const statuses = new Map<Site, AgentStatus | undefined>();
    for (const site of world.sites) statuses.set(site, await site.status());
    const operator = new Operator(world);
    for (const [site, status] of statuses) await checkStatus(operator, site, status);
    await checkRestores(operator, statuses);
  } while (world.time.now() < end);
}
