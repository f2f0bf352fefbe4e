import { messageOf, parseHexId, pause } from "@quorate/base";
import { lineageOf, RECOVERY_OBSTACLE_TEXTS } from "@quorate/lifecycle";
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

/** How long the command waits for a running member to stop or restart for the recovery. */
const MEMBER_WAIT_TIMEOUT_MS = 60_000;
/** How long a restarting member may take to open its Raft log again. */
const RESTART_TIMEOUT_MS = 10_000;
const POLL_INTERVAL_MS = 200;

/** What a data directory must show once its recovery has succeeded. */
export interface ExpectedOutcome {
  /** The id of the new cluster. */
  readonly clusterId: bigint;
  /**
   * When the operator confirmed the recovery, if it uses the member's data in place. 0 if it restores another
   * copy.
   */
  readonly intentTime: number;
}

export function hasPendingRecovery({ directory, nodeDir }: DataDirectoryHandle): boolean {
  return readRestoreIntent(directory) !== undefined || readInPlaceIntent(nodeDir) !== undefined;
}

/**
 * Carries out a recovery that has been confirmed and recorded in a data directory.
 *
 * A running member notices that record, restarts, and does the recovery itself. This function leaves the work
 * to the member, because the member would exit if this process had locked its Raft log. The function does the
 * recovery only if the member doesn't come back.
 */
export async function finishRecovery(
  dataDir: DataDirectoryHandle,
  expectedOutcome = readExpectedOutcome(dataDir),
  wasMemberRunning = logLockHolder(dataDir.directory) !== undefined,
): Promise<void> {
  const { directory, nodeDir } = dataDir;
  let failureHint = "Its log says why";
  let memberDownMs = wasMemberRunning ? 0 : Infinity;
  for (let waitedMs = 0; hasPendingRecovery(dataDir); await pause(POLL_INTERVAL_MS)) {
    memberDownMs = logLockHolder(directory) === undefined ? memberDownMs + POLL_INTERVAL_MS : 0;
    let attemptOutcome;
    if (readRestoreIntent(directory))
      attemptOutcome = await applyRestoreIntent(directory).catch(rethrowRecoveryError);
    else if (memberDownMs < RESTART_TIMEOUT_MS) attemptOutcome = "locked" as const;
    else attemptOutcome = await recoverInPlace(dataDir).catch(rethrowRecoveryError);
    if (typeof attemptOutcome === "object" && attemptOutcome.obstacle !== undefined)
      failureHint = `The reason: ${RECOVERY_OBSTACLE_TEXTS[attemptOutcome.obstacle]}. Run the command again`;
    if (attemptOutcome === "running" || attemptOutcome === "locked") waitedMs += POLL_INTERVAL_MS;
    if (waitedMs < MEMBER_WAIT_TIMEOUT_MS) continue;
    if (attemptOutcome === "running") removeRestoreIntent(directory);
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
  const willRestart = wasMemberRunning && memberDownMs < RESTART_TIMEOUT_MS;
  for (
    let waitedMs = 0;
    willRestart && logLockHolder(directory) === undefined && waitedMs < MEMBER_WAIT_TIMEOUT_MS;
    waitedMs += POLL_INTERVAL_MS
  )
    await pause(POLL_INTERVAL_MS);
}

function readExpectedOutcome({ directory, nodeDir }: DataDirectoryHandle): ExpectedOutcome {
  const lineage = readInPlaceIntent(nodeDir)?.lineage;
  return lineage === undefined
    ? { clusterId: parseHexId(readRestoreIntent(directory)?.clusterId ?? "0"), intentTime: 0 }
    : { clusterId: lineage.clusterId, intentTime: recoveryConfirmedAt(lineage) };
}

/** Rethrows an error of a recovery step, with the assurance that no data were deleted. */
export function rethrowRecoveryError(error: unknown): never {
  throw new CommandError(
    `Cannot recover: ${messageOf(error)}. No data were deleted. The command may be repeated.`,
    1,
    { cause: error },
  );
}
