/* eslint-disable quorate/no-blocking-calls -- runs only at the start */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Corruption, DiskState, MemberRecord } from "@quorate/lifecycle";
import { listDataDirectory } from "@quorate/options";
import { ID } from "@quorate/storage";
import { ANCHOR_FILE, readAnchor, LOG_DIRECTORY } from "./node/read-anchor";
import { explainFence, readFence } from "./node/fence-marker";
import { isInstallingStagedData } from "./node/staged-data";
import { hasInPlaceIntent } from "./record/recovery-intent-file";
import { readRecord } from "./record/record-file";
import { isHalfRestored } from "./node/target-directory";
import { isQuarantining, listQuarantined } from "./node/quarantine";
import { RECORD_FILE } from "./record-schema";

/**
 * Reads what a raft-node's directory holds: the lifecycle record, the kind of data, and any unfinished
 * operation or corruption.
 *
 * @throws {StorageFormatError} A newer build wrote the lifecycle record.
 */
export function readNodeDirectory(path: string): DiskState {
  const record = readRecord(path);
  return {
    path,
    record,
    unfinished: findUnfinishedOperation(path, record),
    contents: classifyContents(path, record),
    hasQuarantined: listQuarantined(path).length > 0,
    corruption: readCorruption(path),
  };
}

function findUnfinishedOperation(path: string, { recovery }: MemberRecord): DiskState["unfinished"] {
  if (isQuarantining(path)) return "quarantine";
  if (isInstallingStagedData(path)) return "initial-backup";
  return recovery.state === "applying" || hasInPlaceIntent(path) ? "recovery-in-place" : undefined;
}

function classifyContents(path: string, { membership, directoryId }: MemberRecord): DiskState["contents"] {
  const pathExists = (...names: string[]): boolean => existsSync(join(path, ...names));
  if (isHalfRestored(path)) return "half-restored";
  if (membership.state === "active") return pathExists(LOG_DIRECTORY) ? "member" : "log-lost";
  if (directoryId === undefined) {
    if (pathExists(ANCHOR_FILE) || pathExists("state")) return "log-lost";
    return pathExists() && listDataDirectory(path).some((name) => name !== RECORD_FILE)
      ? "other-files"
      : "empty";
  }
  // A state database without a Raft log means that a takeover from etcd was interrupted. A takeover creates
  // the log last, whereas a normal member creates its log before its state.
  if (pathExists("state") && !pathExists(LOG_DIRECTORY, "CURRENT")) return "half-taken-over";
  if (!pathExists(LOG_DIRECTORY)) return "empty";
  // A member whose log has a term above 0 may have voted, even if its lifecycle record doesn't say that it
  // was active.
  return (readAnchor(path)?.term ?? 0) > 0 ? "member" : "unused-log";
}

function readCorruption(path: string): Corruption | undefined {
  const fenceMarker = readFence(path);
  return (
    fenceMarker && {
      ...fenceMarker,
      memberId: ID.safeParse(fenceMarker.memberId).data,
      explanation: explainFence(path, fenceMarker),
    }
  );
}
