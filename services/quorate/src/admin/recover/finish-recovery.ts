import { messageOf, parseHexId, pause } from "@quorate/base";
import { lineageOf, OBSTACLE_TEXTS } from "@quorate/lifecycle";
import { orderedAt } from "@quorate/lineage";
import { carryOutOrder, readOrder, removeOrder } from "@quorate/member";
import { anchorOf, readInPlaceOrder, removeInPlaceOrder, type DataPlace } from "@quorate/member-folder";
import { recoverInPlace } from "@quorate/raft-node";
import { CommandError } from "../../terminal/command-error";
import { holderOf } from "./survey";

const STOP_MS = 60_000;
/** A member that starts again has its log open again within this time. */
const RESTART_MS = 10_000;
const POLL_MS = 200;

/** The cluster that an order makes, and for an order in place its time. */
export interface Expected {
  readonly clusterId: bigint;
  readonly at: number;
}

export function hasUnfinished({ folder, nodeDir }: DataPlace): boolean {
  return readOrder(folder) !== undefined || readInPlaceOrder(nodeDir) !== undefined;
}

/**
 * Carries out the order that was stored in a directory. A running member sees it too, stops, and starts again. It then does the work
 * itself, because it would end if it found its log locked by this command. The command steps in only if the member stays away.
 */
export async function finishRecovery(
  place: DataPlace,
  expected = expectedIn(place),
  wasRunning = holderOf(place.folder) !== undefined,
): Promise<void> {
  const { folder, nodeDir } = place;
  let obstacle = "Its log says why";
  let awayMs = wasRunning ? 0 : Infinity;
  for (let waitedMs = 0; hasUnfinished(place); await pause(POLL_MS)) {
    awayMs = holderOf(folder) === undefined ? awayMs + POLL_MS : 0;
    const outcome = readOrder(folder)
      ? await carryOutOrder(folder).catch(unchanged)
      : awayMs < RESTART_MS
        ? "locked"
        : await recoverInPlace(place).catch(unchanged);
    if (typeof outcome === "object" && outcome.obstacle !== undefined)
      obstacle = `The reason: ${OBSTACLE_TEXTS[outcome.obstacle]}. Run the command again`;
    if (outcome === "running" || outcome === "locked") waitedMs += POLL_MS;
    if (waitedMs < STOP_MS) continue;
    if (outcome === "running") removeOrder(folder);
    else removeInPlaceOrder(nodeDir);
    throw new CommandError(
      `The member in ${folder} doesn't answer. Nothing was changed. Stop it, and run the command again.`,
    );
  }
  const { clusterId, at } = expected;
  if (anchorOf(nodeDir)?.clusterId !== clusterId || orderedAt(lineageOf(place.read(), clusterId)) < at)
    throw new CommandError(
      `The member in ${folder} could not be recovered, and its data are as they were. ${obstacle}.`,
    );
  // The operator starts the former members next. They give way only if the recovered member runs again by then.
  for (
    let ms = 0;
    wasRunning && awayMs < RESTART_MS && holderOf(folder) === undefined && ms < STOP_MS;
    ms += POLL_MS
  )
    await pause(POLL_MS);
}

function expectedIn({ folder, nodeDir }: DataPlace): Expected {
  const lineage = readInPlaceOrder(nodeDir)?.lineage;
  return lineage === undefined
    ? { clusterId: parseHexId(readOrder(folder)?.clusterId ?? "0"), at: 0 }
    : { clusterId: lineage.clusterId, at: orderedAt(lineage) };
}

export function unchanged(error: unknown): never {
  throw new CommandError(
    `Cannot recover: ${messageOf(error)}. No data were deleted. The command may be repeated.`,
    1,
    { cause: error },
  );
}
