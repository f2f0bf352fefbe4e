import { join } from "node:path";
import {
  recordAfterRecovery,
  findIntentObstacle,
  storedRecoveryIntent,
  withoutRecoveryIntent,
  type QueryResponses,
  type Corruption,
  type RecoveryIntent,
  type IntentObstacle,
} from "@quorate/lifecycle";
import {
  LOG_DIRECTORY,
  readNodeDirectory,
  readInPlaceIntent,
  removeInPlaceIntent,
  type DataDirectoryHandle,
} from "@quorate/member-directory";
import type { HardState } from "@quorate/raft";
import { StorageLockedError, type LogIdentity, type LogStart, type LogStorage } from "@quorate/storage";
import { RocksLogStorage } from "@quorate/storage-rocksdb";
import { generateTokenKey } from "@quorate/tokens";
import { isCorruption } from "../disk/corruption";
import { reanchor } from "../startup/force-new-cluster/force-new-cluster";
import { planInPlaceRecovery } from "../startup/force-new-cluster/plan-new-cluster";
import { toLogOwnerAndEnd } from "./measure-data";

/**
 * The outcome of an in-place recovery, which moves a member's existing data into a new cluster. If `obstacle`
 * is set, the requested recovery was dropped for that reason.
 */
export type InPlaceOutcome = {
  readonly intent: RecoveryIntent;
  readonly obstacle: IntentObstacle | undefined;
};

/**
 * Access to the files that an in-place recovery needs, apart from the Raft log and the member record
 * (`lifecycle.json`). Simulation tests keep these files in memory.
 */
export interface InPlaceFiles {
  /** Reads the recovery intent: the stored request to recover. */
  readIntent(): RecoveryIntent | undefined;
  removeIntent(): void;
  corruption(): Corruption | undefined;
  /** Returns the member and cluster that own the log, and the log's last entry. */
  logEnd(start: LogStart): QueryResponses["log"];
  /** Rewrites the anchor file, so that it matches the log's new identity and hard state. */
  reanchor(log: LogStorage, identity: LogIdentity, hardState: HardState): void;
}

/**
 * Moves the data of a stopped member into the cluster that a recovery creates. The starting member and
 * `quorate recover` may both try this, and the lock on the Raft log lets one of them go first. The recovery
 * intent (the stored request to recover) stays on disk until all steps are durable, and each step may be
 * repeated.
 *
 * @returns "locked": another process has the log open. `undefined`: there is no recovery intent any more.
 */
export async function recoverInPlace(
  recordStore: Pick<DataDirectoryHandle, "nodeDir" | "read" | "write">,
): Promise<InPlaceOutcome | "locked" | undefined> {
  const { nodeDir } = recordStore;
  let openError: unknown;
  await using log = await RocksLogStorage.open({ directory: join(nodeDir, LOG_DIRECTORY) }).catch(
    (error: unknown) => void (openError = error),
  );
  if (openError instanceof StorageLockedError) return "locked";
  // Corruption is ignored here, because the later startup steps report it. After any other failure, such as a
  // full disk, the recovery request must stay on disk for another try.
  if (log === undefined && !isCorruption(openError)) throw openError;
  return await applyRecoveryIntent(log, recordStore, {
    readIntent: () => readInPlaceIntent(nodeDir),
    removeIntent: () => removeInPlaceIntent(nodeDir),
    corruption: () => readNodeDirectory(nodeDir).corruption,
    logEnd: toLogOwnerAndEnd,
    reanchor: (...args) => reanchor(nodeDir, ...args),
  });
}

/**
 * Performs the steps of {@link recoverInPlace} on an open log.
 *
 * @param log `undefined` if the log is corrupt.
 */
export async function applyRecoveryIntent(
  log: LogStorage | undefined,
  recordStore: Pick<DataDirectoryHandle, "read" | "write">,
  files: InPlaceFiles,
  tokenKey = generateTokenKey(),
): Promise<InPlaceOutcome | undefined> {
  let record = recordStore.read();
  // A recovery intent (the request to recover) can be stored in the member record or in a file of its own.
  // The one in the record takes priority, because its recovery may be half done.
  const storedIntent = storedRecoveryIntent(record);
  const recoveryIntent = storedIntent ?? files.readIntent();
  if (recoveryIntent === undefined) return undefined;
  const logEnd = log === undefined ? "unreadable" : files.logEnd(log.start);
  const obstacle = findIntentObstacle(recoveryIntent, { record, corruption: files.corruption() }, logEnd);
  if (log !== undefined && obstacle === undefined) {
    const plan = planInPlaceRecovery(log.start, recoveryIntent, tokenKey);
    if (plan !== undefined) log.changeCluster(plan.identity, plan.write);
    files.reanchor(log, plan?.identity ?? log.start.identity, plan?.write.hardState ?? log.start.hardState);
    record = recordAfterRecovery(record, recoveryIntent);
    await recordStore.write(record);
  }
  if (storedIntent === undefined) files.removeIntent();
  else await recordStore.write(withoutRecoveryIntent(record));
  return { intent: recoveryIntent, obstacle };
}
