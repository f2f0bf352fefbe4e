import { join } from "node:path";
import { afterSuccession, obstacleTo, type Answers, type Fence, type Succession } from "@quorate/lifecycle";
import {
  LOG_DIRECTORY,
  readNodeFolder,
  readSuccessionOrder,
  removeSuccessionOrder,
  type DataPlace,
} from "@quorate/member-folder";
import type { HardState } from "@quorate/raft";
import { StorageLockedError, type LogIdentity, type LogStart, type LogStorage } from "@quorate/storage";
import { RocksLogStorage } from "@quorate/storage-rocksdb";
import { drawTokenKey } from "@quorate/tokens";
import { isDamage } from "../disk/damage";
import { reanchor } from "../startup/force-new-cluster/force-new-cluster";
import { planSuccession } from "../startup/force-new-cluster/plan-new-cluster";
import { logEndOf } from "./measure-copy";

/** `obstacle` says why the order was dropped. */
export type SuccessionOutcome = { readonly succession: Succession; readonly obstacle: string | undefined };

/** The files beside the log and the record. The simulation keeps them in memory. */
export interface SuccessionFiles {
  readOrder(): Succession | undefined;
  removeOrder(): void;
  fence(): Fence | undefined;
  logEnd(start: LogStart): Promise<Answers["log"]>;
  reanchor(log: LogStorage, identity: LogIdentity, hardState: HardState): void;
}

/**
 * Gives the data of a stopped member to the cluster that a recovery makes. The member's start and `quorate recover` may both try it, and the
 * lock of the log lets one of them go first. The order stays on disk until all steps are, and each step may be repeated.
 *
 * @returns "locked": another process has the log open. `undefined`: there is no order any more.
 */
export async function carryOutSuccession(
  records: Pick<DataPlace, "nodeDir" | "read" | "write">,
): Promise<SuccessionOutcome | "locked" | undefined> {
  const { nodeDir } = records;
  let failure: unknown;
  await using log = await RocksLogStorage.open({ directory: join(nodeDir, LOG_DIRECTORY) }).catch(
    (error: unknown) => void (failure = error),
  );
  if (failure instanceof StorageLockedError) return "locked";
  // Damage is left to the start, which reports it. After any other failure, such as a full disk, the order must stay.
  if (log === undefined && !isDamage(failure)) throw failure;
  return await continueLog(log, records, {
    readOrder: () => readSuccessionOrder(nodeDir),
    removeOrder: () => removeSuccessionOrder(nodeDir),
    fence: () => readNodeFolder(nodeDir).fence,
    logEnd: (start) => logEndOf(nodeDir, start),
    reanchor: (...what) => reanchor(nodeDir, ...what),
  });
}

/** Takes the steps of {@link carryOutSuccession}. @param log `undefined`: it is damaged. */
export async function continueLog(
  log: LogStorage | undefined,
  records: Pick<DataPlace, "read" | "write">,
  files: SuccessionFiles,
  tokenKey = drawTokenKey(),
): Promise<SuccessionOutcome | undefined> {
  let record = records.read();
  // The record comes first, because its succession may be half done.
  const succession = record.succession ?? files.readOrder();
  if (succession === undefined) return undefined;
  const isOrder = record.succession === undefined;
  const found = log === undefined ? "unreadable" : await files.logEnd(log.start);
  const obstacle = obstacleTo(succession, { record, fence: files.fence() }, found);
  if (log !== undefined && obstacle === undefined) {
    const plan = planSuccession(log.start, succession, tokenKey);
    if (plan !== undefined) log.refound(plan.identity, plan.write);
    files.reanchor(log, plan?.identity ?? log.start.identity, plan?.write.hardState ?? log.start.hardState);
    record = afterSuccession(record, succession);
    await records.write(record);
  }
  if (isOrder) files.removeOrder();
  else await records.write({ ...record, succession: undefined });
  return { succession, obstacle };
}
