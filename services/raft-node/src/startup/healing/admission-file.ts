/* eslint-disable quorate/no-blocking-calls -- runs only at the start */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { hexId, parseHexId } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import { replaceFile, StorageFormatError } from "@quorate/storage";

/** The id under which this directory has asked to join. It is stored before the first request, and overrides `--member-id`. */
export interface AdmissionRecord {
  readonly memberId: MemberId;
  readonly isGranted: boolean;
}

export const ADMISSION_FILE = "admission.json";
export const ADMISSION_FORMAT = 1;

/**
 * @returns `undefined` if the file is missing or damaged.
 * @throws {StorageFormatError} A newer build wrote the file.
 */
export function readAdmission(dataDir: string): AdmissionRecord | undefined {
  const path = join(dataDir, ADMISSION_FILE);
  if (!existsSync(path)) return undefined;
  let stored: AdmissionRecord & { readonly format: number };
  try {
    const given = JSON.parse(readFileSync(path, "utf8")) as {
      format: number;
      memberId: string;
      isGranted: unknown;
    };
    stored = {
      format: given.format,
      memberId: parseHexId(given.memberId) as MemberId,
      isGranted: given.isGranted === true,
    };
  } catch {
    return undefined;
  }
  const { format, ...record } = stored;
  if (format > ADMISSION_FORMAT)
    throw new StorageFormatError(`${path} has format ${format}, and this build reads ${ADMISSION_FORMAT}`);
  return record;
}

export function writeAdmission(dataDir: string, { memberId, isGranted }: AdmissionRecord): void {
  const stored = { format: ADMISSION_FORMAT, memberId: hexId(memberId), isGranted };
  replaceFile(join(dataDir, ADMISSION_FILE), `${JSON.stringify(stored, undefined, 2)}\n`);
}
