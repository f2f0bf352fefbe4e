/** Faults that hit backup agents and clocks. */
import { randomChance, randomInteger, randomPick } from "@quorate/base";
import type { AgentSettings } from "./participants";
import type { Site } from "./site";
import { DAY, SECOND } from "./times";
import type { World } from "./world";

export type Accident = (world: World<Site>, site: Site) => void | Promise<void>;

export function randomSettings({ prng }: World<Site>): AgentSettings {
  const pick = (...counts: number[]): number => randomPick(prng, counts);
  return {
    isContinuous: randomChance(prng, 0.4),
    fullSeconds: pick(120, 600, 86_400),
    incrementalSeconds: pick(20, 60, 3600),
    verifySeconds: pick(0, 100),
    retention: {
      last: pick(0, 1, 3, 30),
      hourly: pick(0, 0, 2),
      daily: pick(0, 3),
      weekly: pick(0, 2),
      monthly: pick(0, 0, 2),
    },
  };
}

export function restartAgents(site: Site): void {
  for (const agent of site.agents) agent.stop();
  site.startAgent();
}

/** A supervisor starts the agent again, at once or late. */
function startLater(world: World<Site>, site: Site): void {
  world.time.setTimer(randomPick(world.prng, [1, 10, 100]) * SECOND, () => {
    if (!world.sites.has(site) || site.agents.size > 0) return;
    world.recordAccident();
    site.startAgent();
  });
}

export const AGENT_ACCIDENTS = {
  "an agent is killed": (world, site) => {
    [...site.agents][0]?.kill();
    startLater(world, site);
  },
  "an agent will die within a request": (world, site) => {
    const [agent] = site.agents;
    if (agent !== undefined) agent.stepsLeft = randomInteger(world.prng, 1, 40);
    site.requestBackup(randomChance(world.prng, 0.5));
    startLater(world, site);
  },
  "another agent starts": (_, site) => void (site.agents.size < 2 && site.startAgent()),
  "the agents get other settings": (world, site) => {
    site.settings = randomSettings(world);
    world.trace(`${site.name} has`, site.settings);
    restartAgents(site);
  },
  "a backup is requested": (world, site) => site.requestBackup(randomChance(world.prng, 0.5)),
  "the clock jumps": (world, site) => {
    const errors = [-40 * DAY, -3600 * SECOND, -30 * SECOND, 30 * SECOND, 3600 * SECOND, 400 * DAY];
    site.clockErrorMs = site.clockErrorMs === 0 ? randomPick(world.prng, errors) : 0;
    world.trace(`the clock of ${site.name} is ${site.clockErrorMs / SECOND} s ahead`);
    world.hadWrongClock = true;
  },
} satisfies Record<string, Accident>;

/** Hours or days pass, with the agents down or with all dates moved at once. */
export function skipTime(world: World<Site>): void {
  const { prng } = world;
  const areDown = randomChance(prng, 0.3);
  const hours = randomPick(prng, [1, 9, 25, 72, 200]);
  world.trace(`${hours} hours pass${areDown ? " while the agents are down" : ""}`);
  for (const site of areDown ? world.sites : []) for (const agent of site.agents) agent.kill();
  for (let part = 0; part < 4; part += 1) {
    world.skippedMs += hours * 900 * SECOND;
    for (const site of world.sites) if (areDown && site.writeChance > 0) world.write(site.timeline);
  }
  for (const site of world.sites) if (site.agents.size === 0) site.startAgent();
}
