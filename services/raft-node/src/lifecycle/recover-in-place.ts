import { join } from "node:path";
import {
  recordAfterRecovery,
  findObstacle,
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

/** The outcome of an in-place recovery. If `obstacle` is set, it says why the recovery intent was dropped. */
export type InPlaceOutcome = {
  readonly intent: RecoveryIntent;
  readonly obstacle: IntentObstacle | undefined;
};

/** The files beside the log and the record. The simulation keeps them in memory. */
export interface InPlaceFiles {
  readIntent(): RecoveryIntent | undefined;
  removeIntent(): void;
  corruption(): Corruption | undefined;
  logEnd(start: LogStart): QueryResponses["log"];
  reanchor(log: LogStorage, identity: LogIdentity, hardState: HardState): void;
}

/**
 * Moves the data of a stopped member into the cluster that a recovery creates. The member's start and
 * `quorate recover` may both try it, and the lock of the log lets one of them go first. The recovery intent
 * stays on disk until all steps are durable, and each step may be repeated.
 *
 * @returns "locked": another process has the log open. `undefined`: there is no recovery intent any more.
 */
export async function recoverInPlace(
  records: Pick<DataDirectoryHandle, "nodeDir" | "read" | "write">,
): Promise<InPlaceOutcome | "locked" | undefined> {
  const { nodeDir } = records;
  let failure: unknown;
  await using log = await RocksLogStorage.open({ directory: join(nodeDir, LOG_DIRECTORY) }).catch(
    (error: unknown) => void (failure = error),
  );
  if (failure instanceof StorageLockedError) return "locked";
  // Corruption is left to the start, which reports it. After any other failure, such as a full disk, the
  // recovery intent must stay.
  if (log === undefined && !isCorruption(failure)) throw failure;
  return await applyRecoveryIntent(log, records, {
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
  records: Pick<DataDirectoryHandle, "read" | "write">,
  files: InPlaceFiles,
  tokenKey = generateTokenKey(),
): Promise<InPlaceOutcome | undefined> {
  let record = records.read();
  // An intent in the record comes first, because it may be half carried out.
  const storedIntent = storedRecoveryIntent(record);
  const intent = storedIntent ?? files.readIntent();
  if (intent === undefined) return undefined;
  const logEnd = log === undefined ? "unreadable" : files.logEnd(log.start);
  const obstacle = findObstacle(intent, { record, corruption: files.corruption() }, logEnd);
  if (log !== undefined && obstacle === undefined) {
    const plan = planInPlaceRecovery(log.start, intent, tokenKey);
    if (plan !== undefined) log.changeCluster(plan.identity, plan.write);
    files.reanchor(log, plan?.identity ?? log.start.identity, plan?.write.hardState ?? log.start.hardState);
    record = recordAfterRecovery(record, intent);
    await records.write(record);
  }
  if (storedIntent === undefined) files.removeIntent();
  else await records.write(withoutRecoveryIntent(record));
  return { intent, obstacle };
}
