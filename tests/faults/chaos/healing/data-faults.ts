import { cpSync, existsSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";

import { randomPick, type Prng } from "@quorate/base";

import { damage, stateDamage, type Damage } from "../../../e2e/corruption/disk-corruption";
import { eventually } from "../../../harness/eventually";
import { brokerOf } from "../../../harness/process-tree";
import { shuffled } from "../nemesis";
import type { KeptMembers } from "./supervised-members";

/** The faults that a cluster with `--auto-heal` must get over by itself. */
export const INJURIES = ["wipe-disk", "damage-state", "damage-log", "hang-broker"] as const;
export type Injury = (typeof INJURIES)[number];

const BROKER_REPLACED_MS = 10_000;

const DAMAGES: Readonly<Record<Exclude<Injury, "hang-broker">, Readonly<Record<string, Damage>>>> = {
  "wipe-disk": {
    "no folder": (memberDir) => rmSync(memberDir, { recursive: true }),
    "an empty folder": (memberDir) => {
      rmSync(memberDir, { recursive: true });
      mkdirSync(memberDir, { mode: 0o700 });
    },
  },
  "damage-state": { ...stateDamage, stateWalFlip: damage.stateWalFlip },
  "damage-log": Object.fromEntries(Object.entries(damage).filter(([name]) => name.startsWith("log"))),
};

/** The place of a member's disk as it was before the injury. */
function copyOf(cluster: KeptMembers, name: string): string {
  return join(cluster.dataDir, `${name}.before`);
}

/**
 * Injures all victims at the same moment.
 *
 * @returns What was done, for people.
 * @throws {NotInTimeError} A broker that hangs was not replaced.
 */
export async function injure(
  cluster: KeptMembers,
  victims: ReadonlyMap<string, Injury>,
  prng: Prng,
): Promise<string> {
  const each = [...victims].map(async ([name, injury]) => {
    const how = await (injury === "hang-broker"
      ? hangBroker(cluster, name)
      : hurt(cluster, name, DAMAGES[injury], prng));
    return `${injury} of ${name} (${how})`;
  });
  return (await Promise.all(each)).join(" and ");
}

/** Gives a member the disk that it had before its injury, like a volume that mounts at last. */
export async function giveDiskBack(cluster: KeptMembers, name: string): Promise<void> {
  await cluster.kept(name).kill();
  rmSync(cluster.memberDir(name), { recursive: true, force: true });
  cpSync(copyOf(cluster, name), cluster.memberDir(name), { recursive: true });
  cluster.kept(name).start();
}

async function hangBroker(cluster: KeptMembers, name: string): Promise<string> {
  const broker = brokerOf(cluster.kept(name).pid!)!;
  const from = performance.now();
  process.kill(broker, "SIGSTOP");
  await eventually(
    `the broker of ${name} to be replaced`,
    { withinMs: BROKER_REPLACED_MS, everyMs: 100 },
    () => !existsSync(`/proc/${broker}`),
  );
  return `ended after ${((performance.now() - from) / 1000).toFixed(1)} s`;
}

async function hurt(
  cluster: KeptMembers,
  name: string,
  damages: Readonly<Record<string, Damage>>,
  prng: Prng,
): Promise<string> {
  const memberDir = cluster.memberDir(name);
  const order = shuffled(prng, Object.keys(damages));
  // A stop in order leaves other files than a crash.
  await cluster.kept(name).kill(randomPick(prng, ["SIGKILL", "SIGKILL", "SIGTERM"] as const));
  rmSync(copyOf(cluster, name), { recursive: true, force: true });
  cpSync(memberDir, copyOf(cluster, name), { recursive: true, filter: (path) => !path.endsWith(".sock") });
  const done = order.find((what) => {
    try {
      damages[what]!(damages === DAMAGES["wipe-disk"] ? memberDir : join(memberDir, "member"));
      return true;
    } catch (error) {
      if ((error as Error).message.startsWith("There is no file")) return false;
      throw error;
    }
  });
  cluster.kept(name).start();
  return done!;
}
