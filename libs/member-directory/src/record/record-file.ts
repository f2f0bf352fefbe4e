/* eslint-disable quorate/no-blocking-calls -- small files, which rarely change while a member runs */
import { randomUUID } from "node:crypto";
import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { hasErrorCode } from "@quorate/base";
import { NO_RECORD, type MemberRecord } from "@quorate/lifecycle";
import { jsonWithIds, readJsonFileUnlessCorrupt, writeJsonFile } from "@quorate/storage";
import { readOldRecord, removeOldFiles } from "../migrations/old-record-files";
import { readAnchor, LOG_DIRECTORY } from "../node/read-anchor";
import { MEMBER_RECORD_SCHEMA, RECORD_FILE, RECORD_FORMAT } from "../record-schema";

const RECORD_FILE_FORMAT = { format: RECORD_FORMAT, schema: MEMBER_RECORD_SCHEMA };

/**
 * Reads the member's lifecycle record (identity, membership and recovery state) from a raft-node's directory,
 * without changing anything. If the file is missing or corrupt, the record is inferred from the Raft log.
 *
 * @throws {StorageFormatError} A newer build wrote the file.
 */
export function readRecord(dataDir: string): MemberRecord {
  return readStoredRecord(dataDir) ?? inferRecordFromLog(dataDir);
}

/**
 * Durably writes the member's lifecycle record. An unchanged record isn't rewritten, because a member must be
 * able to start on a full disk.
 */
export function writeRecord(dataDir: string, record: MemberRecord): void {
  const recordOnDisk = readStoredRecord(dataDir);
  if (recordOnDisk !== undefined && isDeepStrictEqual(asJson(recordOnDisk), asJson(record))) return;
  mkdirSync(dataDir, { recursive: true, mode: 0o700 });
  replaceRecord(dataDir, record);
}

/**
 * Rewrites the member's lifecycle record in the current format. If the disk is full, the old file stays until
 * the record next changes or the member next starts.
 */
export function migrateRecord(dataDir: string): void {
  const recordOnDisk = readStoredRecord(dataDir);
  try {
    if (recordOnDisk !== undefined) replaceRecord(dataDir, recordOnDisk);
  } catch (error) {
    if (!hasErrorCode(error, ["ENOSPC", "EDQUOT"])) throw error;
  }
}

export function changeRecord(dataDir: string, change: (record: MemberRecord) => MemberRecord): void {
  writeRecord(dataDir, change(readRecord(dataDir)));
}

/**
 * Returns the id of a data directory in which no member has run yet. If the directory has no id, a random id
 * is generated and stored.
 */
export function ensureDirectoryId(dataDir: string): string {
  const { directoryId = randomUUID() } = readRecord(dataDir);
  changeRecord(dataDir, (record) => ({ ...record, directoryId }));
  return directoryId;
}

/**
 * Returns whether the member in `dataDir` has a Raft log with which it may have voted. If so, the member's
 * data must be kept.
 */
export function hasActiveLog(dataDir: string): boolean {
  return existsSync(join(dataDir, LOG_DIRECTORY)) && readRecord(dataDir).membership.state === "active";
}

function readStoredRecord(dataDir: string): MemberRecord | undefined {
  return readJsonFileUnlessCorrupt(join(dataDir, RECORD_FILE), RECORD_FILE_FORMAT) ?? readOldRecord(dataDir);
}

/**
 * Infers the member's lifecycle record when there is no usable record file. A member with a Raft log may have
 * voted, so it counts as active. A corrupt record file may have held a member id that the leader granted. In
 * that case the id is read from the anchor file, which stores it too.
 */
function inferRecordFromLog(dataDir: string): MemberRecord {
  if (!existsSync(join(dataDir, LOG_DIRECTORY))) return NO_RECORD;
  const admittedId = existsSync(join(dataDir, RECORD_FILE)) ? readAnchor(dataDir)?.memberId : undefined;
  return { ...NO_RECORD, membership: { state: "active", admittedId } };
}

function replaceRecord(dataDir: string, record: MemberRecord): void {
  writeJsonFile(join(dataDir, RECORD_FILE), RECORD_FILE_FORMAT, record);
  removeOldFiles(dataDir);
}

function asJson(record: MemberRecord): unknown {
  return JSON.parse(jsonWithIds(record));
}
