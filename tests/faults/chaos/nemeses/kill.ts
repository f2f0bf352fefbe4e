import { setTimeout as pause } from "node:timers/promises";

import { randomInteger, randomPick } from "@quorate/base";

import { chooseVictims, type Nemesis, type NemesisContext, type FaultTarget } from "../nemesis";

/** Sends `kill -9`, and starts the process at the end. */
export function kill(context: NemesisContext, target: FaultTarget): Nemesis {
  let names: readonly string[] = [];
  return {
    async start() {
      names = await chooseVictims(context, target);
      await Promise.all(names.map((name) => context.cluster.control("kill", name)));
      return `killed ${names.join(", ")}`;
    },
    async heal() {
      for (const name of names) await context.cluster.control("start", name);
    },
  };
}

const STORM_PAUSE_MS = [100, 1500] as const;

/** Kills and starts members one after another, before they have caught up. */
export function restartStorm(context: NemesisContext): Nemesis {
  const { cluster, prng } = context;
  let isStopped = false;
  let storm: Promise<void> = Promise.resolve();
  return {
    async start() {
      storm = (async () => {
        while (!isStopped) {
          const name = randomPick(prng, cluster.members);
          await cluster.control("kill", name);
          await cluster.control("start", name);
          await pause(randomInteger(prng, ...STORM_PAUSE_MS));
        }
      })();
      return "restarts members all the time";
    },
    async heal() {
      isStopped = true;
      await storm;
    },
  };
}
