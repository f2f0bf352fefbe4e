import { randomPick } from "@quorate/base";

import { eventually } from "../../../harness/eventually";
import { leaderOf, waitForAppliedIndex } from "../../../harness/member-states";
import { crashWithPowerLoss } from "./disk";
import { shuffled, leaderOrAnyMember, type Nemesis, type NemesisContext } from "../nemesis";

/* Sequences of faults that broke other systems. */

const STEP_MS = 10_000;
/** More writes than members keep in their logs here: see `LOG_KEEP_ENTRIES`. */
const ENTRIES_MISSED = 400;
const ENTRIES_WRITTEN = 20;
const SNAPSHOT_WITHIN_MS = 60_000;

/**
 * A flag of every raft-node. The value is so low that a member needs a snapshot after a few seconds offline.
 */
export const LOG_KEEP_ENTRIES = 200;

/**
 * Pauses a minority while the others acknowledge writes. Then one of the others loses its unsynced data, and
 * restarts while only the minority runs. The two are a majority, so one of them must have every acknowledged
 * write. This sequence caused a split brain in NATS JetStream.
 */
export function minorityWakes(context: NemesisContext): Nemesis {
  const { cluster, prng } = context;
  let names: readonly string[] = [];
  return {
    async start() {
      const leader = await leaderOrAnyMember(context);
      const [pausedFollower, third] = shuffled(
        prng,
        cluster.members.filter((name) => name !== leader),
      );
      if (pausedFollower === undefined || third === undefined) return "too few members to wake a minority";
      names = [leader, pausedFollower, third];
      await cluster.control("pause", pausedFollower);
      await waitForEntries(context, leader, ENTRIES_WRITTEN);
      await cluster.control("pause", leader);
      await crashWithPowerLoss(context, [third]);
      await cluster.control("start", third);
      await cluster.control("resume", pausedFollower);
      return `${pausedFollower} slept, ${third} lost its power and wakes with it, ${leader} sleeps`;
    },
    async heal() {
      for (const name of names) {
        await cluster.control("resume", name);
        await cluster.control("start", name);
      }
    },
  };
}

/**
 * Isolates a member until the others have compacted the entries that it misses, so that it needs a snapshot.
 */
export function blackholeUntilSnapshot(context: NemesisContext): Nemesis {
  const { cluster, prng } = context;
  let name = "";
  return {
    async start() {
      const leader = await leaderOrAnyMember(context);
      const followers = cluster.members.filter((member) => member !== leader);
      if (followers.length === 0) return "nobody to cut off";
      name = randomPick(prng, followers);
      for (const link of cluster.linksOf(name)) {
        link.shape("forth", { blocked: true });
        link.shape("back", { blocked: true });
      }
      return `${name} hears nothing until it needs a snapshot`;
    },
    async heal() {
      if (name === "") return;
      const leader = await leaderOf(cluster, SNAPSHOT_WITHIN_MS).catch(() => undefined);
      if (leader !== undefined) await waitForEntries(context, leader, ENTRIES_MISSED);
      for (const link of cluster.linksOf(name)) link.heal();
      await eventually(`${name} to be alive`, { withinMs: SNAPSHOT_WITHIN_MS }, async () =>
        waitForAppliedIndex(cluster, name, 0, 1000),
      );
    },
  };
}

/** Lets clients write for a while. Writes may fail if other faults are active. */
async function waitForEntries({ cluster }: NemesisContext, leader: string, count: number): Promise<void> {
  try {
    const { appliedIndex } = await waitForAppliedIndex(cluster, leader, 0, STEP_MS);
    await waitForAppliedIndex(cluster, leader, appliedIndex + count, STEP_MS);
  } catch {
    // The rest of the sequence is still worth running.
  }
}
