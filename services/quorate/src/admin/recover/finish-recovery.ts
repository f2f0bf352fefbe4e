import { messageOf, parseHexId, pause } from "@quorate/base";
import { lineageOf, OBSTACLE_TEXTS } from "@quorate/lifecycle";
import { recoveryConfirmedAt } from "@quorate/lineage";
import { applyRestoreIntent, readRestoreIntent, removeRestoreIntent } from "@quorate/member";
import {
  readAnchor,
  readInPlaceIntent,
  removeInPlaceIntent,
  type DataDirectoryHandle,
} from "@quorate/member-directory";
import { recoverInPlace } from "@quorate/raft-node";
import { CommandError } from "../../terminal/command-error";
import { logLockHolder } from "./survey";

const STOP_TIMEOUT_MS = 60_000;
/** How long a restarting member may take to open its Raft log again. */
const RESTART_TIMEOUT_MS = 10_000;
const POLL_MS = 200;

/**
 * The result that a stored recovery intent (the on-disk record of a confirmed recovery) must produce. The
 * result has the new cluster's id and, for an in-place recovery, the time at which the operator confirmed it.
 */
export interface ExpectedOutcome {
  readonly clusterId: bigint;
  readonly intentTime: number;
}

export function hasPendingRecovery({ directory, nodeDir }: DataDirectoryHandle): boolean {
  return readRestoreIntent(directory) !== undefined || readInPlaceIntent(nodeDir) !== undefined;
}

/**
 * Carries out the recovery that is recorded in a data directory as a recovery intent. A running member also
 * sees that record, restarts, and does the recovery itself. This command leaves the work to the member, which
 * would exit if it found its log locked by the command. The command does the recovery only if the member
 * doesn't come back.
 */
export async function finishRecovery(
  dataDir: DataDirectoryHandle,
  expectedOutcome = readExpectedOutcome(dataDir),
  wasRunning = logLockHolder(dataDir.directory) !== undefined,
): Promise<void> {
  const { directory, nodeDir } = dataDir;
  let failureHint = "Its log says why";
  let memberDownMs = wasRunning ? 0 : Infinity;
  for (let waitedMs = 0; hasPendingRecovery(dataDir); await pause(POLL_MS)) {
    memberDownMs = logLockHolder(directory) === undefined ? memberDownMs + POLL_MS : 0;
    let outcome;
    if (readRestoreIntent(directory)) outcome = await applyRestoreIntent(directory).catch(failRecovery);
    else if (memberDownMs < RESTART_TIMEOUT_MS) outcome = "locked" as const;
    else outcome = await recoverInPlace(dataDir).catch(failRecovery);
    if (typeof outcome === "object" && outcome.obstacle !== undefined)
      failureHint = `The reason: ${OBSTACLE_TEXTS[outcome.obstacle]}. Run the command again`;
    if (outcome === "running" || outcome === "locked") waitedMs += POLL_MS;
    if (waitedMs < STOP_TIMEOUT_MS) continue;
    if (outcome === "running") removeRestoreIntent(directory);
    else removeInPlaceIntent(nodeDir);
    throw new CommandError(
      `The member in ${directory} doesn't answer. Nothing was changed. Stop it, and run the command again.`,
    );
  }
  const { clusterId, intentTime } = expectedOutcome;
  if (
    readAnchor(nodeDir)?.clusterId !== clusterId ||
    recoveryConfirmedAt(lineageOf(dataDir.read(), clusterId)) < intentTime
  )
    throw new CommandError(
      `The member in ${directory} could not be recovered, and its data are as they were. ${failureHint}.`,
    );
  // Wait until the recovered member runs again. The operator starts the former members next, and they join
  // the new cluster only if it is running by then.
  const willRestart = wasRunning && memberDownMs < RESTART_TIMEOUT_MS;
  for (
    let waitedMs = 0;
    willRestart && logLockHolder(directory) === undefined && waitedMs < STOP_TIMEOUT_MS;
    waitedMs += POLL_MS
  )
    await pause(POLL_MS);
}

function readExpectedOutcome({ directory, nodeDir }: DataDirectoryHandle): ExpectedOutcome {
  const lineage = readInPlaceIntent(nodeDir)?.lineage;
  return lineage === undefined
    ? { clusterId: parseHexId(readRestoreIntent(directory)?.clusterId ?? "0"), intentTime: 0 }
    : { clusterId: lineage.clusterId, intentTime: recoveryConfirmedAt(lineage) };
}

/** Rethrows an error of a recovery step, with the assurance that no data were deleted. */
export function failRecovery(error: unknown): never {
  throw new CommandError(
    `Cannot recover: ${messageOf(error)}. No data were deleted. The command may be repeated.`,
    1,
    { cause: error },
  );
}
