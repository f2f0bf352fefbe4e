import { randomInteger, randomPick } from "@quorate/base";

import { failSyncs, fillDisk, lieAboutSyncs, release, stallSyncs } from "../../../harness/disk-faults";
import { losePower } from "../../../harness/power-loss";
import { chooseVictims, type Nemesis, type NemesisContext, type FaultTarget } from "../nemesis";

const RANDOM_STEPS = 1_000_000;

/**
 * Ends members at the same moment and removes unsynced data from their disks. The kernel may have written a
 * part of it.
 */
export async function crashWithPowerLoss(context: NemesisContext, names: readonly string[]): Promise<string> {
  const { cluster, prng } = context;
  // All members are frozen first, so that none can report the loss to another one.
  for (const name of names) await cluster.control("pause", name);
  for (const name of names) await cluster.control("kill", name);
  const random = (): number => randomInteger(prng, 0, RANDOM_STEPS - 1) / RANDOM_STEPS;
  const lost = names.map((name) => losePower(cluster.memberDir(name), { random }));
  return `lost the power of ${names.map((name, index) => `${name} (${lost[index]!.bytes} bytes)`).join(", ")}`;
}

export function powerLoss(context: NemesisContext, target: FaultTarget): Nemesis {
  let names: readonly string[] = [];
  return {
    async start() {
      names = await chooseVictims(context, target);
      return crashWithPowerLoss(context, names);
    },
    async heal() {
      for (const name of names) await context.cluster.control("start", name);
    },
  };
}

/** Makes syncs of one member fail. The member must end, and come back with all synced data. */
export function fsyncFailure(context: NemesisContext): Nemesis {
  return diskNemesis(context, "syncs fail", (dir) =>
    failSyncs(dir, { times: randomInteger(context.prng, 1, 3) }),
  );
}

/** Makes syncs slow, or lets them hang. */
export function slowSync(context: NemesisContext): Nemesis {
  const eachMs = randomInteger(context.prng, 0, 4) === 0 ? undefined : randomInteger(context.prng, 5, 700);
  return diskNemesis(context, `syncs take ${eachMs ?? "for ever"} ms`, (dir) =>
    stallSyncs(dir, eachMs === undefined ? {} : { eachMs }),
  );
}

/** Fills a disk. */
export function diskFull(context: NemesisContext): Nemesis {
  return diskNemesis(context, "the disk is full", fillDisk);
}

/**
 * The disks of all members report syncs that they didn't do, then the power fails. No store survives this.
 */
export function lyingDisks(context: NemesisContext): Nemesis {
  const { cluster } = context;
  const loss = powerLoss(context, "all");
  return {
    async start() {
      for (const name of cluster.members) lieAboutSyncs(cluster.memberDir(name));
      return "disks lie";
    },
    async heal() {
      await loss.start();
      for (const name of cluster.members) release(cluster.memberDir(name));
      await loss.heal();
    },
  };
}

function diskNemesis(
  context: NemesisContext,
  description: string,
  inject: (memberDir: string) => void,
): Nemesis {
  const { cluster, prng } = context;
  let names: readonly string[] = [];
  return {
    async start() {
      names = await chooseVictims(context, randomPick(prng, ["one", "leader"] as const));
      for (const name of names) inject(cluster.memberDir(name));
      return `${description}: ${names.join(", ")}`;
    },
    async heal() {
      for (const name of names) {
        release(cluster.memberDir(name));
        await cluster.control("start", name);
      }
    },
  };
}
