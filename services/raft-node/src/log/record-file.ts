/* eslint-disable quorate/no-blocking-calls -- small files, which change only at the start or in a command */
import { randomUUID } from "node:crypto";
import { existsSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { MemberRecord } from "@quorate/lifecycle";
import {
  DamagedJsonError,
  ID,
  readJsonFile,
  TEXTS_BY_ID,
  writeJsonFile,
  type JsonFormat,
} from "@quorate/storage";
import * as z from "zod";
import { anchorOf, LOG_DIRECTORY } from "./log-end";

/*
 * `lifecycle.json` in the raft-node's directory holds a member's record, and moves with its data.
 *
 * A member may go back to an earlier build, which knows only `founding.json` and `admission.json`. So their fields are
 * written there too, and win: that build may have changed them.
 */

export const RECORD_FILE = "lifecycle.json";
export const RECORD_FORMAT = 1;
export const FOUNDING_FORMAT = 1;
export const ADMISSION_FORMAT = 1;
export const FOUNDING_FILE = "founding.json";
const ADMISSION_FILE = "admission.json";

const COUNT = z.number().optional();
const URLS = z.array(z.string());
const HISTORY = z.object({ clusterId: ID, mark: COUNT });
const FORK = z.object({ term: z.number(), index: z.number(), revision: z.number() });
const ANCESTORS = z.array(HISTORY.extend({ fork: FORK.optional() }));
const ADMISSION = z.object({ memberId: ID, isGranted: z.boolean() });
/** The fields of an agreement, as founders store it and tell it to each other. */
export const AGREEMENT = z.object({
  clusterId: ID,
  hasInitialBackup: z.boolean().optional(),
  directories: TEXTS_BY_ID.prefault({}),
});
const FOUNDING = AGREEMENT.partial().extend({ directoryId: z.string(), hasBegun: z.boolean() });
const RECORD = z.object({
  directoryId: z.string().optional(),
  hasBegun: z.boolean(),
  identity: z
    .object({
      ...{ name: z.string(), memberId: ID, clusterId: ID, cluster: z.string() },
      ...{ origin: z.enum(["founder", "joined"]), hasRun: z.boolean(), peers: URLS },
    })
    .optional(),
  lineage: HISTORY.extend({ ancestors: ANCESTORS }).optional(),
  agreement: AGREEMENT.optional(),
  admission: ADMISSION.optional(),
  retirement: z
    .object({
      cause: z.enum(["rolled-back", "diverged", "removed", "replaced"]),
      clusterId: ID,
      fromIndex: COUNT,
      kept: z.object({ fromRevision: COUNT, toRevision: COUNT }).optional(),
    })
    .optional(),
  rejoin: URLS.optional(),
  rivalId: ID.optional(),
  peerUrls: URLS.optional(),
  formerPeers: URLS.optional(),
});

const RECORD_JSON = { format: RECORD_FORMAT, schema: RECORD };
const FOUNDING_JSON = { format: FOUNDING_FORMAT, schema: FOUNDING };
const ADMISSION_JSON = { format: ADMISSION_FORMAT, schema: ADMISSION };

/**
 * A damaged file counts as missing. Then the other files count, or else the log alone.
 *
 * @throws {StorageFormatError} A newer build wrote a file.
 */
export function readRecord(dataDir: string): MemberRecord {
  const founding = readUnlessDamaged(join(dataDir, FOUNDING_FILE), FOUNDING_JSON);
  const found = readUnlessDamaged(join(dataDir, RECORD_FILE), RECORD_JSON);
  const stored = founding === undefined || founding.directoryId === found?.directoryId ? found : undefined;
  const hasLog = existsSync(join(dataDir, LOG_DIRECTORY));
  const admission = existsSync(join(dataDir, ADMISSION_FILE))
    ? (readUnlessDamaged(join(dataDir, ADMISSION_FILE), ADMISSION_JSON) ??
      stored?.admission ??
      admissionInAnchor(dataDir))
    : stored?.hasBegun === true
      ? stored.admission
      : undefined;
  if (founding === undefined) return { ...stored, admission, hasBegun: stored?.hasBegun === true || hasLog };
  const {
    directoryId,
    hasBegun,
    clusterId,
    hasInitialBackup,
    directories = new Map<bigint, string>(),
  } = founding;
  const agreement = clusterId === undefined ? undefined : { clusterId, directories, hasInitialBackup };
  return { ...stored, directoryId, hasBegun: hasBegun || stored?.hasBegun === true, agreement, admission };
}

/** Writes the files whose contents change. They are on disk when this returns. */
export function writeRecord(dataDir: string, record: MemberRecord): void {
  const { directoryId, hasBegun, agreement, admission } = record;
  mkdirSync(dataDir, { recursive: true, mode: 0o700 });
  // The own file comes first. If a kill follows, the older files say that the step is still to be done.
  writeJsonFile(join(dataDir, RECORD_FILE), RECORD_JSON, record);
  if (directoryId !== undefined)
    writeJsonFile(join(dataDir, FOUNDING_FILE), FOUNDING_JSON, { directoryId, hasBegun, ...agreement });
  if (admission === undefined) rmSync(join(dataDir, ADMISSION_FILE), { force: true });
  else writeJsonFile(join(dataDir, ADMISSION_FILE), ADMISSION_JSON, admission);
}

export function changeRecord(dataDir: string, changes: Partial<MemberRecord>): void {
  writeRecord(dataDir, { ...readRecord(dataDir), ...changes });
}

/** Returns the id of a directory in which no member has begun yet. Draws it if it is missing. */
export function directoryIdOf(dataDir: string): string {
  const { directoryId = randomUUID() } = readRecord(dataDir);
  changeRecord(dataDir, { directoryId });
  return directoryId;
}

/** Whether the member in `dataDir` has a log with which it may have voted. If so, its data must be kept. */
export function hasBegun(dataDir: string): boolean {
  return existsSync(join(dataDir, LOG_DIRECTORY)) && readRecord(dataDir).hasBegun;
}

function admissionInAnchor(dataDir: string): MemberRecord["admission"] {
  const anchor = anchorOf(dataDir);
  return anchor && { memberId: anchor.memberId, isGranted: true };
}

function readUnlessDamaged<T>(path: string, kind: JsonFormat<T>): T | undefined {
  try {
    return readJsonFile(path, kind);
  } catch (error) {
    if (error instanceof DamagedJsonError) return undefined;
    throw error;
  }
}
