import { randomChance, randomInteger, randomPick } from "@quorate/base";
import { Accidents } from "./accidents";
import type { Topology } from "./seed-context";
import { followAdvice } from "./follow-advice";
import type { Node } from "./node";
import { SiteOperator } from "./sites";
import { WitnessOperator } from "./witness-operator";
import { World } from "./world";

const isLearner = ({ id, membership }: Node): boolean => membership.configuration.learners.includes(id);

/**
 * Runs one seed: accidents first, and then only advice.
 *
 * @throws {Violation}
 */
export async function runLifecycleSeed(
  seed: number,
  trace?: (line: string, details?: object) => void,
  topology?: Topology,
): Promise<void> {
  const world = new World(seed, trace, topology);
  const { hasSites, hasWitness } = world;
  const accidents = new Accidents(world);
  const sites = new SiteOperator(world, () => accidents.tick());
  if (hasSites) await sites.addStandbys();
  const witness = new WitnessOperator(world, () => accidents.tick());
  // Most clusters get their witness key before the first accident.
  for (let ticks = hasWitness && randomChance(world.prng, 0.8) ? 14 : 0; ticks > 0; ticks -= 1)
    await accidents.tick();
  const hasOperator = hasSites || hasWitness;
  const nextOperator = (): SiteOperator | WitnessOperator => {
    if (hasSites && hasWitness) return randomPick(world.prng, [sites, witness]);
    return hasSites ? sites : witness;
  };
  const operatorChance = hasOperator ? randomPick(world.prng, hasSites ? [0.4, 0.7, 1] : [0.2, 0.5, 0.8]) : 0;
  for (let accidentsLeft = randomInteger(world.prng, 3, 24); accidentsLeft > 0; accidentsLeft -= 1) {
    // Some accidents wait for a healing, and strike in the middle of it.
    const awaitsLearner = randomChance(world.prng, 0.3);
    let ticks = awaitsLearner ? 8 : randomPick(world.prng, [0, 1, 1, 2, 5, 12]);
    for (; ticks > 0 && !(awaitsLearner && world.nodes.some(isLearner)); ticks -= 1) await accidents.tick();
    if (hasOperator && randomChance(world.prng, operatorChance)) await nextOperator().act(accidents.machines);
    else accidents.injectNext();
  }
  for (let ticks = accidents.hasStaging ? 30 : 0; ticks > 0; ticks -= 1) await accidents.tick();
  world.recordEvent("THE ACCIDENTS STOP");
  accidents.end();
  await followAdvice(world);
  if (hasWitness) await witness.checkFaultTolerance();
}
