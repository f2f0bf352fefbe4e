/** Faults that hit the backup target. */
import { parseBackupName, planDiscard } from "@quorate/backup";
import { randomChance, randomPick } from "@quorate/base";
import { restartAgents, type Accident } from "./agent-accidents";
import { blobName, isMerged, findRestorable } from "./ledger";
import { Operator } from "./operator";
import { checkRestores } from "./restore-checks";
import { directoryOf } from "./target";
import { Violation } from "./violation";
import { SECOND } from "./times";
import type { World } from "./world";

/**
 * Returns an accident that applies `fault` to a random blob. It prefers those of the newest backups and of
 * full backups, which matter most.
 */
function onRandomBlob(fault: (world: World, name: string) => void): Accident {
  return (world) => {
    const names = [...world.target.blobs.keys()];
    const fulls = names.filter((name) => name.includes("-full-"));
    const candidates = randomPick(world.prng, [names, names.slice(-6), fulls.slice(-3)]);
    if (candidates.length === 0) return;
    const name = randomPick(world.prng, candidates);
    world.trace(`it is ${name}`);
    world.corruptAt = world.time.now();
    fault(world, name);
  };
}

function endLater(world: World, seconds: readonly number[], what: string, end: () => void): void {
  world.time.setTimer(randomPick(world.prng, seconds) * SECOND, () => {
    world.trace(what);
    world.recordAccident();
    end();
  });
}

function refuse(world: World, name: string): void {
  world.target.refused.add(name);
  if (randomChance(world.prng, 0.5)) return;
  endLater(world, [20, 150, 400], `${name} can be read again`, () => {
    world.target.refused.delete(name);
    world.corruptAt = world.time.now();
  });
}

/** Deletes the whole backup to which a blob belongs. */
function loseBackup({ target }: World, name: string): void {
  if (parseBackupName(name) === undefined) return void target.blobs.delete(name);
  for (const other of target.blobs.keys())
    if (directoryOf(other) === directoryOf(name)) target.blobs.delete(other);
}

function truncate({ target }: World, name: string): void {
  const blob = target.blobs.get(name)!;
  target.blobs.set(name, { ...blob, bytes: blob.bytes.subarray(0, blob.bytes.length >> 1) });
}

export const TARGET_ACCIDENTS = {
  "a blob is lost": onRandomBlob(({ target }, name) => target.blobs.delete(name)),
  "a backup is lost": onRandomBlob(loseBackup),
  "a blob is truncated": onRandomBlob(truncate),
  // Agents soon repair this with a new backup, so the restores are checked at once.
  "the newest chain breaks": async (world, site) => {
    const { ledger, target, prng } = world;
    const [newest, before] = ledger.stored.toReversed();
    if (newest === undefined) return;
    const name = blobName(newest, "manifest");
    const faults = {
      "its last manifest is truncated": () => truncate(world, name),
      "its last manifest is lost": () => target.blobs.delete(name),
      "a backup in its middle is lost": () => loseBackup(world, blobName(before ?? newest, "manifest")),
    };
    const [what, fault] = randomPick(prng, Object.entries(faults));
    world.trace(what);
    world.corruptAt = world.time.now();
    fault();
    await checkRestores(new Operator(world), new Map([[site, await site.status()]]));
  },
  "a blob rots": onRandomBlob(({ target, time }, name) => {
    const blob = target.blobs.get(name)!;
    if (blob.rottedAt !== undefined) return;
    const bytes = Uint8Array.from(blob.bytes, (byte, offset) =>
      offset === blob.bytes.length >> 1 ? byte ^ 1 : byte,
    );
    target.blobs.set(name, { ...blob, bytes, rottedAt: time.now() });
  }),
  "a blob is refused": onRandomBlob(refuse),
  "a folder is refused": onRandomBlob((world, name) => refuse(world, directoryOf(name))),
  "a blob only looks unreadable": onRandomBlob(({ target }, name) => target.suspected.add(name)),
  "the target is down": (world) => {
    const { target } = world;
    if (target.outage !== undefined) return;
    target.outage = { at: world.time.now(), hangs: randomChance(world.prng, 0.6) };
    endLater(world, [5, 45, 45, 200], "the target is back", () => (target.outage = undefined));
  },
  "the target is full": (world, site) => {
    const { target } = world;
    if (target.capacityBytes < Infinity) return;
    target.capacityBytes = target.usedBytes;
    endLater(world, [30, 200, 400], "the target has room", () => (target.capacityBytes = Infinity));
    if (randomChance(world.prng, 0.3)) return;
    world.trace(`${site.name} keeps fewer backups`);
    site.settings = { ...site.settings, retention: { last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 } };
    restartAgents(site);
  },
  "the operator discards a history": async (world) => {
    const { ledger, target } = world;
    const { repository } = new Operator(world);
    const contents = await repository.list();
    if (contents.histories.length < 2 || target.refused.size > 0) return;
    const history = randomPick(world.prng, contents.histories);
    world.trace(`it is ${history.id}`);
    world.corruptAt = world.time.now();
    const { usable } = ledger;
    const discardedIds = new Set(history.ownBackups.map(({ id }) => id));
    for (const backup of planDiscard(contents, [history]).toReversed()) await repository.remove(backup);
    const after = findRestorable(ledger.usable);
    const lost = [...findRestorable(usable)].find(
      (backup) => !discardedIds.has(backup.id) && !after.has(backup) && !isMerged(backup, usable),
    );
    if (lost !== undefined)
      throw new Violation(`discarding ${history.id} breaks ${lost.id} of another history`);
  },
} satisfies Record<string, Accident>;
