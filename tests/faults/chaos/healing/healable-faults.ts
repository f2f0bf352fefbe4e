import { cpSync, existsSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";

import { randomPick, type Prng } from "@quorate/base";

import { corruptData, stateCorruption, type Corruption } from "../../../e2e/corruption/disk-corruption";
import { eventually } from "../../../harness/eventually";
import { brokerOf } from "../../../harness/process-tree";
import { shuffled } from "../nemesis";
import type { SupervisedMembers } from "./supervised-members";

/** The faults from which a cluster with `--auto-heal` must recover by itself. */
export const HEALABLE_FAULTS = ["wipe-disk", "damage-state", "damage-log", "hang-broker"] as const;
export type HealableFault = (typeof HEALABLE_FAULTS)[number];

const BROKER_REPLACED_MS = 10_000;

const CORRUPTIONS: Readonly<
  Record<Exclude<HealableFault, "hang-broker">, Readonly<Record<string, Corruption>>>
> = {
  "wipe-disk": {
    "no folder": (memberDir) => rmSync(memberDir, { recursive: true }),
    "an empty folder": (memberDir) => {
      rmSync(memberDir, { recursive: true });
      mkdirSync(memberDir, { mode: 0o700 });
    },
  },
  "damage-state": { ...stateCorruption, stateWalFlip: corruptData.stateWalFlip },
  "damage-log": Object.fromEntries(Object.entries(corruptData).filter(([name]) => name.startsWith("log"))),
};

/** The path of the copy of a member's disk from before the fault. */
function diskCopyPath(cluster: SupervisedMembers, name: string): string {
  return join(cluster.dataDir, `${name}.before`);
}

/**
 * Injects a fault into each victim, all at the same moment.
 *
 * @returns What was done, for people.
 * @throws {NotInTimeError} A broker that hangs was not replaced.
 */
export async function injectFaults(
  cluster: SupervisedMembers,
  victims: ReadonlyMap<string, HealableFault>,
  prng: Prng,
): Promise<string> {
  const descriptions = [...victims].map(async ([name, fault]) => {
    const how = await (fault === "hang-broker"
      ? hangBroker(cluster, name)
      : corruptDisk(cluster, name, CORRUPTIONS[fault], prng));
    return `${fault} of ${name} (${how})`;
  });
  return (await Promise.all(descriptions)).join(" and ");
}

/** Gives a member the disk that it had before its fault, like a volume that mounts at last. */
export async function restoreDisk(cluster: SupervisedMembers, name: string): Promise<void> {
  await cluster.supervisorOf(name).kill();
  rmSync(cluster.memberDir(name), { recursive: true, force: true });
  cpSync(diskCopyPath(cluster, name), cluster.memberDir(name), { recursive: true });
  cluster.supervisorOf(name).start();
}

async function hangBroker(cluster: SupervisedMembers, name: string): Promise<string> {
  const broker = brokerOf(cluster.supervisorOf(name).pid!)!;
  const from = performance.now();
  process.kill(broker, "SIGSTOP");
  await eventually(
    `the broker of ${name} to be replaced`,
    { withinMs: BROKER_REPLACED_MS, everyMs: 100 },
    () => !existsSync(`/proc/${broker}`),
  );
  return `ended after ${((performance.now() - from) / 1000).toFixed(1)} s`;
}

async function corruptDisk(
  cluster: SupervisedMembers,
  name: string,
  corruptions: Readonly<Record<string, Corruption>>,
  prng: Prng,
): Promise<string> {
  const memberDir = cluster.memberDir(name);
  const order = shuffled(prng, Object.keys(corruptions));
  // A graceful stop leaves other files than a crash.
  await cluster.supervisorOf(name).kill(randomPick(prng, ["SIGKILL", "SIGKILL", "SIGTERM"] as const));
  rmSync(diskCopyPath(cluster, name), { recursive: true, force: true });
  cpSync(memberDir, diskCopyPath(cluster, name), {
    recursive: true,
    filter: (path) => !path.endsWith(".sock"),
  });
  const applied = order.find((what) => {
    try {
      corruptions[what]!(corruptions === CORRUPTIONS["wipe-disk"] ? memberDir : join(memberDir, "member"));
      return true;
    } catch (error) {
      if ((error as Error).message.startsWith("There is no file")) return false;
      throw error;
    }
  });
  cluster.supervisorOf(name).start();
  return applied!;
}
