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
import { RECORD, RECORD_FILE, RECORD_FORMAT } from "../record-schema";

const RECORD_JSON = { format: RECORD_FORMAT, schema: RECORD };

/**
 * Returns the record in a raft-node's directory, and changes nothing there. If the file is missing or
 * corrupt, the record is inferred from the log.
 *
 * @throws {StorageFormatError} A newer build wrote the file.
 */
export function readRecord(dataDir: string): MemberRecord {
  return storedRecord(dataDir) ?? inferRecordFromLog(dataDir);
}

/**
 * The record is on disk when this returns. An unchanged one isn't written, because a member must be able to
 * start on a full disk.
 */
export function writeRecord(dataDir: string, record: MemberRecord): void {
  const stored = storedRecord(dataDir);
  if (stored !== undefined && isDeepStrictEqual(asJson(stored), asJson(record))) return;
  mkdirSync(dataDir, { recursive: true, mode: 0o700 });
  replaceRecord(dataDir, record);
}

/**
 * Rewrites a record of an older format in the current one. On a full disk it stays as it is, until its next
 * change or the next start.
 */
export function migrateRecord(dataDir: string): void {
  const stored = storedRecord(dataDir);
  try {
    if (stored !== undefined) replaceRecord(dataDir, stored);
  } catch (error) {
    if (!hasErrorCode(error, ["ENOSPC", "EDQUOT"])) throw error;
  }
}

export function changeRecord(dataDir: string, change: (record: MemberRecord) => MemberRecord): void {
  writeRecord(dataDir, change(readRecord(dataDir)));
}

/** Returns the id of a directory in which no member has run yet. If it has none, a random one is stored. */
export function ensureDirectoryId(dataDir: string): string {
  const { directoryId = randomUUID() } = readRecord(dataDir);
  changeRecord(dataDir, (record) => ({ ...record, directoryId }));
  return directoryId;
}

/** Whether the member in `dataDir` has a log with which it may have voted. If so, its data must be kept. */
export function hasActiveLog(dataDir: string): boolean {
  return existsSync(join(dataDir, LOG_DIRECTORY)) && readRecord(dataDir).membership.state === "active";
}

function storedRecord(dataDir: string): MemberRecord | undefined {
  return readJsonFileUnlessCorrupt(join(dataDir, RECORD_FILE), RECORD_JSON) ?? readOldRecord(dataDir);
}

/**
 * Infers the record when there is no usable file. A member with a log may have voted. A corrupt record may
 * have held an id that the leader granted, so the id in the anchor is used then.
 */
function inferRecordFromLog(dataDir: string): MemberRecord {
  if (!existsSync(join(dataDir, LOG_DIRECTORY))) return NO_RECORD;
  const admittedId = existsSync(join(dataDir, RECORD_FILE)) ? readAnchor(dataDir)?.memberId : undefined;
  return { ...NO_RECORD, membership: { state: "active", admittedId } };
}

function replaceRecord(dataDir: string, record: MemberRecord): void {
  writeJsonFile(join(dataDir, RECORD_FILE), RECORD_JSON, record);
  removeOldFiles(dataDir);
}

function asJson(record: MemberRecord): unknown {
  return JSON.parse(jsonWithIds(record));
}
