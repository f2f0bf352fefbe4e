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
/** The time within which a restarting member has opened its log again. */
const RESTART_TIMEOUT_MS = 10_000;
const POLL_MS = 200;

/**
 * What a recovery intent must result in: the cluster's id and, for an in-place recovery, the time at which
 * the intent was made.
 */
export interface ExpectedOutcome {
  readonly clusterId: bigint;
  readonly intentTime: number;
}

export function hasPendingRecovery({ directory, nodeDir }: DataDirectoryHandle): boolean {
  return readRestoreIntent(directory) !== undefined || readInPlaceIntent(nodeDir) !== undefined;
}

/**
 * Carries out the recovery intent that is stored in a data directory. A running member sees the intent too,
 * and restarts. It then does the recovery itself, because it would exit if it found its log locked by this
 * command. The command does the recovery only if the member doesn't come back.
 */
export async function finishRecovery(
  dataDir: DataDirectoryHandle,
  expected = readExpectedOutcome(dataDir),
  wasRunning = logLockHolder(dataDir.directory) !== undefined,
): Promise<void> {
  const { directory, nodeDir } = dataDir;
  let obstacle = "Its log says why";
  let downMs = wasRunning ? 0 : Infinity;
  for (let waitedMs = 0; hasPendingRecovery(dataDir); await pause(POLL_MS)) {
    downMs = logLockHolder(directory) === undefined ? downMs + POLL_MS : 0;
    let outcome;
    if (readRestoreIntent(directory)) outcome = await applyRestoreIntent(directory).catch(failRecovery);
    else if (downMs < RESTART_TIMEOUT_MS) outcome = "locked" as const;
    else outcome = await recoverInPlace(dataDir).catch(failRecovery);
    if (typeof outcome === "object" && outcome.obstacle !== undefined)
      obstacle = `The reason: ${OBSTACLE_TEXTS[outcome.obstacle]}. Run the command again`;
    if (outcome === "running" || outcome === "locked") waitedMs += POLL_MS;
    if (waitedMs < STOP_TIMEOUT_MS) continue;
    if (outcome === "running") removeRestoreIntent(directory);
    else removeInPlaceIntent(nodeDir);
    throw new CommandError(
      `The member in ${directory} doesn't answer. Nothing was changed. Stop it, and run the command again.`,
    );
  }
  const { clusterId, intentTime } = expected;
  if (
    readAnchor(nodeDir)?.clusterId !== clusterId ||
    recoveryConfirmedAt(lineageOf(dataDir.read(), clusterId)) < intentTime
  )
    throw new CommandError(
      `The member in ${directory} could not be recovered, and its data are as they were. ${obstacle}.`,
    );
  // Wait until the recovered member runs again. The operator starts the former members next, and they join
  // the new cluster only if it is running by then.
  const willRestart = wasRunning && downMs < RESTART_TIMEOUT_MS;
  for (
    let ms = 0;
    willRestart && logLockHolder(directory) === undefined && ms < STOP_TIMEOUT_MS;
    ms += POLL_MS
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
