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
 * Returns what a raft-node's directory holds.
 *
 * @throws {StorageFormatError} A newer build wrote its record.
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
  const has = (...names: string[]): boolean => existsSync(join(path, ...names));
  if (isHalfRestored(path)) return "half-restored";
  if (membership.state === "active") return has(LOG_DIRECTORY) ? "member" : "log-lost";
  if (directoryId === undefined) {
    if (has(ANCHOR_FILE) || has("state")) return "log-lost";
    return has() && listDataDirectory(path).some((name) => name !== RECORD_FILE) ? "other-files" : "empty";
  }
  // A member creates its log before its state. A takeover creates the log last, when the state is complete.
  if (has("state") && !has(LOG_DIRECTORY, "CURRENT")) return "half-taken-over";
  if (!has(LOG_DIRECTORY)) return "empty";
  // A log with a term may have voted, whatever the record says.
  return (readAnchor(path)?.term ?? 0) > 0 ? "member" : "unused-log";
}

function readCorruption(path: string): Corruption | undefined {
  const marker = readFence(path);
  return (
    marker && {
      ...marker,
      memberId: ID.safeParse(marker.memberId).data,
      explanation: explainFence(path, marker),
    }
  );
}
