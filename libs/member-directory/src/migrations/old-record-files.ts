/* eslint-disable quorate/no-blocking-calls -- small files, which change only at the start or in a command */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { MemberRecord } from "@quorate/lifecycle";
import { readJsonFileUnlessCorrupt } from "@quorate/storage";
import * as z from "zod";
import { readAnchor, LOG_DIRECTORY } from "../node/read-anchor";
import { RECORD_FILE, RECORD_FORMAT } from "../record-schema";
import {
  ADMISSION_FILE_SCHEMA,
  FLAT_RECORD_SCHEMA,
  BOOTSTRAP_FILE_SCHEMA,
  upgradeOldFiles,
} from "./flat-record";

export const BOOTSTRAP_FILE = "founding.json";
const ADMISSION_FILE = "admission.json";

const FLAT_RECORD_JSON = {
  format: RECORD_FORMAT,
  schema: FLAT_RECORD_SCHEMA.extend({ format: z.literal(1) }),
};

/**
 * Reads a member's lifecycle record from the old format 1 files in a raft-node's directory. Returns
 * `undefined` if there is no such file. Changes nothing on disk.
 */
export function readOldRecord(dataDir: string): MemberRecord | undefined {
  const record = readJsonFileUnlessCorrupt(join(dataDir, RECORD_FILE), FLAT_RECORD_JSON);
  const bootstrapFile = readJsonFileUnlessCorrupt(join(dataDir, BOOTSTRAP_FILE), {
    format: 1,
    schema: BOOTSTRAP_FILE_SCHEMA,
  });
  const admissionPath = join(dataDir, ADMISSION_FILE);
  const admissionFile = existsSync(admissionPath)
    ? (readJsonFileUnlessCorrupt(admissionPath, { format: 1, schema: ADMISSION_FILE_SCHEMA }) ?? "corrupt")
    : undefined;
  if ((record ?? bootstrapFile ?? admissionFile) === undefined) return undefined;
  const hasLog = existsSync(join(dataDir, LOG_DIRECTORY));
  const needsIdsFromAnchorFile = admissionFile === "corrupt" || record?.failoverOrder !== undefined;
  const anchorFileRecord = needsIdsFromAnchorFile ? readAnchor(dataDir) : undefined;
  return upgradeOldFiles({
    record,
    bootstrap: bootstrapFile,
    admission: admissionFile,
    hasLog,
    anchor: anchorFileRecord,
  });
}

/**
 * Removes the files of the old record format 1. Call this once the record is on disk in the current format.
 * From then on the old files are ignored, so a crash before their removal does no harm.
 */
export function removeOldFiles(dataDir: string): void {
  for (const name of [BOOTSTRAP_FILE, ADMISSION_FILE]) rmSync(join(dataDir, name), { force: true });
}
