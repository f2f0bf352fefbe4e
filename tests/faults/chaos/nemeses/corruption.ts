import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

import { randomPick } from "@quorate/base";

import { corruptData, type Corruption } from "../../../e2e/corruption/disk-corruption";
import { run } from "../../../harness/child-process";
import { eventually } from "../../../harness/eventually";
import { leaderOf, waitForAppliedIndex } from "../../../harness/member-states";
import { markAllDurable } from "../../../harness/power-loss";
import { nodeExecutable, serviceMain } from "../../../harness/repository";
import { chooseVictims, type Nemesis, type NemesisContext } from "../nemesis";

const HEALED_WITHIN_MS = 90_000;
const STATUS_TIMEOUT_MS = 2000;
/** The time for writes before the corruption, so that the log has entries to lose. */
const WRITES_MS = 500;

/**
 * The kinds of corruption. A member recovers from them by itself, or, if only its state is corrupt, by
 * `quorate member recover`.
 */
const CORRUPTIONS: Readonly<Record<string, Corruption>> = {
  "a bit of its log": corruptData.logWalFlip,
  "a bit near the end of its log": corruptData.logWalFlipNearEnd,
  "a stretch of its log": corruptData.logWalErased,
  "half of its log": corruptData.logWalCut,
  "the last bytes of its log": corruptData.logWalTorn,
  "the newest file of its log": corruptData.logWalRemoved,
  "a slot of its anchor": corruptData.anchorSlot,
  "a bit of its state": corruptData.stateWalFlip,
  "the newest file of its state": corruptData.stateWalRemoved,
  "what its state begins with": (memberDir) =>
    writeFileSync(join(memberDir, "state", "CURRENT"), "MANIFEST-that-is-not-there\n"),
};

/** Corrupts files of one member. The next member may be corrupted only after this one has all data again. */
export function corruption(context: NemesisContext): Nemesis {
  const { cluster, prng } = context;
  let victim: string | undefined;
  return {
    async start() {
      [victim] = await chooseVictims(context, randomPick(prng, ["one", "leader"] as const));
      await cluster.control("kill", victim!);
      // The restart moves write-ahead logs into tables. Without it a corrupt log would take the member's
      // identity, and the member would have to be replaced.
      await recoverMember(context, victim!);
      await pause(WRITES_MS);
      await cluster.control("kill", victim!);
      const kind = randomPick(prng, Object.keys(CORRUPTIONS));
      const description = corruptFiles(CORRUPTIONS[kind]!, cluster.memberDir(victim!))
        ? kind
        : `nothing (no ${kind})`;
      await cluster.control("start", victim!);
      return `damaged ${description} of ${victim}`;
    },
    async heal() {
      if (victim !== undefined) await recoverMember(context, victim);
    },
  };
}

/** @returns Whether there was a file to corrupt. */
function corruptFiles(corrupt: Corruption, memberDir: string): boolean {
  try {
    corrupt(memberDir);
    // The corruption is on the disk itself, so a power loss doesn't undo it.
    markAllDurable(memberDir);
    return true;
  } catch (error) {
    if ((error as Error).message.startsWith("There is no file")) return false;
    throw error;
  }
}

/**
 * Starts a member until it has the leader's data, and runs the documented command if the member asks for it.
 */
export async function recoverMember({ cluster }: NemesisContext, name: string): Promise<void> {
  await cluster.control("start", name);
  await eventually(`${name} to be whole`, { withinMs: HEALED_WITHIN_MS }, async () => {
    if (cluster.supervisorOf(name).fatalExitCode !== undefined) {
      const memberDir = cluster.memberDir(name);
      if (readdirSync(memberDir).includes("fenced.json"))
        await run(nodeExecutable, [serviceMain("quorate"), "member", "recover", "--data-dir", memberDir], {
          timeoutMs: HEALED_WITHIN_MS,
        });
      markAllDurable(memberDir);
      await cluster.control("start", name);
    }
    const leader = await leaderOf(cluster, STATUS_TIMEOUT_MS);
    const { appliedIndex } = await waitForAppliedIndex(cluster, leader, 0, STATUS_TIMEOUT_MS);
    return waitForAppliedIndex(cluster, name, appliedIndex, STATUS_TIMEOUT_MS);
  });
}
