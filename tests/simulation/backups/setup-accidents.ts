/** Faults that hit the encryption key, or a target that is a directory. */
import { BackupKey, parseBackupName } from "@quorate/backup";
import { randomChance, randomPick } from "@quorate/base";
import { restartAgents, type Accident } from "./agent-accidents";
import { Target } from "./target";
import { DETECTION_MS, SECOND } from "./times";
import { Violation } from "./violation";
import type { World } from "./world";

/** A backup that was in progress when the network share was unmounted ends within this time. */
const IN_PROGRESS_MS = 10 * SECOND;

export function createKey(world: World, former: readonly BackupKey[] = []): BackupKey {
  return new BackupKey(Buffer.from(`${world.nextId()}`.padStart(32)), former);
}

/** Returns an accident that gives the agents a new key. If there was no key, it turns encryption on. */
function rotate(keepsFormer: boolean): Accident {
  return (world) => {
    const { target, key: old } = world;
    const former = old !== undefined && keepsFormer ? old.ids.map((id) => old.findById(id)!) : [];
    const key = createKey(world, former);
    world.key = key;
    world.formerSetups.push({ target, key: old });
    if (former.length === 0) world.corruptAt = world.time.now();
    for (const site of world.sites)
      if (old === undefined || randomChance(world.prng, 0.3)) restartAgents(site);
      else for (const agent of site.agents) agent.useKey(key);
  };
}

export const KEY_ACCIDENTS = {
  "the key is rotated": rotate(true),
  "the key is replaced": rotate(false),
} satisfies Record<string, Accident>;

export const DIRECTORY_ACCIDENTS = {
  // The world's target becomes the empty directory of the next machine. To other sites, that is a loss of all
  // backups.
  "the agent moves to a machine with a directory of its own": (world, site) => {
    const stale = new Target(() => world.date());
    for (const [name, blob] of world.target.blobs) stale.blobs.set(name, blob);
    world.formerSetups.push({ target: stale, key: world.key });
    world.target.blobs.clear();
    world.corruptAt = world.time.now();
    for (const agent of site.agents) agent.kill();
    site.firstMachine += 2;
    site.startAgent();
  },
  "the share is not mounted": async (world, site) => {
    const { prng, time } = world;
    // An empty mount point looks like a new target, unless that machine has reported to the members that it
    // has seen backups there.
    const isKnown = (machine: number): boolean =>
      site.memory.targets.some(({ host }) => host === `${site.name}-machine${machine}`);
    if (![site.firstMachine, ...[...site.agents].map(({ machine }) => machine)].every(isKnown)) return;
    // While `--begin-anew` is pending, the agent would accept the empty directory as the new target.
    if (site.isBeginAnewPending) return;
    const mountPoint = new Target(() => world.date());
    site.belowMount = mountPoint;
    world.corruptAt = time.now();
    if (randomChance(prng, 0.5)) restartAgents(site);
    await world.advance(IN_PROGRESS_MS);
    const earlierBlobs = new Set(mountPoint.blobs.keys());
    // A continuous backup stores this without a listing, whereas a request begins with one.
    world.write(site.timeline);
    await world.advance(5 * SECOND);
    site.requestBackup(randomChance(prng, 0.5));
    await world.advance(randomPick(prng, [20 * SECOND, DETECTION_MS]));
    world.count("a share is missed");
    const stored = mountPoint.blobs
      .keys()
      .find((name) => !earlierBlobs.has(name) && parseBackupName(name) !== undefined);
    if (stored !== undefined) throw new Violation(`${stored} is written below the mount point`);
    const status = await site.status();
    if (status !== undefined && status.unconfirmed === undefined)
      throw new Violation(`${site.name} is ok, though its share is not mounted`);
    world.trace("the share is mounted again");
    site.belowMount = undefined;
    world.corruptAt = world.lastAccidentAt = time.now();
  },
} satisfies Record<string, Accident>;
