/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { randomUUID } from "node:crypto";
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { hexId, parseHexId } from "@quorate/base";
import { replaceFile, StorageFormatError } from "@quorate/storage";

/** The agreement of the founders before the cluster began. */
export interface Agreement {
  readonly clusterId: bigint;
  /** The data directory of each founder, by member id. A founder with another directory has lost its disk since then. */
  readonly directories: ReadonlyMap<bigint, string>;
}

/** The record of a member's first start, in `founding.json` of its directory. Directories of earlier builds have none. */
export interface FoundingRecord {
  /** Created at random with the directory. */
  readonly directoryId: string;
  /** `undefined`: the founders have not agreed yet, or this member joined a running cluster. */
  readonly agreement: Agreement | undefined;
  /** Whether this member may have voted. Before that its log is empty, and no other member relies on it. */
  readonly hasBegun: boolean;
}

export const FOUNDING_FILE = "founding.json";
export const FOUNDING_FORMAT = 1;

/** An agreement in JSON, with ids in hexadecimal. Empty if there is none. */
export interface AgreementText {
  readonly clusterId?: string;
  readonly directories?: Readonly<Record<string, string>>;
}

interface StoredRecord extends AgreementText {
  readonly format: number;
  readonly directoryId: string;
  readonly hasBegun: boolean;
}

/**
 * @returns `undefined` if the file is missing or damaged. Then the log alone counts.
 * @throws {StorageFormatError} A newer build wrote the file.
 */
export function readFoundingRecord(dataDir: string): FoundingRecord | undefined {
  const path = join(dataDir, FOUNDING_FILE);
  if (!existsSync(path)) return undefined;
  let stored: StoredRecord;
  try {
    stored = JSON.parse(readFileSync(path, "utf8")) as StoredRecord;
    if (typeof stored.directoryId !== "string" || typeof stored.hasBegun !== "boolean") return undefined;
  } catch {
    return undefined;
  }
  if (stored.format > FOUNDING_FORMAT)
    throw new StorageFormatError(
      `${path} has format ${stored.format}, and this build reads ${FOUNDING_FORMAT}`,
    );
  const { directoryId, hasBegun } = stored;
  return { directoryId, hasBegun, agreement: agreementOf(stored) };
}

export function writeFoundingRecord(dataDir: string, { agreement, ...record }: FoundingRecord): void {
  const stored: StoredRecord = {
    format: FOUNDING_FORMAT,
    ...record,
    ...agreementText(agreement),
  };
  replaceFile(join(dataDir, FOUNDING_FILE), `${JSON.stringify(stored, undefined, 2)}\n`);
}

/** Returns the record of a directory in which no member has begun yet. Creates it if it is missing. */
export function prepareFounding(dataDir: string): FoundingRecord {
  mkdirSync(dataDir, { recursive: true, mode: 0o700 });
  const present = readFoundingRecord(dataDir);
  if (present !== undefined) return present;
  const record = { directoryId: randomUUID(), agreement: undefined, hasBegun: false };
  writeFoundingRecord(dataDir, record);
  return record;
}

export function agreementText(agreement: Agreement | undefined): AgreementText {
  if (agreement === undefined) return {};
  const directories = [...agreement.directories].map(([id, directory]) => [hexId(id), directory] as const);
  return { clusterId: hexId(agreement.clusterId), directories: Object.fromEntries(directories) };
}

export function agreementOf({ clusterId, directories = {} }: AgreementText): Agreement | undefined {
  if (clusterId === undefined) return undefined;
  const byId = Object.entries(directories).map(([id, directory]) => [parseHexId(id), directory] as const);
  return { clusterId: parseHexId(clusterId), directories: new Map(byId) };
}
