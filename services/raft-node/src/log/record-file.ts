/* eslint-disable quorate/no-blocking-calls -- small files, which change only at the start or in a command */
import { randomUUID } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { hexId, parseHexId } from "@quorate/base";
import type { Agreement, MemberRecord } from "@quorate/lifecycle";
import { replaceFile, StorageFormatError } from "@quorate/storage";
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

export const ID = z
  .string()
  .regex(/^[0-9a-f]{1,16}$/)
  .transform((text) => parseHexId(text));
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
  directories: z
    .record(z.string().regex(/^[0-9a-f]{1,16}$/), z.string())
    .default({})
    .transform((byId) => new Map(Object.entries(byId).map(([id, directory]) => [parseHexId(id), directory]))),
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

/**
 * A damaged file counts as missing. Then the other files count, or else the log alone.
 *
 * @throws {StorageFormatError} A newer build wrote a file.
 */
export function readRecord(dataDir: string): MemberRecord {
  const founding = readJson(join(dataDir, FOUNDING_FILE), FOUNDING, FOUNDING_FORMAT);
  const found = readJson(join(dataDir, RECORD_FILE), RECORD, RECORD_FORMAT);
  const stored = founding === undefined || founding.directoryId === found?.directoryId ? found : undefined;
  const hasLog = existsSync(join(dataDir, LOG_DIRECTORY));
  const admission = existsSync(join(dataDir, ADMISSION_FILE))
    ? (readJson(join(dataDir, ADMISSION_FILE), ADMISSION, ADMISSION_FORMAT) ??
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
  writeJson(join(dataDir, RECORD_FILE), { format: RECORD_FORMAT, ...record });
  if (directoryId !== undefined)
    writeJson(join(dataDir, FOUNDING_FILE), { format: FOUNDING_FORMAT, directoryId, hasBegun, ...agreement });
  if (admission === undefined) rmSync(join(dataDir, ADMISSION_FILE), { force: true });
  else writeJson(join(dataDir, ADMISSION_FILE), { format: ADMISSION_FORMAT, ...admission });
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

/** Writes ids in hexadecimal, also as the keys of `Agreement.directories`. */
export function jsonWithIds(content: object, indent?: number): string {
  const replacer = (_key: string, value: unknown): unknown => {
    if (!(value instanceof Map)) return typeof value === "bigint" ? hexId(value) : value;
    return Object.fromEntries(
      [...(value as Agreement["directories"])].map(([id, text]) => [hexId(id), text]),
    );
  };
  return JSON.stringify(content, replacer, indent);
}

function admissionInAnchor(dataDir: string): MemberRecord["admission"] {
  const anchor = anchorOf(dataDir);
  return anchor && { memberId: anchor.memberId, isGranted: true };
}

function readJson<T>(path: string, schema: z.ZodType<T>, formatMax: number): T | undefined {
  let content: { readonly format?: number } | null;
  try {
    content = JSON.parse(textIn(path) ?? "null") as typeof content;
  } catch {
    return undefined;
  }
  if ((content?.format ?? 0) > formatMax)
    throw new StorageFormatError(`${path} has format ${content?.format}, and this build reads ${formatMax}`);
  return schema.safeParse(content).data;
}

function writeJson(path: string, content: object): void {
  const text = `${jsonWithIds(content, 2)}\n`;
  if (text !== textIn(path)) replaceFile(path, text);
}

function textIn(path: string): string | undefined {
  return existsSync(path) ? readFileSync(path, "utf8") : undefined;
}
