/* eslint-disable quorate/no-blocking-calls -- small files, which change only at the start or in a command */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { MemberRecord } from "@quorate/lifecycle";
import { readJsonFileUnlessCorrupt } from "@quorate/storage";
import * as z from "zod";
import { readAnchor, LOG_DIRECTORY } from "../node/read-anchor";
import { RECORD_FILE, RECORD_FORMAT } from "../record-schema";
import { ADMISSION_FILE_SCHEMA, FLAT_RECORD, BOOTSTRAP_FILE_SCHEMA, upgradeOldFiles } from "./flat-record";

export const BOOTSTRAP_FILE = "founding.json";
const ADMISSION_FILE = "admission.json";

const FLAT_RECORD_JSON = { format: RECORD_FORMAT, schema: FLAT_RECORD.extend({ format: z.literal(1) }) };

/**
 * Returns the record of a raft-node's directory in format 1, or `undefined` if it has no file of that format.
 * Changes nothing.
 */
export function readOldRecord(dataDir: string): MemberRecord | undefined {
  const record = readJsonFileUnlessCorrupt(join(dataDir, RECORD_FILE), FLAT_RECORD_JSON);
  const bootstrap = readJsonFileUnlessCorrupt(join(dataDir, BOOTSTRAP_FILE), {
    format: 1,
    schema: BOOTSTRAP_FILE_SCHEMA,
  });
  const admissionPath = join(dataDir, ADMISSION_FILE);
  const admission = existsSync(admissionPath)
    ? (readJsonFileUnlessCorrupt(admissionPath, { format: 1, schema: ADMISSION_FILE_SCHEMA }) ?? "corrupt")
    : undefined;
  if ((record ?? bootstrap ?? admission) === undefined) return undefined;
  const hasLog = existsSync(join(dataDir, LOG_DIRECTORY));
  const needsAnchor = admission === "corrupt" || record?.failoverOrder !== undefined;
  const anchor = needsAnchor ? readAnchor(dataDir) : undefined;
  return upgradeOldFiles({ record, bootstrap, admission, hasLog, anchor });
}

/**
 * Removes the format 1 files. Call it once the record is on disk in the current format. They are ignored from
 * then on, so a crash in between does no harm.
 */
export function removeOldFiles(dataDir: string): void {
  for (const name of [BOOTSTRAP_FILE, ADMISSION_FILE]) rmSync(join(dataDir, name), { force: true });
}
