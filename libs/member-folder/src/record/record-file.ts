/* eslint-disable quorate/no-blocking-calls -- small files, which rarely change while a member runs */
import { randomUUID } from "node:crypto";
import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import type { MemberRecord } from "@quorate/lifecycle";
import { writeJsonFile } from "@quorate/storage";
import { anchorOf, LOG_DIRECTORY } from "../node/anchor-of";
import { exportToNodeFiles, readUnlessDamaged, withNodeFiles } from "./earlier-builds";
import { decodeRecord, encodeRecord, type StoredRecord } from "./record-codec";
import { RECORD } from "./record-schema";

/** Holds a member's record. It lies in the raft-node's directory, and moves with its data. */
export const RECORD_FILE = "lifecycle.json";
export const RECORD_FORMAT = 1;

const RECORD_JSON = { format: RECORD_FORMAT, schema: RECORD };

/**
 * A damaged file counts as missing. Then the files for earlier builds count, or else the log alone.
 *
 * @throws {StorageFormatError} A newer build wrote a file.
 */
export function readRecord(dataDir: string): MemberRecord {
  return decodeRecord(readStoredRecord(dataDir), () => anchorOf(dataDir)?.clusterId);
}

export function readStoredRecord(dataDir: string): StoredRecord {
  return withNodeFiles(dataDir, readUnlessDamaged(join(dataDir, RECORD_FILE), RECORD_JSON));
}

/** Writes the files whose contents change. They are on disk when this returns. */
export function writeRecord(dataDir: string, record: MemberRecord): void {
  mkdirSync(dataDir, { recursive: true, mode: 0o700 });
  const stored = encodeRecord(record);
  // The own file comes first. If a kill follows, the exported files say that the step is still to be done.
  writeJsonFile(join(dataDir, RECORD_FILE), RECORD_JSON, stored);
  exportToNodeFiles(dataDir, stored);
}

export function changeRecord(dataDir: string, change: (record: MemberRecord) => MemberRecord): void {
  writeRecord(dataDir, change(readRecord(dataDir)));
}

/** Returns the id of a directory in which no member has begun yet. Draws it if it is missing. */
export function directoryIdOf(dataDir: string): string {
  const { directoryId = randomUUID() } = readRecord(dataDir);
  changeRecord(dataDir, (record) => ({ ...record, directoryId }));
  return directoryId;
}

/** Whether the member in `dataDir` has a log with which it may have voted. If so, its data must be kept. */
export function hasBegun(dataDir: string): boolean {
  return existsSync(join(dataDir, LOG_DIRECTORY)) && readRecord(dataDir).membership.state === "active";
}
